/*
 * Calls every @upstash/redis method through a replica, with default settings. Expected results come from its
 * documentation.
 */
import assert from 'node:assert/strict'
import test, { after } from 'node:test'
import { Redis } from '@upstash/redis'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { primariesOf } from '../mesh/primaries.ts'

const mesh = await MeshProcesses.start(3)
after(() => mesh.kill())
const [primary] = await primariesOf(mesh.at(0), ['k'])
const url = `http://127.0.0.1:${mesh.members.find(({ name }) => name !== primary)!.port + 2000}`
const redis = new Redis({ url, token: 'local' })
const plain = new Redis({ url, token: 'local', enableAutoPipelining: false })

/** Search, vectors and arrays are out of scope (docs/reference/redis-compatibility.md). The other methods listed send no request. */
const LEFT_OUT =
  /^(search|vector|ar[a-z]+|constructor|use|addTelemetry|autoPipeline|client|opts|enable.*|readYourWrites.*)$/
const called = new Set<string>()

/** Calls a method by name, bypassing the SDK's types, which do not allow table-driven calls. */
function call(name: string, args: readonly unknown[]): unknown {
  called.add(name)
  const [first, second] = name.split('.') as [string, string?]
  const owner = second === undefined ? redis : Reflect.get(redis, first)
  return Reflect.get(owner, second ?? first).call(owner, ...args)
}

/** A method, its arguments, and the expected result or a predicate on it. */
type Line = readonly [name: string, args: readonly unknown[], result: unknown]

function family(name: string, ...lines: Line[]): void {
  test(`methods for ${name}`, async () => {
    await redis.flushall()
    for (const [method, args, expected] of lines) {
      const result = await call(method, args)
      const context = `${method}(${JSON.stringify(args)}) gave ${JSON.stringify(result)}`
      if (typeof expected === 'function') assert.ok(await expected(result), context)
      else assert.deepEqual(result, expected, context)
    }
  })
}

const about = (value: number) => (result: number | number[]) =>
  Math.abs([result].flat()[0]! - value) < value / 10
const unordered =
  (...members: unknown[]) =>
  (result: unknown[]) =>
    String([...result].sort()) === String(members)
const AT = 33177117420

// biome-ignore format: a table
family('strings and bits',
  ['set', ['k', { a: 1 }], 'OK'], ['get', ['k'], { a: 1 }], ['set', ['k', 'x', { nx: true }], null], ['getset', ['k', 'ab'], { a: 1 }],
  ['append', ['k', 'cd'], 4], ['strlen', ['k'], 4], ['setrange', ['k', 1, 'X'], 4], ['getrange', ['k', 0, 1], 'aX'],
  ['getex', ['k', { ex: 1000 }], 'aXcd'], ['getdel', ['k'], 'aXcd'], ['setnx', ['k', 1], 1], ['incr', ['k'], 2], ['incrby', ['k', 5], 7],
  ['decr', ['k'], 6], ['decrby', ['k', 2], 4], ['incrbyfloat', ['k', 0.5], 4.5], ['setex', ['a', 100, 'v'], 'OK'], ['psetex', ['b', 100_000, 'w'], 'OK'],
  ['msetnx', [{ a: 1, c: 2 }], 0], ['mset', [{ c: 3 }], 'OK'], ['mget', ['a', 'b', 'c', 'd'], ['v', 'w', 3, null]],
  ['setbit', ['x', 7, 1], 0], ['getbit', ['x', 7], 1], ['bitpos', ['x', 1], 7], ['bitop', ['diff', 'y', 'a', 'x'], 1], ['bitcount', ['y', 0, -1], 5],
)

// biome-ignore format: a table
family('keys and the server',
  ['mset', [{ a: 1, b: 2 }], 'OK'], ['exists', ['a', 'b', 'c'], 2], ['touch', ['a', 'c'], 1], ['type', ['a'], 'string'], ['dbsize', [], 2],
  ['expire', ['a', 1000], 1], ['ttl', ['a'], about(1000)], ['pexpire', ['a', 500_000, 'LT'], 1], ['pttl', ['a'], about(500_000)],
  ['expireat', ['a', AT], 1], ['pexpireat', ['a', AT * 1000, 'NX'], 0], ['persist', ['a'], 1], ['copy', ['a', 'c'], 'COPIED'],
  ['renamenx', ['a', 'b'], 0], ['rename', ['a', 'd'], 'OK'], ['keys', ['*'], unordered('b', 'c', 'd')], ['del', ['b', 'x'], 1], ['unlink', ['c'], 1],
  ['randomkey', [], 'd'], ['scan', [0, { count: 1000 }], ['0', ['d']]], ['scan', [0, { count: 1000, withType: true }], ['0', [{ key: 'd', type: 'string' }]]],
  ['flushdb', [], 'OK'], ['flushall', [], 'OK'], ['ping', [], 'PONG'], ['echo', ['hi'], 'hi'], ['exec', [['DBSIZE']], 0],
  ['time', [], about(Date.now() / 1000)], ['clientSetinfo', ['LIB-NAME', 'x'], 'OK'], ['publish', ['nobody', 'm'], 0],
)

