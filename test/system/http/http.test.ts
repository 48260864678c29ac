/*
 * Tests a node's HTTP API: keys as JSON, and unauthorized, oversized or incomplete requests.
 */
import assert from 'node:assert/strict'
import http from 'node:http'
import test from 'node:test'
import type { GetRequest, SetRequest } from '../../../src/http/item-json.ts'
import { HttpItems } from '../../support/http-items.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { type HttpHarness, withHarness } from './http-harness.ts'

const HOST = 'host: 127.0.0.1'
const REQUEST = { database: 0, level: undefined } as const

function set(items: HttpItems, request: Partial<SetRequest>): Promise<unknown> {
  const whole = { ...REQUEST, key: Buffer.from('k'), value: Buffer.from('v'), ttlMs: 0, expiresAtMs: 0 }
  return new Promise((resolve) => items.set({ ...whole, ...request }, resolve))
}

function get(items: HttpItems, request: Partial<GetRequest> = {}): Promise<Record<string, unknown>> {
  const whole = { ...REQUEST, key: Buffer.from('k'), isOwnCopyEnough: false, ...request }
  return new Promise((resolve) => items.get(whole, (outcome) => resolve(outcome as never)))
}

test('a key can be set, read with version and expiry, and removed over HTTP', () =>
  withHarness({}, {}, async (harness) => {
    const key = '%00k'
    const stored = await harness.request('POST', '/internal/set', {
      ...{ key: 'AGs=', key_encoding: 'base64', value: '/wA=', value_encoding: 'base64' },
      ...{ expiration_ms: 60_000, consistency: 'all', database: 2 },
    })
    assert.deepEqual([stored.status, stored.json], [200, {}])
    assert.equal(
      (await harness.request('GET', `/internal/get?key=${key}`)).json.found,
      false,
      'another database',
    )
    const { json } = await harness.request('GET', `/internal/get?key=${key}&database=2`)
    const item = json.item as Record<string, unknown>
    assert.deepEqual([item.value, item.value_encoding, item.key], ['/wA=', 'base64', '\0k'])
    assert.ok((item.version as number) > 0 && (item.expires_at as number) > Date.now())
    assert.deepEqual((await harness.request('DELETE', `/internal/del?key=${key}&database=2`)).json, {
      removed: 1,
    })
    assert.deepEqual((await harness.request('DELETE', `/internal/del?key=${key}&database=2`)).json, {
      removed: 0,
    })
  }))

test('a standalone node serves binary keys', () =>
  withHarness({}, {}, async (harness) => {
    const items = new HttpItems({ host: '127.0.0.1', port: harness.http.port })
    const key = Buffer.from([255, 0, 37])
    assert.deepEqual(await set(items, { key }), { kind: 'stored' })
    assert.deepEqual(((await get(items, { key })).item as { value: Buffer }).value, Buffer.from('v'))
    const remove = () => new Promise((resolve) => items.remove({ ...REQUEST, key }, resolve))
    assert.deepEqual(await remove(), { kind: 'removed', count: 1 })
    assert.deepEqual(await remove(), { kind: 'removed', count: 0 })
    assert.equal((await get(items, { database: 15 })).kind, 'found')
    items.close()
  }))

test('Redis errors carry a code in the response', () =>
  withHarness({ maxmemory: '1', databases: '4' }, {}, async (harness) => {
    const full = await harness.request('POST', '/internal/set', { key: 'k', value: 'v' })
    assert.deepEqual([full.status, full.json.code], [507, 'OUT_OF_MEMORY'])
    const beyond = await harness.request('GET', '/internal/get?key=k&database=9')
    assert.deepEqual([beyond.status, beyond.json.code], [400, 'BAD_REQUEST'])
  }))

test('a value that is not a string gives an error', () =>
  withHarness({}, {}, async (harness) => {
    await new Promise((resolve) =>
      harness.http.context.client.request('here', [['RPUSH', 'k', 'v']], resolve),
    )
    const { json, status } = await harness.request('GET', '/internal/get?key=k')
    assert.deepEqual([status, json.code], [409, 'WRONG_TYPE'])
  }))

test('requests for keys need the token, health checks do not', () =>
  withHarness(
    { 'http-token': 'open-sesame,-open', 'mesh-secret': 'the-secret-of-the-mesh' },
    {},
    async (harness) => {
      for (const token of ['', 'open-sesame,-ope', 'open-sesame,-openo', 'the-secret-of-the-mesh']) {
        const headers = token === '' ? {} : { authorization: `Bearer ${token}` }
        const reply = await harness.request('POST', '/internal/set', { key: 'k', value: 'v' }, headers)
        assert.deepEqual([reply.status, reply.json.code], [401, 'UNAUTHORIZED'], token)
        assert.equal(reply.headers.get('www-authenticate'), 'Bearer')
      }
      const authorization = 'Bearer open-sesame,-open'
      assert.equal(
        (await harness.request('POST', '/internal/set', { key: 'k', value: 'v' }, { authorization })).status,
        200,
      )
      assert.equal((await harness.request('GET', '/healthz')).status, 200)
    },
  ))

