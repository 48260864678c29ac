/**
 * Twenty real-world access patterns on hot keys (locks, counters, feeds, queues, sessions, rate limiters, etc.), plus
 * the transactions sent by two popular libraries.
 *
 * `prepare` runs before each measurement, so every measurement starts from the same data. Each client calls `iterate`
 * in a loop. No two patterns share a key.
 */
export type Arg = string | number
export type Command = readonly [name: string, ...args: Arg[]]

export interface Client {
  request(...command: Command): Promise<unknown>
  /** Wraps the commands in MULTI/EXEC. */
  transaction(...commands: readonly Command[]): Promise<unknown>
}

export interface Pattern {
  readonly name: string
  /** Read consistency level for all clients of the pattern. Defaults to ONE. */
  readonly readLevel?: 'QUORUM'
  readonly prepare: readonly Command[]
  /** `n` is an iteration counter shared by all clients of the pattern. */
  iterate(client: Client, n: number): Promise<unknown>
}

const LARGE_VALUE = 'v'.repeat(100_000)
const HASH_FIELDS = 10_000
const KNOWN_TAGS = 1000
const KEY_SPACE = 10_000
const FILL_BATCH = 1000
const PAGE = 'v'.repeat(100)
const SIDEKIQ_JOB =
  '{"retry":true,"queue":"default","class":"WelcomeJob","args":[42],"jid":"b4a577edbccf1d805744efa9","created_at":1760000000.1}'

/** Splits the elements into commands of a thousand each, so that no request is huge. */
function fillCommands(command: Command, count: number, argsOf: (i: number) => readonly Arg[]): Command[] {
  return Array.from({ length: Math.ceil(count / FILL_BATCH) }, (_, batch): Command => {
    const size = Math.min(FILL_BATCH, count - batch * FILL_BATCH)
    return [...command, ...Array.from({ length: size }, (_, i) => argsOf(batch * FILL_BATCH + i)).flat()]
  })
}

const scatteredKey = (n: number, i: number): string => `key:${(n * 7919 + i * 104_729) % KEY_SPACE}`

async function readAndWrite({ request }: Client, n: number, key: string): Promise<void> {
  await request('GET', key)
  await request('SET', key, `value ${n}`)
}