// biome-ignore format: a table
family('hashes',
  ['hset', ['h', { a: 1, b: 'two' }], 2], ['hmset', ['h', { c: 3 }], 'OK'], ['hsetnx', ['h', 'a', 9], 0], ['hget', ['h', 'b'], 'two'],
  ['hmget', ['h', 'a', 'x'], { a: 1, x: null }], ['hgetall', ['h'], { a: 1, b: 'two', c: 3 }], ['hkeys', ['h'], ['a', 'b', 'c']], ['hvals', ['h'], [1, 'two', 3]],
  ['hlen', ['h'], 3], ['hexists', ['h', 'a'], 1], ['hstrlen', ['h', 'b'], 3], ['hincrby', ['h', 'a', 2], 3], ['hincrbyfloat', ['h', 'a', 0.5], 3.5],
  ['hscan', ['h', 0, { match: 'b' }], ['0', ['b', 'two']]], ['hrandfield', ['h', 9, true], { a: 3.5, b: 'two', c: 3 }],
  ['hexpire', ['h', ['a', 'x'], 1000], [1, -2]], ['httl', ['h', 'a'], about(1000)], ['hpexpire', ['h', 'a', 500_000, 'LT'], [1]], ['hpttl', ['h', 'a'], about(500_000)],
  ['hexpireat', ['h', 'a', AT], [1]], ['hexpiretime', ['h', ['a', 'b']], [AT, -1]], ['hpexpireat', ['h', 'b', AT * 1000 + 1], [1]], ['hpexpiretime', ['h', 'b'], [AT * 1000 + 1]],
  ['hpersist', ['h', ['a', 'c']], [1, -1]], ['hgetex', ['h', { ex: 100 }, 'c'], { c: 3 }], ['hsetex', ['h', { conditional: 'FNX', expiration: { ex: 100 } }, { d: 4 }], 1],
  ['hgetdel', ['h', 'd', 'x'], { d: 4, x: null }], ['hdel', ['h', 'a', 'd'], 1],
)

// biome-ignore format: a table
family('lists and sets',
  ['rpush', ['l', 'b', 'c'], 2], ['lpush', ['l', 'a'], 3], ['lpushx', ['none', 'a'], 0], ['rpushx', ['l', 'e'], 4], ['linsert', ['l', 'before', 'e', 'd'], 5],
  ['llen', ['l'], 5], ['lindex', ['l', -1], 'e'], ['lpos', ['l', 'c'], 2], ['lset', ['l', 0, 'z'], 'OK'], ['lrem', ['l', 0, 'c'], 1], ['lrange', ['l', 0, -1], ['z', 'b', 'd', 'e']],
  ['lpop', ['l'], 'z'], ['rpop', ['l'], 'e'], ['lmove', ['l', 'm', 'left', 'right'], 'b'], ['lmpop', [2, ['none', 'm'], 'LEFT'], ['m', ['b']]], ['ltrim', ['l', 1, 0], 'OK'],
  ['sadd', ['s', 'a', 'b', 'c'], 3], ['sadd', ['t', 'c', 'd'], 2], ['scard', ['s'], 3], ['sismember', ['s', 'a'], 1], ['smismember', ['s', ['a', 'x']], [1, 0]],
  ['smembers', ['s'], unordered('a', 'b', 'c')], ['sdiff', ['t', 's'], ['d']], ['sinter', ['s', 't'], ['c']], ['sunion', ['s', 't'], unordered('a', 'b', 'c', 'd')],
  ['sintercard', [['s', 't']], 1], ['sdiffstore', ['u', 's', 't'], 2], ['sunionstore', ['u', 's', 't'], 4], ['sinterstore', ['u', 's', 't'], 1], ['srandmember', ['u'], 'c'],
  ['sscan', ['u', 0], ['0', ['c']]], ['spop', ['u'], 'c'], ['smove', ['s', 't', 'a'], 1], ['srem', ['t', 'a', 'x'], 1],
)

const scored = (...members: string[]) => members.map((member, i) => ({ member, score: i + 1 }))