test('the client password also works as a token', () =>
  withHarness({ requirepass: 'other' }, {}, async (harness) => {
    assert.equal((await harness.request('GET', '/internal/get?key=k')).status, 401)
    const headers = { authorization: 'Bearer other' }
    assert.equal((await harness.request('GET', '/internal/get?key=k', undefined, headers)).status, 200)
  }))

test('rejects cross-site and DNS rebinding requests', () =>
  withHarness({}, {}, async (harness) => {
    const page = await harness.request('GET', '/internal/get?key=k', undefined, {
      origin: 'http://127.0.0.1',
    })
    assert.equal(page.status, 403)
    const end = 'connection: close\r\n\r\n'
    const rebound = await harness.raw(`GET /internal/get?key=k HTTP/1.1\r\nhost: evil.example\r\n${end}`)
    assert.match(rebound, /^HTTP\/1\.1 403 /)
    const named = await harness.raw(`GET /internal/get?key=k HTTP/1.1\r\nhost: localhost:1\r\n${end}`)
    assert.match(named, /^HTTP\/1\.1 200 /)
  }))

test('unknown paths and wrong methods get their own errors', () =>
  withHarness({}, {}, async (harness) => {
    assert.equal((await harness.request('GET', '/internal/gets')).status, 400)
    assert.equal((await harness.request('GET', '/../etc/passwd')).status, 400)
    const wrong = await harness.request('PUT', '/internal/set', { key: 'k', value: 'v' })
    assert.deepEqual([wrong.status, wrong.headers.get('allow')], [405, 'POST'])
    const plain = await harness.request('POST', '/internal/set', '{}', { 'content-type': 'text/plain' })
    assert.equal(plain.status, 415)
    for (const broken of ['{', 'null', '"x"', '[1]', '{"key":"k","value":1}'])
      assert.equal((await harness.request('POST', '/internal/set', broken)).status, 400, broken)
    for (const query of ['key=%', 'key=a&key=b', '', 'key=k&x=1'])
      assert.equal((await harness.request('GET', `/internal/get?${query}`)).status, 400, query)
    assert.equal((await harness.request('HEAD', '/healthz')).status, 200)
    assert.deepEqual(harness.errors, [])
  }))

test('a body that is too large is refused before or while it is sent, and the connection is closed', () =>
  withHarness({}, { bodyBytesMax: 1000 }, async (harness) => {
    const head = `POST /internal/set HTTP/1.1\r\n${HOST}\r\ncontent-type: application/json\r\n`
    assert.match(await harness.raw(`${head}content-length: 1001\r\n\r\n`), /^HTTP\/1\.1 413 /)
    const chunk = `200\r\n${' '.repeat(512)}\r\n`
    const chunked = await harness.raw(`${head}transfer-encoding: chunked\r\n\r\n`, chunk, chunk)
    assert.match(chunked, /^HTTP\/1\.1 413 [\s\S]*connection: close/i)
    const waiting = await harness.raw(`${head}expect: 100-continue\r\ncontent-length: 5000\r\n\r\n`)
    assert.match(waiting, /^HTTP\/1\.1 413 /)
    assert.equal((await harness.request('POST', '/internal/set', { key: 'k', value: 'v' })).status, 200)
  }))

test('the total size of all request bodies is limited', () =>
  withHarness({}, { bodyBytesMax: 1000, bodiesBytesMax: 1500, smallBodyBytes: 0 }, async (harness) => {
    const body = JSON.stringify({ key: 'k', value: 'v'.repeat(900) })
    const headers = { 'content-type': 'application/json', 'content-length': body.length }
    const options = { port: harness.http.port, method: 'POST', path: '/internal/set', headers }
    const slow = http.request({ ...options, host: '127.0.0.1', agent: false })
    const replied = new Promise<number>((resolve) =>
      slow.on('response', ({ statusCode }) => resolve(statusCode!)),
    )
    slow.write(body.slice(0, 800))
    let refused: number | undefined
    while (refused !== 503) refused = (await harness.request('POST', '/internal/set', body)).status
    slow.end(body.slice(800))
    assert.equal(await replied, 200)
    assert.equal((await harness.request('POST', '/internal/set', body)).status, 200)
  }))

