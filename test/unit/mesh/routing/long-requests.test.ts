/*
 * Tests large requests, which are sent in separate frames and refused if they exceed the frame limit.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { payloadBytesMax } from '../../../../src/transport/frame.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B] = [0, 1].map((number) => keyOf(number, 'key')) as [string, string]
const VALUE = 'x'.repeat(6 * 1024 * 1024)

test('a large batch of requests to one node is sent in several frames, in order', () => {
  const harness = new MeshHarness(3)
  const node = harness.nodes[0]!
  node.forwards.flow.limits = { totalBytes: 1e9, clientBytes: 1e9, startBytes: 1e9, longBytes: 4096 }
  const client = node.client()
  const replies = client.request(
    ...Array.from({ length: 5 }, () => `APPEND ${B} ${VALUE}`),
    `SETRANGE ${B} 0 y`,
    `GETRANGE ${B} 0 1`,
  )
  const lengths = [1, 2, 3, 4, 5, 5].map((times) => `:${times * VALUE.length}\r\n`)
  assert.equal(replies, `${lengths.join('')}$2\r\nyx\r\n`)
  assert.equal(node.forwards.counters.frames, 3)
})

test('a request too long for a frame is refused without effect, whichever node its key is on', () => {
  const harness = new MeshHarness(3)
  const node = harness.nodes[0]!
  for (const key of [A, B]) {
    const args = Args.from('SET', key, 'v')
    args.requestEnd = args.requestStart + payloadBytesMax + 1
    const { session } = node.client()
    node.turn(session, args)
    const { bytes, length } = session.writer
    assert.match(bytes.toString('latin1', 0, length), /^-ERR the request is too long .*nothing was done/)
    assert.equal(node.client().request(`EXISTS ${key}`), ':0\r\n')
  }
})

test('in a mesh a string cannot grow beyond what fits into a frame', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('CONFIG SET proto-max-bulk-len 2gb')
  assert.match(
    client.request(`SETRANGE ${A} ${payloadBytesMax} x`),
    /^-ERR string exceeds maximum allowed size/,
  )
  assert.equal(client.request(`EXISTS ${A}`), ':0\r\n')
})

test('a read command is stopped when its reply grows too long, on any node; a pop is not', () => {
  const harness = new MeshHarness(3)
  for (const node of harness.nodes) node.configure('proto-max-reply-len', 2 ** 20)
  const client = harness.nodes[0]!.client()
  for (const node of harness.nodes) node.client().request('CONFIG SET proto-max-reply-len 1mb')
  const long = 'y'.repeat(300_000)
  const keys = Array.from({ length: 9 }, (_, i) => keyOf(i % 3, `long${i}`))
  for (const key of keys) client.request(`SET ${key} ${long}`)
  const tooLong = /^-ERR the reply would be longer than proto-max-reply-len allows\r\n\+PONG\r\n$/
  assert.match(client.request(`MGET ${keys.join(' ')}`, 'PING'), tooLong)
  for (const key of [A, B]) {
    client.request(...new Array<string>(9).fill(`RPUSH ${key} ${long}`))
    assert.match(client.request(`LRANGE ${key} 0 -1`, 'PING'), tooLong)
    assert.equal(client.request(`LRANGE ${key} 0 0`), `*1\r\n$300000\r\n${long}\r\n`)
    assert.equal(client.request(`LPOP ${key} 9`), `*9\r\n${`$300000\r\n${long}\r\n`.repeat(9)}`)
  }
})

test('writes of a forwarded pipeline are refused once the earlier ones have used up the budget', () => {
  const harness = new MeshHarness(3)
  for (const node of harness.nodes) node.client().request('CONFIG SET request-memory-limit 1mb')
  const client = harness.nodes[0]!.client()
  client.request(`SETRANGE ${B} 399999 x`)
  const copy = `BITOP NOT ${B} ${B}`
  const replies = client.request(copy, copy, copy, copy, `STRLEN ${B}`)
  assert.match(replies, /^(?::400000\r\n){2}(?:-TRYAGAIN [^\r]*nothing was run\r\n){2}:400000\r\n$/)
  assert.equal(client.request(copy), ':400000\r\n')
})