// biome-ignore format: a table
family('sorted sets',
  ['zadd', ['z', ...scored('a', 'b', 'c', 'd', 'e', 'f')], 6], ['zadd', ['y', ...scored('a', 'x')], 2], ['zcard', ['z'], 6], ['zcount', ['z', '(1', 3], 2],
  ['zscore', ['z', 'b'], 2], ['zmscore', ['z', ['a', 'x']], [1, null]], ['zrank', ['z', 'b'], 1], ['zrevrank', ['z', 'b'], 4], ['zincrby', ['z', 0.5, 'f'], 6.5],
  ['zrange', ['z', 2, 3, { byScore: true, withScores: true }], ['b', 2, 'c', 3]], ['zscan', ['y', 0], ['0', ['a', 1, 'x', 2]]], ['zunion', [2, ['y', 'none']], ['a', 'x']],
  ['zunionstore', ['u', 2, ['z', 'y']], 7], ['zinterstore', ['u', 2, ['z', 'y']], 1], ['zdiffstore', ['u', 2, 'z', 'y'], 5], ['zlexcount', ['u', '-', '+'], 5],
  ['zremrangebylex', ['u', '-', '+'], 5], ['zpopmin', ['z'], ['a', 1]], ['zpopmax', ['z'], ['f', 6.5]], ['zrem', ['z', 'b'], 1], ['zremrangebyrank', ['z', 0, 0], 1], ['zremrangebyscore', ['z', 0, 9], 2],
)

const CENTRE = { type: 'FROMLONLAT', coordinate: { lon: 15, lat: 37 } }
const CIRCLE = { type: 'BYRADIUS', radius: 200, radiusType: 'KM' }

// biome-ignore format: a table
family('HyperLogLogs and geo',
  ['pfadd', ['p', 'a', 'b'], 1], ['pfadd', ['q', 'b', 'c'], 1], ['pfmerge', ['r', 'p', 'q'], 'OK'], ['pfcount', ['r'], 3],
  ['geoadd', ['g', { longitude: 13.361389, latitude: 38.115556, member: 'Palermo' }, { longitude: 15.087269, latitude: 37.502669, member: 'Catania' }], 2],
  ['geodist', ['g', 'Palermo', 'Catania', 'KM'], 166.2742], ['geohash', ['g', 'Palermo'], ['sqc8b49rny0']], ['geopos', ['g', 'Palermo'], [{ lng: 13.361389338970184, lat: 38.1155563954963 }]],
  ['geosearch', ['g', CENTRE, CIRCLE, 'ASC', { withDist: true }], [{ member: 'Catania', dist: 56.4413 }, { member: 'Palermo', dist: 190.4424 }]], ['geosearchstore', ['d', 'g', CENTRE, CIRCLE, 'ASC'], 2],
)

const entry = (id: number) => [`${id}-0`, ['n', id]]

// biome-ignore format: a table
family('streams',
  ...[1, 2, 3, 4, 5].map((n): Line => ['xadd', ['s', `${n}-0`, { n }], `${n}-0`]), ['xlen', ['s'], 5],
  ['xrange', ['s', '-', '+', 1], { '1-0': { n: 1 } }], ['xrevrange', ['s', '+', '-', 1], { '5-0': { n: 5 } }], ['xread', ['s', '4'], [['s', [entry(5)]]]],
  ['xgroup', ['s', { type: 'CREATE', group: 'g', id: '0' }], 'OK'], ['xreadgroup', ['g', 'ann', 's', '>', { count: 2 }], [['s', [entry(1), entry(2)]]]],
  ['xclaim', ['s', 'g', 'bob', 0, '1-0'], [entry(1)]], ['xautoclaim', ['s', 'g', 'bob', 0, '2'], ['0-0', [entry(2)], []]], ['xack', ['s', 'g', '1-0'], 1],
  ['xpending', ['s', 'g', '-', '+', 9], (rows: unknown[][]) => /^2-0,bob,\d+,2$/.test(String(rows))],
  ['xinfo', ['s', { type: 'GROUPS' }], [['name', 'g', 'consumers', 2, 'pending', 1, 'last-delivered-id', '2-0', 'entries-read', 2, 'lag', 3]]],
  ['xackdel', ['s', 'g', 'ACKED', '2-0', '9-0'], [1, -1]], ['xdelex', ['s', 'ACKED', '1-0', '3-0'], [1, 2]], ['xdel', ['s', '3-0'], 1], ['xtrim', ['s', { strategy: 'MAXLEN', exactness: '=', threshold: 1 }], 1],
)

const SHA = 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db'
const LIBRARY =
  "#!lua name=lib\nredis.register_function{function_name='f', callback=function(_, args) return args[1] end, flags={'no-writes'}}"

