/*
 * The requests of the local-reads simulation. Each write raises the version of one key by one and returns it, and each
 * read reveals versions. A reply therefore identifies the write that it shows, and the checker needs no search.
 */
import type { Reply } from '../../../support/reply.ts'
import type { SimulatedRandom } from '../../../support/simulated-random.ts'

/** Every key has one of these hash tags, so that scripts and transactions also work in sharded mode. */
export const TAGS = ['{a}', '{b}', '{c}']
export const CHANNEL = 'changes'
export const QUEUE = '{a}jobs'
export const TTL_MS_MAX = 700
/** Clients move to a new key at this interval, so that there is always an absent key about to be created. */
const NEW_KEY_MS = 1500

export interface Request {
  /** The command. For a transaction, see `transactionOf` in data-client.ts. */
  readonly args: readonly string[]
  readonly isWrite: boolean
  /** The key of each number in the reply. */
  readonly keys: readonly string[]
  /**
   * - `version`: each number is the version of its key, and nil is 0.
   * - `balances`: two accounts that add up to 0. The first is a version.
   * - `mirror`: a copy of the key's version that is deleted while the version is even.
   * - `deadline`: the wall time at which the value expires.
   */
  readonly meaning: 'version' | 'balances' | 'mirror' | 'deadline'
  /** The text that this write publishes or enqueues. */
  readonly announcement?: string
}

/** Command templates by key name, in which `$` stands for the key. */
const TYPES: Readonly<Record<string, { write: string; reads: readonly string[] }>> = {
  counter: { write: 'INCR $', reads: ['GET $', 'MGET $'] },
  hash: { write: 'HINCRBY $ f 1', reads: ['HGET $ f', 'HMGET $ f'] },
  list: { write: 'RPUSH $ x', reads: ['LLEN $'] },
  scores: { write: 'ZINCRBY $ 1 m', reads: ['ZSCORE $ m'] },
  text: { write: 'APPEND $ x', reads: ['STRLEN $'] },
}
const COUNTERS = TAGS.map((tag) => `${tag}counter`)
const [ACCOUNT, DEBT] = ['{b}account', '{b}debt']
const [MIRRORED, MIRROR] = ['{c}mirrored', '{c}mirror']
const [EXPIRING_KEY, EXPIRING_FIELD] = ['{a}expiring', '{b}expiring-field']
const NEW_KEY = '{c}new'
/** These are the fields of one hash, whose versions the checker follows like those of keys. */
const SHARED_HASH = '{a}shared'
const FIELDS = ['f', 'g', 'h'].map((field) => `${SHARED_HASH}.${field}`)
/** A run uses one key of each row. With more keys, most reads would be misses. */
const KEY_CHOICES = [
  ['{a}counter'],
  ['{b}counter', '{c}counter'],
  ['{a}hash', '{b}list', '{c}scores', '{a}text', NEW_KEY, NEW_KEY],
  [ACCOUNT, MIRRORED],
  [EXPIRING_KEY, EXPIRING_FIELD],
  [SHARED_HASH],
]

/** It does not declare the counter, so only the primary can know what it changes. */
const ANNOUNCE = "local v = redis.call('INCR', ARGV[1]) redis.call(ARGV[2], ARGV[3], ARGV[4]) return v"
const UPDATE_MIRROR =
  "local v = redis.call('INCR', KEYS[1]) " +
  "if v % 2 == 1 then redis.call('SET', KEYS[2], v) else redis.call('DEL', KEYS[2]) end return v"

/** Deleting the hash consumes the records of its fields, so only the invalidation of the whole key covers this write. */
const REWRITE_HASH =
  "local all = redis.call('HGETALL', KEYS[1]) redis.call('DEL', KEYS[1]) " +
  "if #all > 0 then redis.call('HSET', KEYS[1], unpack(all)) end return redis.call('HINCRBY', KEYS[1], ARGV[1], 1)"

export function tagOf(key: string): string {
  return key.slice(0, 3)
}

/** Returns the numbers in a reply, with 0 for nil. */
export function numbersIn({ value }: Reply): number[] {
  return typeof value === 'string' ? [Number(value)] : value.map((element) => Number(element.value))
}

function typeOf(key: string): (typeof TYPES)[string] {
  return TYPES[key.slice(3)] ?? TYPES.counter!
}

