/*
 * Checks that item requests and results round-trip through JSON and query strings, and that unknown fields are
 * rejected.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { GetRequest, ItemRequest, SetRequest } from '../../../src/http/item-json.ts'
import { itemJson, readGet, readRemove, readSet } from '../../../src/http/item-json.ts'
import { decodeBytes, encodeBytes, readQuery } from '../../../src/http/json-bytes.ts'
import { foundOf, getQuery, removeQuery, setJson } from '../../support/http-items.ts'

const BINARY = Buffer.from([0, 255, 37, 38, 61, 43, 32, 10, 0xc3, 0x28])
const COMMON = { key: BINARY, database: 3, level: 'all' } as const

function errorOf(outcome: unknown): string {
  return (outcome as { error?: string }).error ?? `no error: ${JSON.stringify(outcome)}`
}

test('a set request with arbitrary bytes round-trips through JSON', () => {
  const requests: SetRequest[] = [
    { ...COMMON, value: BINARY, ttlMs: 50, expiresAtMs: 0 },
    { ...COMMON, value: Buffer.from('grüße'), ttlMs: 0, expiresAtMs: 1.8e12 },
    { ...COMMON, value: Buffer.alloc(0), ttlMs: 0, expiresAtMs: 0 },
  ]
  for (const request of requests)
    assert.deepEqual(readSet(JSON.parse(JSON.stringify(setJson(request)))), request)
})

test('get and delete requests round-trip through a query string', () => {
  const get: GetRequest = { ...COMMON, isOwnCopyEnough: true }
  const remove: ItemRequest = { ...COMMON, level: undefined }
  assert.deepEqual(readGet(readQuery(getQuery(get))!), get)
  assert.deepEqual(readRemove(readQuery(removeQuery(remove))!), remove)
})

test('a key in a query string keeps its bytes, even if it looks like a number', () => {
  for (const [query, key] of [
    ['key=12', '12'],
    ['key=true', 'true'],
    ['key=%ff%00', '\xff\0'],
    ['key=a+b%2Bc', 'a b+c'],
    ['key=', ''],
    ['key=%5F_proto__', '__proto__'],
  ] as const)
    assert.equal((readGet(readQuery(query)!) as GetRequest).key.toString('latin1'), key)
})

test('a found item round-trips through JSON', () => {
  const item = { value: BINARY, version: 2 ** 48, term: 5, expiresAtMs: 1.8e12 }
  const json = itemJson(BINARY, item)
  assert.deepEqual(foundOf(JSON.parse(JSON.stringify(json))), { kind: 'found', item })
  assert.deepEqual(foundOf({ found: false }), { kind: 'found', item: undefined })
  assert.match(errorOf(foundOf({ found: true, item: {} })), /unexpected reply/)
})

test('a request with an unknown, repeated or invalid field is refused with a reason', () => {
  const wrong: [unknown, RegExp][] = [
    [undefined, /JSON object/],
    [[], /JSON object/],
    [{ value: 'v' }, /key is missing/],
    [{ key: 'k' }, /value is missing/],
    [{ key: 5, value: 'v' }, /key must be a string/],
    [{ key: 'k', value: 'v', expiry_ms: 5 }, /unknown field 'expiry_ms'/],
    [{ key: 'k', value: 'v', expiration_ms: -1 }, /expiration_ms must be an integer/],
    [{ key: 'k', value: 'v', expiration_ms: 1.5 }, /an integer/],
    [{ key: 'k', value: 'v', expiration_ms: 1, expires_at: 1 }, /cannot be used together/],
    [{ key: 'k', value: '@', value_encoding: 'base64' }, /value is not base64/],
    [{ key: 'k', value: 'v', value_encoding: 'hex' }, /utf8 or base64/],
    [{ key: '\ud800', value: 'v' }, /key is not utf8/],
    [{ key: 'k', value: 'v', consistency: 'some' }, /one, quorum or all/],
    [{ key: 'k', value: 'v', database: 16 }, /at most 15/],
    [{ key: 'k', value: 'v', version: 5 }, /unknown field 'version'/],
  ]
  for (const [json, why] of wrong) assert.match(errorOf(readSet(json)), why, JSON.stringify(json))
  assert.match(errorOf(readGet(new Map([['kee', 'k']]))), /unknown field/)
  assert.match(errorOf(readGet(new Map())), /key is missing/)
  assert.match(
    errorOf(
      readGet(
        new Map([
          ['key', 'k'],
          ['local', '1'],
        ]),
      ),
    ),
    /true or false/,
  )
})

test('a malformed query string, or one with a repeated field, is refused', () => {
  for (const query of ['key=%', 'key=%zz', 'key=a&key=b']) assert.equal(readQuery(query), undefined, query)
  assert.deepEqual([...readQuery('')!], [])
})

test('valid UTF-8 is sent as text, and no byte is replaced', () => {
  assert.deepEqual(encodeBytes(Buffer.from('é')), { text: 'é', encoding: 'utf8' })
  assert.deepEqual(encodeBytes(Buffer.from([0xff])), { text: '/w==', encoding: 'base64' })
  for (const text of ['/w=', '/w', ' /w==', '/x=='])
    assert.equal(decodeBytes(text, 'base64'), undefined, text)
})