// biome-ignore format: a table
family('scripts and functions',
  ['eval', ['return {KEYS[1], ARGV[1]}', ['k'], ['a']], ['k', 'a']], ['evalRo', ['return 2', [], []], 2], ['scriptLoad', ['return 1'], SHA], ['evalsha', [SHA, [], []], 1],
  ['evalshaRo', [SHA, [], []], 1], ['scriptExists', [SHA, 'none'], [1, 0]], ['scriptFlush', [], 'OK'], ['functions.load', [{ code: LIBRARY }], 'lib'],
  ['functions.call', ['f', [], ['a']], 'a'], ['functions.callRo', ['f', [], ['b']], 'b'], ['functions.stats', [], { engines: { LUA: { librariesCount: 1, functionsCount: 1 } } }],
  ['functions.list', [], [{ libraryName: 'lib', engine: 'LUA', functions: [{ name: 'f', description: undefined, flags: ['no-writes'] }], libraryCode: undefined }]],
  ['functions.delete', ['lib'], 'OK'], ['functions.flush', [], 'OK'],
)

// biome-ignore format: a table
family('JSON',
  ['json.set', ['d', '$', { a: [1], n: 2, s: 'x', t: true }], 'OK'], ['json.get', ['d', '$.a'], [[1]]], ['json.arrappend', ['d', '$.a', 3, 4], [3]], ['json.arrinsert', ['d', '$.a', 1, 2], [4]],
  ['json.arrindex', ['d', '$.a', 3], [2]], ['json.arrlen', ['d', '$.a'], [4]], ['json.arrpop', ['d', '$.a'], [4]], ['json.arrtrim', ['d', '$.a', 0, 1], [2]],
  ['json.numincrby', ['d', '$.n', 1], [3]], ['json.nummultby', ['d', '$.n', 2], [6]], ['json.strappend', ['d', '$.s', '"y"'], [2]], ['json.strlen', ['d', '$.s'], [2]],
  ['json.toggle', ['d', '$.t'], [0]], ['json.type', ['d', '$.t'], ['boolean']], ['json.objkeys', ['d', '$'], [['a', 'n', 's', 't']]], ['json.objlen', ['d', '$'], [4]],
  ['json.resp', ['d', '$.a'], [['[', 1, 2]]], ['json.merge', ['d', '$', { m: 1, s: null }], 'OK'], ['json.clear', ['d', '$.a'], 1], ['json.del', ['d', '$.t'], 1], ['json.forget', ['d', '$.m'], 1],
  ['json.get', ['d'], { a: [], n: 6 }], ['json.mset', [{ key: 'e', path: '$', value: { n: 7 } }], 'OK'], ['json.mget', [['d', 'e', 'none'], '$.n'], [[6], [7], null]],
)

test('the methods that return builders and subscribers', async () => {
  const make = <Name extends keyof Redis>(name: Name): Redis[Name] =>
    ((...args: unknown[]) => call(name, args)) as Redis[Name]
  // The SDK cannot build this command with auto-pipelining enabled.
  called.add('bitfield')
  assert.deepEqual(await plain.bitfield('bits').set('u8', 0, 255).incrby('u8', 0, 2).exec(), [0, 1])
  assert.deepEqual(await make('pipeline')().set('k', 1).incr('k').exec(), ['OK', 2])
  assert.deepEqual(await make('multi')().incr('k').get('other').exec(), [3, null])
  assert.equal(await make('createScript')('return ARGV[1]').exec([], ['x']), 'x')
  for (const prefix of ['', 'p'] as const) {
    const subscriber = make(`${prefix}subscribe`)('news')
    await new Promise((done) => subscriber.on(`${prefix}subscribe`, done))
    const message = new Promise((done) => subscriber.on(`${prefix}message`, (event) => done(event.message)))
    await redis.publish('news', { a: 1 })
    assert.deepEqual(await message, { a: 1 })
    await subscriber.unsubscribe()
  }
})

test('the sync token changes with each write, and not with a read', async () => {
  const client = new Redis({ url, token: 'local' })
  const tokens = []
  for (const step of [() => client.set('k', 1), () => client.incr('k'), () => client.get('k')]) {
    await step()
    tokens.push(client.readYourWritesSyncToken)
  }
  assert.equal(new Set(tokens).size, 2)
  assert.equal(tokens[1], tokens[2])
})

test('every method is covered', () => {
  const names = [...Object.keys(plain), ...Object.getOwnPropertyNames(Object.getPrototypeOf(Redis.prototype))]
    .filter((name) => !LEFT_OUT.test(name))
    .flatMap((name) =>
      name === 'json' || name === 'functions'
        ? Object.keys(plain[name]).map((one) => `${name}.${one}`)
        : name,
    )
  assert.ok(names.length > 190, `${names.length} methods`)
  assert.deepEqual(
    names.filter((name) => !called.has(name)),
    [],
  )
})
