/*
 * The SDK against a healthy mesh of three processes: values, routing, commands and limits.
 */
import assert from 'node:assert/strict'
import test, { after } from 'node:test'
import { unpack } from 'msgpackr'
import { type ClientOptions, createClient } from '../../../src/client/index.ts'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses, SHARDED_FLAGS } from '../../support/mesh-processes.ts'
import { clientOf, keysOf, total } from './clients.ts'

const mesh = await MeshProcesses.start(3, [...SHARDED_FLAGS, '--key-groups', 'cart:* presets'])
const seed = mesh.at(0)
const FORWARDED = 'mesh_requests_forwarded:'
after(() => mesh.kill())
const blocked = (count: number) =>
  eventually(`${count} blocked`, async () => (await total(mesh.members, 'blocked_clients:')) === count)

test('discovers all nodes from one live seed', async (t) => {
  const dead = `127.0.0.1:${await freePort()}`
  const cache = await clientOf(t, seed, { seeds: [dead, `redis://127.0.0.1:${seed.port}`] })
  assert.deepEqual(
    cache
      .nodes()
      .map(({ address }) => address)
      .sort(),
    mesh.members.map(({ port }) => `127.0.0.1:${port}`).sort(),
  )
  assert.equal(
    cache.nodes().reduce((sum, { slots }) => sum + slots, 0),
    16384,
  )
  await assert.rejects(createClient({ seeds: [dead] }), { message: `UNREACHABLE ${dead}: ECONNREFUSED` })
})

test('JSON values round-trip, and plain text written by other clients is returned as a string', async (t) => {
  const cache = await clientOf(t, seed)
  for (const value of [{ a: [1, null] }, '123', '', 'gr\u00fc\u00df \u{1f600}', 0, false]) {
    assert.equal(await cache.set('json', value), true)
    assert.deepEqual(await cache.get('json'), value)
  }
  await cache.call(['MSET', 'plain', 'hello', 'digits', '42'])
  assert.deepEqual(await cache.mget(['plain', 'digits', 'missing']), ['hello', 42, null])
  assert.equal(await cache.get('digits', { codec: 'text' }), '42')
  for (const value of [undefined, 1n, Buffer.of(1)])
    await assert.rejects(cache.set('json', value), { code: 'CODEC', outcome: 'not-done' })
})

test('MessagePack keeps dates and bytes, and long raw values stay unchanged', async (t) => {
  const cache = await clientOf(t, seed, { codec: 'msgpack' })
  const value = { at: new Date(5), bytes: Buffer.of(0, 255), big: 2n ** 60n }
  await cache.set('packed', value)
  assert.deepEqual(await cache.get('packed'), value)
  assert.deepEqual(unpack(await cache.call<Buffer>(['GET', 'packed'], { bytes: true })), value)
  await assert.rejects(cache.get('packed', { codec: 'json' }), { code: 'CODEC' })
  const long = Buffer.alloc(5_000_000, '\r\n\xff', 'latin1')
  const [, read] = await Promise.all([
    cache.set('long', long, { codec: 'bytes' }),
    cache.get<Buffer>('long', { codec: 'bytes' }),
  ])
  assert.ok(long.equals(read!), 'the same bytes')
})

test('a custom codec may reuse its buffer, and the call fails if the codec throws or returns a promise', async (t) => {
  const reused = Buffer.alloc(1)
  const encode = (value: unknown) => reused.fill(value as number)
  const codec = { name: 'one byte', encode, decode: (bytes: Uint8Array) => Buffer.from(bytes).readUInt8() }
  const cache = await clientOf(t, seed, { codec })
  await cache.mset({ 'own:a': 1, 'own:b': 2 })
  assert.deepEqual(await cache.mget(['own:a', 'own:b']), [1, 2])
  assert.equal(await cache.wrap('own:c', () => 3), 3)
  await cache.set('own:empty', '', { codec: 'text' })
  await assert.rejects(cache.get('own:empty'), /^CacheError: CODEC the value cannot be read as one byte/)
  const promising = { ...codec, encode: async () => 'late' } as never
  await assert.rejects(cache.set('own:a', 9, { codec: promising }), { code: 'CODEC', outcome: 'not-done' })
  await assert.rejects(cache.get('own:a', { codec: { name: 'half', encode } as never }), { code: 'INVALID' })
})