test('closes a connection whose headers or body never complete', () =>
  withHarness({}, { headMs: 300, bodyMs: 600 }, async (harness) => {
    assert.match(await harness.raw('GET /healthz HTTP/1.1\r\nx: '), /^HTTP\/1\.1 408 /)
    const head = `POST /internal/set HTTP/1.1\r\n${HOST}\r\ncontent-type: application/json\r\n`
    assert.match(await harness.raw(`${head}content-length: 50\r\n\r\n{`), /^HTTP\/1\.1 408 /)
  }))

test('rejects invalid HTTP and oversized headers', () =>
  withHarness({}, {}, async (harness) => {
    assert.match(await harness.raw('*1\r\n$4\r\nPING\r\n'), /^HTTP\/1\.1 400 /)
    const long = await harness.raw(`GET /healthz HTTP/1.1\r\n${HOST}\r\nx: ${'y'.repeat(20_000)}\r\n\r\n`)
    assert.match(long, /^HTTP\/1\.1 431 /)
    const smuggled = `POST /internal/set HTTP/1.1\r\n${HOST}\r\ncontent-length: 4\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n`
    assert.match(await harness.raw(smuggled), /^HTTP\/1\.1 400 /)
  }))

test('a new connection evicts one that has sent no request', () =>
  withHarness({}, { connections: { countMax: 1, perHostMax: 1, knownCountMax: 0 } }, async (harness) => {
    const one = `GET /healthz HTTP/1.1\r\n${HOST}\r\nconnection: close\r\n\r\n`
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 })
    const options = { host: '127.0.0.1', port: harness.http.port, path: '/healthz', agent }
    const kept = await new Promise<number>((resolve) => {
      http.get(options, (response) => response.resume().on('end', () => resolve(response.statusCode!)))
    })
    assert.equal(kept, 200)
    assert.match(await harness.raw(one), /^HTTP\/1\.1 200 /)
    agent.destroy()
  }))

test('idle connections are closed and never block a health check', () =>
  withHarness(
    {},
    { firstByteMs: 300, connections: { countMax: 256, perHostMax: 192, knownCountMax: 32 } },
    async (harness) => {
      const silent = await Promise.all(
        Array.from({ length: 400 }, () => RespSocket.connect(harness.http.port)),
      )
      assert.equal((await harness.request('GET', '/healthz')).status, 200)
      for (const socket of silent) assert.ok(await socket.closed())
    },
  ))

test('a leaving node reports not ready, but keeps serving', () =>
  withHarness({}, {}, async (harness: HttpHarness) => {
    assert.deepEqual((await harness.request('GET', '/readyz')).json, { status: 'ready' })
    harness.http.drain()
    const { json, status } = await harness.request('GET', '/readyz')
    assert.deepEqual([status, json], [503, { status: 'draining' }])
    assert.equal((await harness.request('GET', '/healthz')).status, 200)
    assert.equal((await harness.request('GET', '/internal/get?key=k')).status, 200)
  }))

test('a request fails as not applied if the node is unreachable, and with an unknown outcome if it does not respond', async () => {
  await withHarness({}, {}, async (harness) => {
    const { port } = harness.http
    await harness.close()
    const items = new HttpItems({ host: '127.0.0.1', port })
    assert.equal((await get(items)).code, 'NOT_DONE')
  })
  const silent = http.createServer(() => {})
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  const { port } = silent.address() as { port: number }
  const items = new HttpItems({ host: '127.0.0.1', port, deadlineMs: 200, waitingMax: 1 })
  const [first, second] = await Promise.all([get(items), get(items)])
  assert.deepEqual([first.code, second.code], ['OUTCOME_UNKNOWN', 'OVERLOADED'])
  silent.closeAllConnections()
  silent.close()
})

test('in-process requests leak no memory', () =>
  withHarness({}, {}, async (harness) => {
    for (let i = 0; i < 20; i++) await harness.request('POST', '/internal/set', { key: `k${i}`, value: 'v' })
    await new Promise((resolve) => setImmediate(resolve))
    assert.equal(harness.node.state.clients.count, 0)
  }))

test('a write to a database that does not exist leaves database 0 as it is', () =>
  withHarness({ databases: '4' }, {}, async (harness) => {
    await harness.request('POST', '/', ['SET', 'k', 'kept'])
    for (const [method, path, body] of [
      ['POST', '/internal/set', { key: 'k', value: 'v', database: 4 }],
      ['DELETE', '/internal/del?key=k&database=4'],
    ] as const) {
      assert.equal((await harness.request(method, path, body)).status, 400)
      assert.equal((await harness.request('GET', '/get/k')).json.result, 'kept')
    }
  }))