export const PATTERNS: readonly Pattern[] = [
  {
    name: 'locks',
    prepare: [['DEL', 'locks']],
    async iterate({ request }, n) {
      const isHeld = (await request('SET', 'locks', `owner ${n}`, 'NX', 'PX', 5)) === 'OK'
      // About half of the lock holders let the lock expire.
      if (isHeld && n % 2 === 0) await request('DEL', 'locks')
    },
  },
  {
    name: 'counters',
    prepare: [['DEL', 'counters']],
    async iterate({ request }) {
      await request('INCR', 'counters')
      await request('INCRBY', 'counters', 5)
      await request('GET', 'counters')
    },
  },
  {
    name: 'tags',
    prepare: [['DEL', 'tags'], ...fillCommands(['SADD', 'tags'], KNOWN_TAGS, (i) => [`known ${i}`])],
    iterate: ({ request }, n) => request('SADD', 'tags', `known ${n % KNOWN_TAGS}`, `new ${n}`),
  },
  {
    name: 'leaderboards',
    prepare: [['DEL', 'leaderboards']],
    async iterate({ request }, n) {
      await request('ZADD', 'leaderboards', (n * 7919) % 100_000, `player ${n % 1000}`)
      await request('ZREVRANGE', 'leaderboards', 0, 9)
    },
  },
  {
    name: 'feeds',
    prepare: [['DEL', 'feeds']],
    async iterate({ request }, n) {
      await request('LPUSH', 'feeds', `post ${n}`)
      await request('LTRIM', 'feeds', 0, 99)
      await request('LRANGE', 'feeds', 0, 9)
    },
  },
  {
    name: 'sessions',
    prepare: [['DEL', 'sessions']],
    async iterate({ request }, n) {
      await request('HSET', 'sessions', 'user', 'ann', 'page', n, 'theme', 'dark')
      await request('EXPIRE', 'sessions', 1800)
      await request('HGETALL', 'sessions')
    },
  },
  {
    name: 'large-hash',
    prepare: [
      ['DEL', 'large-hash'],
      ...fillCommands(['HSET', 'large-hash'], HASH_FIELDS, (i) => [`field ${i}`, 'value']),
    ],
    async iterate({ request }, n) {
      // Half of these fields already exist.
      await request('HSETNX', 'large-hash', `field ${n % (2 * HASH_FIELDS)}`, 'value')
      await request('HGET', 'large-hash', `field ${(n * 7919) % HASH_FIELDS}`)
    },
  },
  {
    name: 'queues',
    prepare: [['DEL', '{queues}:waiting', '{queues}:running']],
    async iterate({ request }, n) {
      await request('LPUSH', '{queues}:waiting', `job ${n}`)
      await request('LMOVE', '{queues}:waiting', '{queues}:running', 'RIGHT', 'LEFT')
      await request('RPOP', '{queues}:running')
    },
  },
  {
    name: 'bitmaps',
    prepare: [['DEL', 'bitmaps']],
    async iterate({ request }, n) {
      await request('SETBIT', 'bitmaps', (n * 7919) % 100_000, 1)
      await request('BITCOUNT', 'bitmaps')
    },
  },
  {
    name: 'large-values',
    prepare: [['SET', 'large-values', LARGE_VALUE]],
    async iterate({ request }, n) {
      const condition = n % 4 === 0 ? ['NX'] : []
      await request('SET', 'large-values', LARGE_VALUE, ...condition)
      await request('GET', 'large-values')
    },
  },
  {
    name: 'transactions',
    prepare: [['DEL', 'transactions']],
    iterate: ({ transaction }) => transaction(['INCR', 'transactions'], ['GET', 'transactions']),
  },
  {
    name: 'reads-at-quorum',
    readLevel: 'QUORUM',
    prepare: [['SET', 'reads-at-quorum', 'value']],
    iterate: (client, n) => readAndWrite(client, n, 'reads-at-quorum'),
  },
  {
    name: 'reads-at-one',
    prepare: [['SET', 'reads-at-one', 'value']],
    iterate: (client, n) => readAndWrite(client, n, 'reads-at-one'),
  },
  {
    name: 'many-keys',
    prepare: fillCommands(['MSET'], KEY_SPACE, (i) => [`key:${i}`, 'value']),
    async iterate({ request }, n) {
      await request('MGET', ...Array.from({ length: 20 }, (_, i) => scatteredKey(n, i)))
      await request(
        'MSET',
        ...Array.from({ length: 10 }, (_, i) => [scatteredKey(n, i), `value ${n}`]).flat(),
      )
    },
  },
  {
    name: 'rate-limiters',
    prepare: [['DEL', 'rate-limiters']],
    async iterate({ request }) {
      await request('INCR', 'rate-limiters')
      await request('EXPIRE', 'rate-limiters', 1, 'NX')
      await request('PTTL', 'rate-limiters')
    },
  },
  {
    name: 'tokens',
    prepare: [['DEL', 'tokens']],
    async iterate({ request }, n) {
      await request('GETSET', 'tokens', `token ${n}`)
      await request('GETDEL', 'tokens')
    },
  },
  {
    name: 'idempotency-keys',
    prepare: [['DEL', 'idempotency-keys']],
    async iterate({ request }, n) {
      await request('SADD', 'idempotency-keys', `request ${n % 1000}`)
      await request('SREM', 'idempotency-keys', `request ${(n + 500) % 1000}`)
    },
  },
  {
    name: 'sliding-windows',
    prepare: [['DEL', 'sliding-windows']],
    async iterate({ request }, n) {
      await request('ZADD', 'sliding-windows', n, `request ${n}`)
      await request('ZREMRANGEBYSCORE', 'sliding-windows', '-inf', n - 1000)
      await request('ZCARD', 'sliding-windows')
    },
  },
  {
    name: 'cache-aside',
    prepare: [['DEL', ...Array.from({ length: 10 }, (_, i) => `cache-aside:${i}`)]],
    async iterate({ request }, n) {
      const key = `cache-aside:${n % 10}`
      if ((await request('GET', key)) === null) await request('SET', key, `page ${n}`, 'EX', 1)
    },
  },
  {
    name: 'presence',
    prepare: [['DEL', 'presence']],
    async iterate({ request }) {
      await request('SETEX', 'presence', 30, 'online')
      await request('EXISTS', 'presence')
      await request('TTL', 'presence')
    },
  },
]

export const TRANSACTIONS: readonly Pattern[] = [
  {
    name: 'sidekiq',
    prepare: [['DEL', 'queue:default']],
    iterate: ({ transaction }) =>
      transaction(['SADD', 'sidekiq:queues', 'default'], ['LPUSH', 'queue:default', SIDEKIQ_JOB]),
  },
  {
    // The commands that Django's cache backend sends for set_many.
    name: 'set-many',
    prepare: [],
    iterate({ transaction }, n) {
      const keys = Array.from({ length: 100 }, (_, i) => `:1:${scatteredKey(n, i)}`)
      const expiries = keys.map((key): Command => ['EXPIRE', key, 300])
      return transaction(['MSET', ...keys.flatMap((key) => [key, PAGE])], ...expiries)
    },
  },
]