test('rejects a value that would not round-trip', async (t) => {
  const cache = await clientOf(t, seed, { codec: 'msgpack' })
  const refused = { code: 'CODEC', outcome: 'not-done' }
  await assert.rejects(cache.set('changed', { vector: new Float32Array([1.5]) }), refused)
  assert.equal(await cache.call(['EXISTS', 'changed']), 0)
  await cache.set('changed', new Uint8Array([1]))
  assert.deepEqual(await cache.get('changed'), Buffer.from([1]))
})

test('writes take an expiry and a condition', async (t) => {
  const cache = await clientOf(t, seed)
  assert.equal(await cache.set('once', 1, { onlyIf: 'present' }), false)
  assert.equal(await cache.set('once', 2, { onlyIf: 'absent', ttlMs: 600_000.5 }), true)
  assert.equal(await cache.set('once', 3, { onlyIf: 'absent' }), false)
  await cache.mset(new Map([['brief', { a: 1 }]]), { ttlMs: 600_000 })
  assert.deepEqual(await cache.mget(['once', 'brief']), [2, { a: 1 }])
  for (const key of ['once', 'brief']) assert.ok((await cache.call<number>(['PTTL', key])) > 0, key)
})

test('routes requests without forwarding, for every slot rule and key position', async (t) => {
  const prefixes = ['plain', '\u00fc', 'x'.repeat(2000), 'cart', 'bull', 'a{tag}']
  const keys = prefixes.flatMap((prefix) => keysOf(prefix, 8)).map((key) => `${key}:end`)
  const forwardsWith = async (options: Partial<ClientOptions>): Promise<number> => {
    const cache = await clientOf(t, seed, options)
    const before = await total(mesh.members, FORWARDED)
    await cache.mset(Object.fromEntries(keys.map((key) => [key, key])))
    assert.deepEqual(await cache.mget(keys, { consistency: 'quorum' }), keys)
    assert.equal(await cache.call(['exists', ...keys, keys[0]!]), keys.length + 1)
    assert.equal(await cache.del(keys), keys.length)
    const calls = keys.flatMap((key) => [
      cache.get(key, { consistency: 'all' }),
      cache.call(['OBJECT', 'ENCODING', Buffer.from(key)]),
      cache.call(['XREAD', 'COUNT', 1, 'streams', key, 0]),
      cache.call(['EVAL', 'return 1', 1, key]),
      cache.multi([['PING'], ['DEL', key]]),
    ])
    await Promise.all(calls)
    return (await total(mesh.members, FORWARDED)) - before
  }
  assert.equal(await forwardsWith({}), 0)
  assert.ok((await forwardsWith({ direct: false })) > keys.length, 'forwards are counted')
})

test('unawaited calls run in order, and close waits for them', async (t) => {
  const cache = await clientOf(t, seed)
  const counts = Array.from({ length: 5000 }, () => cache.incr('ordered'))
  await cache.close()
  assert.deepEqual(
    await Promise.all(counts),
    counts.map((_, i) => i + 1),
  )
  await assert.rejects(cache.get('ordered'), { code: 'CLOSED', outcome: 'not-done' })
})

test('a multi-key call stays ordered with other calls, even through multiple seeds', async (t) => {
  const seeds = mesh.members.map(({ port }) => `127.0.0.1:${port}`)
  const cache = await clientOf(t, seed, { seeds, direct: false })
  const keys = keysOf('in-order', 100)
  for (const key of keys) {
    const [, values] = await Promise.all([cache.set(key, 1), cache.mget(['first', key])])
    assert.deepEqual(values, [null, 1])
  }
})

