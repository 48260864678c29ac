/**
 * Patterns [Table]: twenty patterns of real applications on hot keys: locks, counters, feeds, queues, sessions, rate limiters ...
 *
 * Each row is a pattern. `prepare` runs before each measurement, so that every measurement begins with the same data. Each client
 * calls `turn` in a loop. No two patterns share a key.
 */
export type Word = string | number
export type Command = readonly [name: string, ...args: Word[]]

export interface Client {
  /** Returns undefined when the command has failed: the failure is counted, and the pattern goes on. */
  ask(...command: Command): Promise<unknown>
  /** MULTI, the commands, EXEC. */
  transaction(...commands: readonly Command[]): Promise<unknown>
}

export interface Pattern {
  readonly name: string
  /** READ level of the mesh for all clients of the pattern; ONE by default. */
  readonly readLevel?: 'ONE' | 'QUORUM'
  readonly prepare: readonly Command[]
  /** `n` counts the turns of all clients of the pattern. */
  turn(client: Client, n: number): Promise<unknown>
}

const LARGE_VALUE = 'v'.repeat(100_000)
const HASH_FIELDS = 10_000
const KNOWN_TAGS = 1000
const KEY_SPACE = 10_000
const FILL_BATCH = 1000

/** Splits the elements into commands of a thousand each, so that no request is huge. */
function filled(command: Command, count: number, wordsOf: (i: number) => readonly Word[]): Command[] {
  return Array.from({ length: Math.ceil(count / FILL_BATCH) }, (_, batch): Command => {
    const size = Math.min(FILL_BATCH, count - batch * FILL_BATCH)
    return [...command, ...Array.from({ length: size }, (_, i) => wordsOf(batch * FILL_BATCH + i)).flat()]
  })
}

const spread = (n: number, i: number): string => `key:${(n * 7919 + i * 104_729) % KEY_SPACE}`

async function readAndWrite({ ask }: Client, n: number, key: string): Promise<void> {
  await ask('GET', key)
  await ask('SET', key, `value ${n}`)
}

