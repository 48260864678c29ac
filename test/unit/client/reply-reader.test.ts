/*
 * Tests the SDK's RESP3 parser with every type, every chunk boundary, and malformed input.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ErrorReply, ReplyReader } from '../../../src/client/reply-reader.ts'

const REPLIES: readonly (readonly [lines: string, value: unknown])[] = [
  ['+OK', 'OK'],
  ['-ERR', new ErrorReply('ERR')],
  ['*3 :-5 :9007199254740993 (7', [-5, 9007199254740993n, 7n]],
  ['>2 $6 MOVING _', { push: ['MOVING', null] }],
  ['*3 $0  $4 \r\n\u00fc =6 txt:hi', ['', '\r\n\u00fc', 'hi']],
  ['~4 ,1.5 ,-inf #t #f', [1.5, Number.NEGATIVE_INFINITY, true, false]],
  ['%2 +a *2 *0 %0 +__proto__ %1 +b _', JSON.parse('{"a":[[],{}],"__proto__":{"b":null}}')],
]

function read(text: string, chunkBytes: number): unknown[] {
  const found: unknown[] = []
  const reader = new ReplyReader({
    wantsBytes: () => false,
    onReply: (reply) => found.push(reply),
    onPush: (push) => found.push({ push }),
  })
  const bytes = Buffer.from(text)
  for (let at = 0; at < bytes.length; at += chunkBytes) reader.read(bytes.subarray(at, at + chunkBytes))
  return found
}

test('parses the same replies at every chunk size', () => {
  const text = REPLIES.map(([lines]) => `${lines} `.replaceAll(' ', '\r\n')).join('')
  for (let size = 1; size <= text.length + 1; size++)
    assert.deepEqual(
      read(text, size),
      REPLIES.map(([, value]) => value),
    )
})

test('rejects malformed input, unbounded lines and unbounded nesting', () => {
  assert.throws(() => read('HTTP/1.1 400 Bad Request\r\n', 9), /client port/)
  assert.throws(() => read('$-7\r\n', 9), /not valid/)
  assert.throws(() => read('+'.repeat(2_000_000), 65536), /too long/)
  assert.throws(() => read('*1\r\n'.repeat(20_000), 65536), /too deeply/)
})
