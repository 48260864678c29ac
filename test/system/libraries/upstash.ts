/*
 * Test flows for the Upstash libraries over REST, in Node.js and in a runtime that has only `fetch`.
 */
import assert from 'node:assert/strict'
import { fileURLToPath } from 'node:url'
import { EdgeVM } from '@edge-runtime/vm'
import type { Lock } from '@upstash/lock'
import type { Ratelimit } from '@upstash/ratelimit'
import type { Redis, RedisConfigNodejs } from '@upstash/redis'
import { buildSync } from 'esbuild'
import { type Address, type Flow, type Library, load, range, waitUntil } from './flow.ts'

/** A node with no tokens configured accepts any token from localhost. */
function credentialsOf({ host, port }: Address): { url: string; token: string } {
  return { url: `http://${host}:${port + 2000}`, token: 'local' }
}

function connect(
  address: Address,
  dependency = '@upstash/redis',
  options: Partial<RedisConfigNodejs> = {},
): Redis {
  return new (load(dependency).Redis)({ ...credentialsOf(address), retry: false, ...options })
}

async function allTypes(redis: Redis, other: Redis, name: string): Promise<void> {
  const value = { text: 'grüß\n😀', list: [1, null] }
  assert.equal(await redis.set(name, value, { ex: 600 }), 'OK')
  await redis.mset({ [`${name}:ok`]: 'OK', [`${name}:empty`]: '' })
  assert.deepEqual(await other.mget(name, `${name}:ok`, `${name}:empty`, `${name}:none`), [
    value,
    'OK',
    '',
    null,
  ])
  await Promise.all([
    redis.hset(`${name}:hash`, { value, on: true }),
    redis.zadd(`${name}:scores`, { score: 1.5, member: 'ada' }),
    redis.rpush(`${name}:list`, 'a', 'b'),
    redis.sadd(`${name}:left`, 'a', 'b'),
    redis.sadd(`${name}:right`, 'b', 'c'),
    redis.xadd(`${name}:stream`, '1-1', { n: 1 }),
  ])
  assert.deepEqual(await other.hgetall(`${name}:hash`), { value, on: true })
  assert.deepEqual(await other.zrange(`${name}:scores`, 0, -1, { withScores: true }), ['ada', 1.5])
  assert.deepEqual(await other.lrange(`${name}:list`, 0, -1), ['a', 'b'])
  assert.deepEqual(await other.sinter(`${name}:left`, `${name}:right`), ['b'])
  assert.deepEqual(await other.xrange(`${name}:stream`, '-', '+'), { '1-1': { n: 1 } })
  const keys = new Set<string>()
  let cursor = '0'
  do {
    const [next, found] = await other.scan(cursor, { match: `${name}:*`, count: 10_000 })
    for (const key of found) keys.add(key)
    cursor = next
  } while (cursor !== '0')
  assert.equal(keys.size, 8)
  await assert.rejects(redis.incr(`${name}:list`), /WRONGTYPE/)
}

export function upstashRedis(dependency: string): Library {
  const flows: Record<string, Flow> = {
    'all types and SCAN': ({ entry, name, other }) =>
      allTypes(connect(entry, dependency), connect(other, dependency, { enableAutoPipelining: false }), name),
    'pipelines, transactions and scripts': async ({ entry, name }) => {
      const redis = connect(entry, dependency)
      assert.deepEqual(await Promise.all(range(50).map(() => redis.incr(name))), range(51).slice(1))
      assert.deepEqual(await redis.pipeline().get(name).set(`${name}:2`, 1).exec(), [50, 'OK'])
      assert.deepEqual(await redis.multi().set(name, 1).incr(name).exec(), ['OK', 2])
      const script = redis.createScript(`return {redis.call('SET', KEYS[1], ARGV[1]), '${name}'}`)
      assert.deepEqual(await script.exec([name], ['x']), ['OK', name])
    },
    'subscribe and psubscribe': async (fixture) => {
      const channel = `${fixture.name}:chat`
      const listener = connect(fixture.other, dependency)
      const [plain, pattern] = [listener.subscribe(channel), listener.psubscribe(`${fixture.name}:*`)]
      const received: unknown[][] = [[], []]
      plain.on('message', ({ message }) => received[0]!.push(message))
      pattern.on('pmessage', ({ message }) => received[1]!.push(message))
      for (const subscriber of [plain, pattern]) fixture.watch(subscriber, () => subscriber.unsubscribe())
      await Promise.all([
        new Promise((done) => plain.on('subscribe', done)),
        new Promise((done) => pattern.on('psubscribe', done)),
      ])
      const messages = [{ a: 1, b: 2 }, 'two\nlines']
      for (const message of messages) await connect(fixture.entry, dependency).publish(channel, message)
      await waitUntil('the messages arrive', () => received.flat().length === 4)
      assert.deepEqual(received, [messages, messages])
    },
  }
  const unrelated: Flow = async ({ entry, name }) => {
    assert.deepEqual(
      await connect(entry, dependency).multi().incr(`${name}:a`).incr(`${name}:b`).exec(),
      [1, 1],
    )
  }
  return {
    title: '@upstash/redis',
    dependency,
    flows,
    crossSlotFlows: { 'transaction with unrelated keys': unrelated },
  }
}

