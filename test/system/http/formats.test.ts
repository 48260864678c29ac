// Compressed responses and MessagePack, over a real HTTP port.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'
import test, { after } from 'node:test'
import { brotliDecompressSync, gunzipSync, gzipSync } from 'node:zlib'
import { Redis } from '@upstash/redis'
import * as fc from 'fast-check'
import { Unpackr } from 'msgpackr'
import { ASYNC_JOBS_MAX, Compression, SYNC_BYTES_MAX } from '../../../src/http/compression.ts'
import { MessagePackWriter } from '../../../src/http/protocol/message-pack.ts'
import type { HttpHead, HttpResponse } from '../../../src/http/route.ts'
import { unguarded } from '../../../src/runtime/assertion.ts'
import { HttpHarness, withHarness } from './http-harness.ts'

const harness = await HttpHarness.open()
after(async () => {
  await harness.close()
  assert.deepEqual(harness.errors, [])
})
const PACKED = { accept: 'application/msgpack' }
const GZIP = { 'accept-encoding': 'gzip' }
const unpackr = new Unpackr({ useRecords: false, int64AsType: 'auto' as never })
const textOf = (length: number): string => 'the quick brown fox '.repeat(length / 20)

/** Unlike fetch, it adds no header and decodes nothing. */
async function send(path: string, headers = {}, sent?: unknown, { url } = harness) {
  const outgoing = request(url + path, { method: sent === undefined ? 'GET' : 'POST', headers })
  outgoing.end(sent instanceof Buffer ? sent : JSON.stringify(sent))
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage]
  const body = await buffer(response)
  return {
    body,
    coding: response.headers['content-encoding'],
    headers: response.headers,
    status: response.statusCode,
  }
}
const unpacked = async (path: string, sent?: unknown) => unpackr.unpack((await send(path, PACKED, sent)).body)

test('short and long responses round-trip through br and gzip', async () => {
  for (const length of [5000, 2_000_000]) {
    await send('/', {}, ['SET', 'k', textOf(length)])
    const plain = await send('/get/k')
    assert.deepEqual([plain.coding, plain.headers.vary], [undefined, 'accept, accept-encoding'])
    for (const [name, decode] of Object.entries({ br: brotliDecompressSync, gzip: gunzipSync })) {
      const { body, coding, headers } = await send('/get/k', { 'accept-encoding': name })
      assert.deepEqual([coding, headers.vary], [name, 'accept, accept-encoding'])
      assert.ok(body.length < length / 10 && decode(body).equals(plain.body))
    }
    assert.equal(await new Redis({ url: harness.url, token: 'local' }).get('k'), textOf(length))
  }
  assert.equal((await send('/metrics', GZIP)).coding, 'gzip')
})

test('Accept-Encoding q-values select the compression', async () => {
  await send('/', {}, ['SET', 'k', textOf(5000)])
  for (const [accepted, coding] of Object.entries({
    'gzip, deflate, br': 'br',
    'br;q=0.5, GZIP ; q=0.8': 'gzip',
    '*': 'br',
    'br;q=0, *': 'gzip',
    'gzip;q=0': undefined,
    'gzip;q=0.5, identity': undefined,
    'gzip;q=many': undefined,
    'zstd, constructor': undefined,
    '': undefined,
  }))
    assert.equal((await send('/get/k', { 'accept-encoding': accepted })).coding, coding, accepted)
})

test('small responses, random bytes and event streams are sent uncompressed', async () => {
  await send('/', {}, ['SET', 'k', textOf(4000)])
  assert.equal((await send('/get/k', GZIP)).coding, undefined)
  await send('/set/k', {}, randomBytes(100_000))
  assert.equal((await send('/get/k', { ...GZIP, ...PACKED })).coding, undefined)
  const client = await harness.connect(
    'GET /subscribe/news HTTP/1.1\r\nhost: localhost\r\naccept-encoding: gzip\r\n\r\n',
  )
  await client.until(/subscribe,news/)
  await send('/', {}, ['PUBLISH', 'news', textOf(5000)])
  await client.until(/message,news,the quick/)
  client.socket.destroy()
})

test('the replies to several commands are compressed together only with http-compression all', async () => {
  for (const [mode, codings] of Object.entries({
    default: ['gzip', undefined, undefined],
    all: ['gzip', 'gzip', 'gzip'],
    no: [undefined, undefined, undefined],
  }))
    await withHarness(mode === 'default' ? {} : { 'http-compression': mode }, {}, async (own) => {
      const echo = ['ECHO', textOf(5000)]
      const responses = [
        await send('/pipeline', GZIP, [echo], own),
        await send('/pipeline', GZIP, [echo, echo], own),
        await send('/multi-exec', GZIP, [echo, echo], own),
      ]
      assert.deepEqual(
        responses.map(({ coding }) => coding),
        codings,
        mode,
      )
    })
})