test('any command can be called, except those that change the connection', async (t) => {
  const cache = await clientOf(t, seed)
  await cache.call(['HSET', 'hash', 'name', 'Ada'])
  assert.deepEqual(await cache.call(['HGETALL', 'hash']), { name: 'Ada' })
  assert.deepEqual([await cache.mget([]), await cache.del([])], [[], 0])
  await assert.rejects(cache.incr('hash'), { code: 'WRONGTYPE', outcome: 'not-done' })
  for (const args of [['NONSENSE'], ['MSET', 'a', 1, 'b']])
    await assert.rejects(cache.call(args), { code: 'ERR', outcome: 'not-done' })
  for (const args of [
    [],
    ['multi'],
    ['SUBSCRIBE', 'a'],
    ['CLIENT', 'REPLY', 'OFF'],
    ['GET', undefined as never],
  ])
    await assert.rejects(cache.call(args), { code: 'INVALID' })
})

test('a transaction returns all results, or the reason nothing ran', async (t) => {
  const cache = await clientOf(t, seed)
  const [first, second] = await cache.multi([
    ['INCR', '{t}a'],
    ['LPOP', '{t}a'],
  ])
  assert.equal(first, 1)
  assert.match((second as Error).message, /^WRONGTYPE/)
  await assert.rejects(cache.multi([['INCR', '{t}a'], ['GET']]), {
    message: /wrong number/,
    outcome: 'not-done',
  })
  await assert.rejects(
    cache.multi([
      ['INCR', '{t}a'],
      ['INCR', 'b'],
    ]),
    { code: 'CROSSSLOT', outcome: 'not-done' },
  )
  assert.equal(await cache.get('{t}a'), 1)
})

test('a script that writes and then replies TRYAGAIN has an unknown outcome and is not retried', async (t) => {
  const cache = await clientOf(t, seed)
  const script = "redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN later')"
  await assert.rejects(cache.call(['EVAL', script, 1, 'scripted']), { code: 'TRYAGAIN', outcome: 'open' })
  assert.equal(await cache.get('scripted'), 1)
  await assert.rejects(cache.call(['EVALSHA', '0'.repeat(40), 1, 'k']), {
    code: 'NOSCRIPT',
    outcome: 'not-done',
  })
  await assert.rejects(cache.call(['EVAL', '(', 1, 'k']), { code: 'ERR', outcome: 'not-done' })
})

test('a per-call consistency level does not affect other calls', async (t) => {
  const cache = await clientOf(t, seed, { consistency: { write: 'one' } })
  const levels = ['all', undefined, 'quorum'] as const
  assert.deepEqual(
    await Promise.all(levels.map((consistency) => cache.call(['MESH', 'CONSISTENCY'], { consistency }))).then(
      (replies) => replies.map((reply) => /write\W+(\w+)/.exec(JSON.stringify(reply))?.[1]),
    ),
    ['all', 'one', 'quorum'],
  )
})

test('a blocking command does not delay other calls, and ends on timeout or when the client closes', async (t) => {
  const cache = await clientOf(t, seed, { maxBlocking: 1 })
  const popped = cache.call(['BLPOP', 'jobs', 0])
  await blocked(1)
  await assert.rejects(cache.call(['XREAD', 'BLOCK', 0, 'STREAMS', 's', '$']), { message: /maxBlocking/ })
  await cache.call(['RPUSH', 'jobs', 'one'])
  assert.deepEqual(await popped, ['jobs', 'one'])
  await assert.rejects(cache.call(['BLPOP', 'jobs', 0], { timeoutMs: 100 }), { code: 'TIMEOUT' })
  await blocked(0)
  const ended = assert.rejects(cache.call(['BLPOP', 'jobs', 0]), { code: 'CLOSED', outcome: 'open' })
  await blocked(1)
  await Promise.all([cache.close(), ended])
})