/** Long enough that no test crosses a window boundary. */
const WINDOW = '100000 d'

export function upstashRatelimit(dependency: string): Library {
  const Limiter: typeof Ratelimit = load(dependency).Ratelimit
  // Disable the timeout, or the library would allow requests when the server does not respond.
  const limiterAt = (address: Address, options: Partial<ConstructorParameters<typeof Ratelimit>[0]>) =>
    new Limiter({
      redis: connect(address),
      limiter: Limiter.fixedWindow(5, WINDOW),
      timeout: 0,
      ephemeralCache: false,
      ...options,
    })
  const allowsFive =
    (limiter: ReturnType<typeof Ratelimit.fixedWindow>): Flow =>
    async ({ entry, name, other }) => {
      const limiters = [entry, other].map((address) => limiterAt(address, { limiter, analytics: true }))
      const results = await Promise.all(range(12).map((i) => limiters[i % 2]!.limit(name)))
      await Promise.all(results.map(({ pending }) => pending))
      assert.equal(results.filter(({ success }) => success).length, 5)
      assert.equal((await limiters[0]!.getRemaining(name)).remaining, 0)
      await limiters[0]!.resetUsedTokens(name)
      assert.equal((await limiters[1]!.limit(name)).remaining, 4)
    }
  return {
    title: '@upstash/ratelimit',
    dependency,
    flows: {
      'fixed window': allowsFive(Limiter.fixedWindow(5, WINDOW)),
      'sliding window': allowsFive(Limiter.slidingWindow(5, WINDOW)),
      'token bucket': allowsFive(Limiter.tokenBucket(5, WINDOW, 5)),
    },
    crossSlotFlows: {
      'dynamic limits': async ({ entry, name }) => {
        const limiter = limiterAt(entry, { dynamicLimits: true })
        await limiter.setDynamicLimit({ limit: 9 })
        assert.equal((await limiter.limit(name)).remaining, 8)
      },
      'sliding window with a custom prefix': async ({ entry, name }) => {
        const limiter = limiterAt(entry, { limiter: Limiter.slidingWindow(5, WINDOW), prefix: 'shop' })
        assert.equal((await limiter.limit(name)).remaining, 4)
      },
    },
  }
}

const EDGE_FUNCTION = `
import { Lock } from '@upstash/lock'
import { Ratelimit } from '@upstash/ratelimit'
import { Redis } from '@upstash/redis/cloudflare'
globalThis.handle = async (credentials, id) => {
  const redis = new Redis(credentials)
  const lock = new Lock({ id: id + ':lock', redis, lease: 600000 })
  const limiter = new Ratelimit({ redis, limiter: Ratelimit.slidingWindow(1, '${WINDOW}'), timeout: 0 })
  const limit = async () => (await limiter.limit(id)).success
  await redis.set(id, { a: 1 })
  const results = [await redis.get(id), await lock.acquire(), await lock.release(), await limit(), await limit()]
  return JSON.stringify([typeof process, typeof Buffer, ...results])
}`
let edgeRuntime: EdgeVM | undefined

function startEdgeRuntime(): EdgeVM {
  const stdin = { contents: EDGE_FUNCTION, resolveDir: fileURLToPath(new URL('.', import.meta.url)) }
  const { outputFiles } = buildSync({ stdin, bundle: true, platform: 'browser', write: false })
  return new EdgeVM({ initialCode: outputFiles[0]!.text })
}

export const upstashLock: Library = {
  title: '@upstash/lock',
  dependency: '@upstash/lock',
  flows: {
    'acquire, extend and release; mutual exclusion': async ({ entry, name, other }) => {
      const locks: Lock[] = range(8).map(
        (i) =>
          new (load('@upstash/lock').Lock)({
            id: name,
            redis: connect(i % 2 ? entry : other),
            lease: 600_000,
            retry: { attempts: 1, delay: 1 },
          }),
      )
      const acquired = await Promise.all(locks.map((lock) => lock.acquire()))
      assert.equal(acquired.filter(Boolean).length, 1)
      const [holder, loser] = [locks[acquired.indexOf(true)]!, locks[acquired.indexOf(false)]!]
      assert.deepEqual(
        [await loser.release(), await holder.extend(1000), await holder.getStatus()],
        [false, true, 'ACQUIRED'],
      )
      assert.deepEqual([await holder.release(), await loser.acquire()], [true, true])
    },
  },
}

export const upstashAtTheEdge: Library = {
  title: "Vercel's Edge Runtime (only `fetch`)",
  dependency: '@edge-runtime/vm',
  flows: {
    '@upstash/redis, @upstash/ratelimit and @upstash/lock': async ({ entry, name }) => {
      edgeRuntime ??= startEdgeRuntime()
      const results = await edgeRuntime.evaluate(`handle(${JSON.stringify(credentialsOf(entry))}, '${name}')`)
      assert.deepEqual(JSON.parse(results), ['undefined', 'undefined', { a: 1 }, true, true, true, false])
    },
  },
}