test('long responses are compressed off the event loop, with bounded concurrency and no queueing', async () => {
  const compression = new Compression(harness.node.state.config, unguarded)
  const head = { method: 'GET', headers: new Map(Object.entries(GZIP)) } as unknown as HttpHead
  const sent: HttpResponse[] = []
  const compress = (body: Buffer) =>
    new Promise((resolve) =>
      compression.compress({ status: 200, body }, head, (one) => resolve(sent.push(one))),
    )
  const codings = () => sent.splice(0).map(({ headers }) => headers!['content-encoding'])
  for (let round = 0; round < 2; round++) {
    const long = Buffer.alloc(SYNC_BYTES_MAX + 1, 'a')
    const all = Array.from({ length: ASYNC_JOBS_MAX + 1 }, () => compress(long))
    void compress(long.subarray(1))
    assert.deepEqual(codings(), [undefined, 'gzip'])
    long.fill('b')
    await Promise.all(all)
    assert.equal(gunzipSync(sent[0]!.body!).includes('b'), false, 'the caller may reuse its buffer')
    assert.deepEqual(codings(), Array(ASYNC_JOBS_MAX).fill('gzip'))
  }
})

test('a response stays in order while being compressed, even if the client has half-closed', async () => {
  await send('/', {}, ['SET', 'k', textOf(1_000_000)])
  const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: localhost\r\naccept-encoding: gzip\r\n\r\n`
  const gone = await harness.connect(get('/get/k'))
  gone.socket.resetAndDestroy()
  const client = await harness.connect(get('/get/k'), get('/echo/last'))
  client.socket.end()
  assert.match(await client.closed, /^HTTP\/1\.1 200 .*content-encoding: gzip.*\{"result":"last"\}\n$/s)
})

test('a compressed request body is refused before it is read', async () => {
  const { body, status } = await send(
    '/set/bomb',
    { 'content-encoding': 'gzip' },
    gzipSync(Buffer.alloc(1e6)),
  )
  assert.deepEqual([status, JSON.parse(String(body)).code], [415, 'UNSUPPORTED_MEDIA_TYPE'])
  assert.deepEqual(await unpacked('/exists/bomb'), { result: 0 })
})

test('REST with MessagePack preserves bytes, 64-bit integers, nulls, errors and nested arrays', async () => {
  for (const length of [1, 255, 256, 65_535, 65_536]) {
    const value = randomBytes(length)
    assert.deepEqual(await unpacked('/set/k', value), { result: 'OK' })
    assert.deepEqual(await unpacked('/get/k'), { result: value })
  }
  const commands = [
    ['SET', 'n', '9223372036854775806'],
    ['INCR', 'n'],
    ['LPOP', 'n'],
    ['EVAL', "return {-1, {}, {'a', false}, {err='ERR inner'}}", 0],
  ]
  const replies = [
    { result: 'OK' },
    { result: 2n ** 63n - 1n },
    { error: 'WRONGTYPE Operation against a key holding the wrong kind of value' },
    { result: [-1, [], [Buffer.from('a'), null], { error: 'ERR inner' }] },
  ]
  for (const path of ['/pipeline', '/multi-exec']) assert.deepEqual(await unpacked(path, commands), replies)
  assert.match((await unpacked('/multi-exec', [['GET', 'k'], ['GET']])).error, /^ERR wrong number/)
  assert.match((await unpacked('/', [])).error, /^ERR empty command/)
})

test('item, management and error responses also support MessagePack, as the OpenAPI document states', async () => {
  await send('/set/%ff', {}, Buffer.from([0, 200]))
  const { item } = await unpacked('/internal/get?key=%ff')
  assert.deepEqual(
    [item.key, item.value, item.value_encoding],
    [Buffer.from([255]), Buffer.from([0, 200]), undefined],
  )
  for (const path of ['/internal/keys', '/healthz', '/internal/set', '/internal/get'])
    assert.deepEqual(await unpacked(path), JSON.parse(String((await send(path)).body)), path)
  const { paths } = JSON.parse(String((await send('/openapi.json', PACKED)).body))
  for (const { responses } of [paths['/'].post, paths['/internal/get'].get, paths['/internal/keys'].get])
    assert.deepEqual(Object.keys(responses[200].content), ['application/json', 'application/msgpack'])
})

test('Accept q-values select the format', async () => {
  for (const [accept, type] of Object.entries({
    '*/*': 'application/json',
    'application/x-msgpack, */*': 'application/x-msgpack',
    'application/json;q=0.5, application/vnd.msgpack': 'application/vnd.msgpack',
    'application/json, application/msgpack;q=0.5': 'application/json',
    'application/msgpack;q=0': 'application/json',
  }))
    assert.equal((await send('/ping', { accept })).headers['content-type'], type, accept)
})

test('a third-party library decodes every value from the MessagePack writer', async () => {
  const check = (value: unknown): void =>
    assert.equal(
      JSON.stringify(unpackr.unpack(new MessagePackWriter().value(value).bytes)),
      JSON.stringify(value),
    )
  await fc.assert(
    fc.property(
      fc.jsonValue().filter((one) => !JSON.stringify(one).includes('__proto__')),
      check,
    ),
  )
  for (const edge of [15, 31, 127, 65_535])
    for (const n of [edge, edge + 1])
      check([n, -n, n * 65_537, 'x'.repeat(n), Array(n).fill(1), { ...Array(n).fill('é'), none: undefined }])
})