export const PATTERNS: readonly Pattern[] = [
  {
    name: 'locks',
    prepare: [['DEL', 'locks']],
    async turn({ ask }, n) {
      const isHeld = (await ask('SET', 'locks', `owner ${n}`, 'NX', 'PX', 5)) === 'OK'
      // About half of the lock holders let the lock expire.
      if (isHeld && n % 2 === 0) await ask('DEL', 'locks')
    },
  },
  {
    name: 'counters',
    prepare: [['DEL', 'counters']],
    async turn({ ask }) {
      await ask('INCR', 'counters')
      await ask('INCRBY', 'counters', 5)
      await ask('GET', 'counters')
    },
  },
  {
    name: 'tags',
    prepare: [['DEL', 'tags'], ...filled(['SADD', 'tags'], KNOWN_TAGS, (i) => [`known ${i}`])],
    turn: ({ ask }, n) => ask('SADD', 'tags', `known ${n % KNOWN_TAGS}`, `new ${n}`),
  },
  {
    name: 'leaderboards',
    prepare: [['DEL', 'leaderboards']],
    async turn({ ask }, n) {
      await ask('ZADD', 'leaderboards', (n * 7919) % 100_000, `player ${n % 1000}`)
      await ask('ZREVRANGE', 'leaderboards', 0, 9)
    },
  },
  {
    name: 'feeds',
    prepare: [['DEL', 'feeds']],
    async turn({ ask }, n) {
      await ask('LPUSH', 'feeds', `post ${n}`)
      await ask('LTRIM', 'feeds', 0, 99)
      await ask('LRANGE', 'feeds', 0, 9)
    },
  },
  {
    name: 'sessions',
    prepare: [['DEL', 'sessions']],
    async turn({ ask }, n) {
      await ask('HSET', 'sessions', 'user', 'ann', 'page', n, 'theme', 'dark')
      await ask('EXPIRE', 'sessions', 1800)
      await ask('HGETALL', 'sessions')
    },
  },
  {
    name: 'large-hash',
    prepare: [
      ['DEL', 'large-hash'],
      ...filled(['HSET', 'large-hash'], HASH_FIELDS, (i) => [`field ${i}`, 'value']),
    ],
    async turn({ ask }, n) {
      // Half of these fields are there already.
      await ask('HSETNX', 'large-hash', `field ${n % (2 * HASH_FIELDS)}`, 'value')
      await ask('HGET', 'large-hash', `field ${(n * 7919) % HASH_FIELDS}`)
    },
  },
  {
    name: 'queues',
    prepare: [['DEL', '{queues}:waiting', '{queues}:running']],
    async turn({ ask }, n) {
      await ask('LPUSH', '{queues}:waiting', `job ${n}`)
      await ask('LMOVE', '{queues}:waiting', '{queues}:running', 'RIGHT', 'LEFT')
      await ask('RPOP', '{queues}:running')
    },
  },
  {
    name: 'bitmaps',
    prepare: [['DEL', 'bitmaps']],
    async turn({ ask }, n) {
      await ask('SETBIT', 'bitmaps', (n * 7919) % 100_000, 1)
      await ask('BITCOUNT', 'bitmaps')
    },
  },
  {
    name: 'large-values',
    prepare: [['SET', 'large-values', LARGE_VALUE]],
    async turn({ ask }, n) {
      const condition = n % 4 === 0 ? ['NX'] : []
      await ask('SET', 'large-values', LARGE_VALUE, ...condition)
      await ask('GET', 'large-values')
    },
  },
  {
    name: 'transactions',
    prepare: [['DEL', 'transactions']],
    turn: ({ transaction }) => transaction(['INCR', 'transactions'], ['GET', 'transactions']),
  },
  {
    name: 'reads-at-quorum',
    readLevel: 'QUORUM',
    prepare: [['SET', 'reads-at-quorum', 'value']],
    turn: (client, n) => readAndWrite(client, n, 'reads-at-quorum'),
  },
  {
    name: 'reads-at-one',
    prepare: [['SET', 'reads-at-one', 'value']],
    turn: (client, n) => readAndWrite(client, n, 'reads-at-one'),
  },
  {
    name: 'many-keys',
    prepare: filled(['MSET'], KEY_SPACE, (i) => [`key:${i}`, 'value']),
    async turn({ ask }, n) {
      await ask('MGET', ...Array.from({ length: 20 }, (_, i) => spread(n, i)))
      await ask('MSET', ...Array.from({ length: 10 }, (_, i) => [spread(n, i), `value ${n}`]).flat())
    },
  },
  {
    name: 'rate-limiters',
    prepare: [['DEL', 'rate-limiters']],
    async turn({ ask }) {
      await ask('INCR', 'rate-limiters')
      await ask('EXPIRE', 'rate-limiters', 1, 'NX')
      await ask('PTTL', 'rate-limiters')
    },
  },
  {
    name: 'tokens',
    prepare: [['DEL', 'tokens']],
    async turn({ ask }, n) {
      await ask('GETSET', 'tokens', `token ${n}`)
      await ask('GETDEL', 'tokens')
    },
  },
  {
    name: 'idempotency-keys',
    prepare: [['DEL', 'idempotency-keys']],
    async turn({ ask }, n) {
      await ask('SADD', 'idempotency-keys', `request ${n % 1000}`)
      await ask('SREM', 'idempotency-keys', `request ${(n + 500) % 1000}`)
    },
  },
  {
    name: 'sliding-windows',
    prepare: [['DEL', 'sliding-windows']],
    async turn({ ask }, n) {
      await ask('ZADD', 'sliding-windows', n, `request ${n}`)
      await ask('ZREMRANGEBYSCORE', 'sliding-windows', '-inf', n - 1000)
      await ask('ZCARD', 'sliding-windows')
    },
  },
  {
    name: 'cache-aside',
    prepare: [['DEL', ...Array.from({ length: 10 }, (_, i) => `cache-aside:${i}`)]],
    async turn({ ask }, n) {
      const key = `cache-aside:${n % 10}`
      if ((await ask('GET', key)) === null) await ask('SET', key, `page ${n}`, 'EX', 1)
    },
  },
  {
    name: 'presence',
    prepare: [['DEL', 'presence']],
    async turn({ ask }) {
      await ask('SETEX', 'presence', 30, 'online')
      await ask('EXISTS', 'presence')
      await ask('TTL', 'presence')
    },
  },
]