function request(isWrite: boolean, template: string, key: string, meaning: Request['meaning']): Request {
  return { args: template.replace('$', key).split(' '), isWrite, keys: [key], meaning }
}

function fieldOf(key: string): string {
  return key.slice(SHARED_HASH.length + 1)
}

function fieldRequest(isWrite: boolean, args: readonly string[], keys: readonly string[]): Request {
  return { args, isWrite, keys, meaning: 'version' }
}

/** Returns every way in which the workload reads the key. */
export function readsOf(key: string): Request[] {
  if (key === EXPIRING_KEY) return ['GET $', 'MGET $'].map((read) => request(false, read, key, 'deadline'))
  if (key === EXPIRING_FIELD) return [request(false, 'HGET $ f', key, 'deadline')]
  if (FIELDS.includes(key))
    return [[key], FIELDS.slice(0, 2)].map((keys) =>
      fieldRequest(false, [keys.length === 1 ? 'HGET' : 'HMGET', SHARED_HASH, ...keys.map(fieldOf)], keys),
    )
  const reads = typeOf(key).reads.map((read) => request(false, read, key, 'version'))
  if (key === ACCOUNT) reads.push(request(false, `MGET $ ${DEBT}`, key, 'balances'))
  if (key === MIRRORED) reads.push(request(false, `GET ${MIRROR}`, key, 'mirror'))
  if (COUNTERS.includes(key))
    reads.push({ args: ['MGET', ...COUNTERS], isWrite: false, keys: COUNTERS, meaning: 'version' })
  return reads
}

export class Requests {
  readonly #rng: SimulatedRandom
  readonly #wallMs: () => number
  readonly #keys: readonly string[]
  readonly #reads = new Map<string, Request[]>()
  #announcementCount = 0

  constructor(rng: SimulatedRandom, wallMs: () => number) {
    this.#rng = rng
    this.#wallMs = wallMs
    this.#keys = KEY_CHOICES.map((keys) => keys[rng.below(keys.length)]!)
  }

  /** All reads of the keys that have been read so far. */
  get allReads(): Request[] {
    return [...this.#reads.values()].flat()
  }

  read(key = this.#randomKey()): Request {
    const reads = this.#reads.getOrInsertComputed(key, () => readsOf(key))
    return reads[this.#rng.below(reads.length)]!
  }

  write(key = this.#randomKey()): Request {
    const deadlineMs = this.#wallMs() + this.#rng.below(TTL_MS_MAX)
    if (key === EXPIRING_KEY) return request(true, `SET $ ${deadlineMs} PXAT ${deadlineMs}`, key, 'deadline')
    if (key === EXPIRING_FIELD)
      return request(true, `HSETEX $ PXAT ${deadlineMs} FIELDS 1 f ${deadlineMs}`, key, 'deadline')
    if (FIELDS.includes(key)) {
      const rewrite = ['EVAL', REWRITE_HASH, '1', SHARED_HASH, fieldOf(key)]
      return fieldRequest(
        true,
        this.#rng.chance(0.2) ? rewrite : ['HINCRBY', SHARED_HASH, fieldOf(key), '1'],
        [key],
      )
    }
    const write = request(true, typeOf(key).write, key, 'version')
    if (key === ACCOUNT)
      return { ...write, args: ['MULTI', `INCR ${key}`, `DECR ${DEBT}`, 'EXEC'], meaning: 'balances' }
    if (key === MIRRORED) return { ...write, args: ['EVAL', UPDATE_MIRROR, '2', key, MIRROR] }
    if (!COUNTERS.includes(key) || this.#rng.chance(0.3)) return write
    const announcement = `${key} ${++this.#announcementCount}`
    const target = tagOf(key) === tagOf(QUEUE) ? ['LPUSH', QUEUE] : ['PUBLISH', CHANNEL]
    return { ...write, args: ['EVAL', ANNOUNCE, '1', tagOf(key), key, ...target, announcement], announcement }
  }

  #randomKey(): string {
    const key = this.#keys[this.#rng.below(this.#keys.length)]!
    if (key === SHARED_HASH) return FIELDS[this.#rng.below(FIELDS.length)]!
    return key === NEW_KEY ? `${key}${Math.floor(this.#wallMs() / NEW_KEY_MS) % 1000}` : key
  }
}