test('rejects a request over a limit, and accepts requests again afterward', async (t) => {
  for (const limit of [{ maxPending: 1 }, { maxPendingBytes: 10 }]) {
    const cache = await clientOf(t, seed, limit)
    const first = cache.set('limited', 1)
    await assert.rejects(cache.set('limited', 2), { code: 'OVERLOADED', outcome: 'not-done' })
    await first
    assert.equal(await cache.get('limited'), 1)
  }
})

test('rejects a value that a node would not accept, without affecting other calls', async (t) => {
  const admin = await clientOf(t, seed, { direct: false })
  for (const limit of ['client-query-buffer-limit', 'proto-max-bulk-len']) {
    const config = await admin.call<object>(['CONFIG', 'GET', limit])
    await admin.call(['CONFIG', 'SET', limit, '2mb'])
    const cache = await clientOf(t, seed, { codec: 'bytes' })
    const refused = assert.rejects(cache.set('{huge}', Buffer.alloc(3 * 2 ** 20)), { code: 'INVALID' })
    assert.equal(await cache.incr(`{huge}${limit}`), 1)
    await refused
    await admin.call(['CONFIG', 'SET', ...Object.entries(config).flat()])
  }
})

test('a partially applied write reports the outcome for each key', async (t) => {
  const [narrow, cache] = [await clientOf(t, seed, { maxPending: 2 }), await clientOf(t, seed)]
  const keys = keysOf('part', 60)
  const error = await narrow.mset(Object.fromEntries(keys.map((key) => [key, 1]))).catch((thrown) => thrown)
  assert.equal(error.outcome, 'open')
  assert.deepEqual(
    keys.map((key) => error.keys.get(key)),
    (await cache.mget(keys)).map((value) => (value === 1 ? 'done' : 'not-done')),
  )
})

test('rejects invalid options with a descriptive message', async () => {
  const seeds = [
    [],
    'host',
    ['https://host'],
    ['host:port'],
    ['redis://host/x'],
    ['redis://:1%@host'],
    ['redis://:%ff@host'],
    [6379],
  ]
  const others = [
    ...[{ timeoutMs: 0 }, { codec: 'xml' }, { tls: 'yes' }, { onError: 5 }, { traceparent: 'text' }],
    ...['most', null, { reads: 'all' }].map((consistency) => ({ consistency })),
  ]
  for (const options of [...seeds.map((one) => ({ seeds: one })), ...others])
    await assert.rejects(createClient({ seeds: ['host'], ...options } as ClientOptions), { code: 'INVALID' })
})

test('arguments in the style of other libraries are refused, not ignored', async (t) => {
  // biome-ignore lint/suspicious/noExplicitAny: the caller is JavaScript
  const cache: any = await clientOf(t, seed)
  for (const call of [
    () => cache.set('style', 1, 60),
    () => cache.set('style', 1, { ttl: 60 }),
    () => cache.mset({ style: 1 }, { ex: 60 }),
    () => cache.mset(new Set(['style'])),
    () => cache.wrap('style', () => 1, 60_000),
    () => cache.wrap(Buffer.from([255]), () => 1),
    () => cache.del('style', 'other'),
    () => cache.del('style', null),
    () => cache.mget('style', 'other'),
    () => cache.multi('INCR style'),
  ])
    await assert.rejects(call, { code: 'INVALID', outcome: 'not-done' }, String(call))
  assert.equal(await cache.get('style'), null)
})

test('reads the password and database from a URL', async (t) => {
  const admin = await seed.connect()
  t.after(() => admin.call('CONFIG', 'SET', 'requirepass', '').then(() => admin.destroy()))
  await admin.call('CONFIG', 'SET', 'requirepass', 'p@ss')
  await assert.rejects(clientOf(t, seed), { code: 'NOAUTH' })
  await assert.rejects(clientOf(t, seed, { password: 'wrong' }), { code: 'WRONGPASS' })
  const cache = await clientOf(t, seed, {
    seeds: [`redis://:p%40ss@127.0.0.1:${seed.port}/3`],
    direct: false,
  })
  await cache.set('in-three', 1)
  await admin.call('SELECT', '3')
  assert.equal((await admin.call('GET', 'in-three')).value, '1')
})
