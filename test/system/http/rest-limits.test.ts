/*
 * Tests the limits on the resources that one HTTP client can take from the node and other clients.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { CHUNK_BYTES, JSON_BYTES_MAX, JsonReplies } from '../../../src/http/rest/json-replies.ts'
import { JSON_VALUES_MAX, jsonOf } from '../../../src/http/route.ts'
import { eventually } from '../../support/eventually.ts'
import { type HttpHarness, withHarness } from './http-harness.ts'

test('a request without a token cannot have a body, so it uses none of the shared body budget', () =>
  withHarness({ 'http-token': 'w'.repeat(16) }, { bodyMs: 1 }, async (harness) => {
    for (const path of ['/healthz', '/readyz', '/', '/openapi.json']) {
      const head = `GET ${path} HTTP/1.1\r\nhost: localhost\r\n`
      for (const framing of ['content-length: 100', 'transfer-encoding: chunked'])
        assert.match(await harness.raw(`${head}${framing}\r\n\r\n`), /^HTTP\/1\.1 400 .*takes no body/s, path)
      assert.match(
        await harness.raw(`${head}content-length: 0\r\nconnection: close\r\n\r\n`),
        /^HTTP\/1\.1 200 /,
      )
    }
  }))

test('a response is refused if escaping makes it too large', () =>
  withHarness({}, {}, async (harness) => {
    await harness.request('POST', '/', [
      'setrange',
      'zeros',
      Math.ceil(JSON_BYTES_MAX / '\\u0000'.length),
      'x',
    ])
    const response = await fetch(`${harness.url}/get/zeros`)
    assert.equal(response.status, 400)
    assert.match(await response.text(), /max response size.*base64/)
    assert.equal(
      (await harness.request('GET', '/get/zeros', undefined, { 'upstash-encoding': 'base64' })).status,
      200,
    )
  }))

test('a long value encodes correctly when characters span chunk boundaries', async () => {
  const part = fc.constantFrom(...['22', '00', '80', 'c3', 'c3a4', 'e282', 'e282ac', 'f09f98', 'f09f9880'])
  for (const parts of await fc.sample(fc.array(part, { minLength: 6 }), { numRuns: 200, seed: 1 })) {
    const value = Buffer.concat([Buffer.alloc(CHUNK_BYTES - 5, 'x'), Buffer.from(parts.join(''), 'hex')])
    const reply = Buffer.concat([Buffer.from(`$${value.length}\r\n`), value, Buffer.from('\r\n')])
    for (const encoding of ['utf8', 'base64'] as const) {
      const { result } = JSON.parse(String(new JsonReplies(reply, encoding === 'base64').convertNext()))
      assert.ok(result === value.toString(encoding), `${encoding} ${parts}`)
    }
  }
})

test('a deeply nested reply becomes JSON', () =>
  withHarness({}, {}, async (harness) => {
    const body = JSON.stringify(['eval', 'local t = {} for i = 1, 7000 do t = {t, 1} end return t', 0])
    const text = await (await fetch(harness.url, { method: 'POST', body })).text()
    assert.ok(text === `{"result":${'['.repeat(7000)}[]${',1]'.repeat(7000)}}\n`, text.slice(0, 100))
  }))

test('JSON with too many values is not parsed, and brackets in a string do not count', () => {
  const count = JSON_VALUES_MAX
  for (const text of ['['.repeat(count) + ']'.repeat(count), `["\\\\"${',0'.repeat(count)}]`])
    assert.ok(jsonOf(Buffer.from(text)) === undefined)
  const value = `"${'[{,'.repeat(count)}`
  assert.ok(jsonOf(Buffer.from(JSON.stringify(value))) === value)
})

test('reply memory is bounded across in-flight requests, and the largest consumer fails', () =>
  withHarness({}, { repliesBytesMax: 5000 }, async (harness) => {
    const blocked = (count: number) =>
      eventually(`${count} blocked`, () => harness.node.state.clients.blockedCount === count)
    const pipeline = (bytes: number) => [
      ['echo', 'x'.repeat(bytes)],
      ['blpop', 'list', 0],
    ]
    const hold = (bytes: number) => harness.request('POST', '/pipeline', pipeline(bytes))
    const body = JSON.stringify(pipeline(2500))
    const leaver = await harness.connect(
      `POST /pipeline HTTP/1.1\r\nhost: localhost\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
    )
    await blocked(1)
    leaver.socket.resetAndDestroy()
    await blocked(0)
    const large = hold(4000)
    await blocked(1)
    const small = hold(2000)
    assert.match(String((await large).json.error), /^ERR too many large responses/)
    await harness.request('POST', '/rpush/list/a')
    assert.equal((await small).status, 200)
    // Finished requests hold no memory, however they ended.
    const last = hold(4900)
    await blocked(1)
    await harness.request('POST', '/rpush/list/a')
    assert.equal((await last).status, 200)
  }))

/** Blocked reads whose bodies are padded to these lengths. */
async function blockedReads(harness: HttpHarness, lengths: readonly number[]) {
  const read = JSON.stringify(['xread', 'block', 0, 'streams', 'none', '$'])
  const head = 'POST / HTTP/1.1\r\nhost: localhost\r\ncontent-length:'
  const clients = await Promise.all(
    lengths.map((length) => harness.connect(`${head} ${length}\r\n\r\n${read.padEnd(length)}`)),
  )
  await eventually('all are blocked', () => harness.node.state.clients.blockedCount === lengths.length)
  return clients
}

test('a small body is accepted even if blocked requests have exhausted the budget', () =>
  withHarness({}, { bodiesBytesMax: 200_000 }, async (harness) => {
    const readers = await blockedReads(harness, [100_000, 100_000])
    assert.equal((await harness.request('POST', '/', ['set', 'a', 'b'])).status, 200)
    assert.equal(harness.node.state.clients.blockedCount, 2)
    for (const { socket } of readers) socket.destroy()
  }))

test('a large body evicts the largest blocked request', () =>
  withHarness({}, { bodiesBytesMax: 200_000, servingMs: -1 }, async (harness) => {
    const [other, largest] = await blockedReads(harness, [90_000, 110_000])
    assert.equal((await harness.request('POST', '/', ['set', 'a', 'b'.repeat(100_000)])).status, 200)
    await largest!.until(/^HTTP\/1\.1 400 .*TIMEOUT/s)
    assert.equal(harness.node.state.clients.blockedCount, 1)
    other!.socket.destroy()
  }))
