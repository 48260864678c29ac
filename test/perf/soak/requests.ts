/*
 * Generates the ledger's writes for every key type. Some set a TTL or delete the key.
 *
 * Values are small and collections have only a few members, so node memory has no legitimate reason to grow.
 */
import type { Prng } from '../../support/prng.ts'

const MEMBERS = 6
const ITEMS_MAX = 6
const [REMOVED_SHARE, EXPIRING_SHARE] = [0.12, 0.08]
const [TTL_MS_MIN, TTL_MS_MAX] = [500, 20_000]

type Writer = (prng: Prng, key: string, state: string, value: string) => readonly string[]

const WRITERS: Readonly<Record<string, Writer>> = {
  r: (prng, key, _, value) => {
    const args = ['SET', key, value.padEnd(prng.below(200), '.')]
    return prng.chance(EXPIRING_SHARE) ? [...args, 'PX', `${randomTtlMs(prng)}`] : args
  },
  c: (prng, key) => (prng.chance(0.7) ? ['INCR', key] : ['INCRBY', key, '100']),
  s: (prng, key) => [prng.chance(0.6) ? 'SADD' : 'SREM', key, member(prng)],
  l: (prng, key, state, value) => {
    const isFull = state.split(',').length >= ITEMS_MAX
    return isFull || prng.chance(0.3) ? ['LPOP', key] : ['RPUSH', key, value]
  },
  h: (prng, key, _, value) =>
    prng.chance(0.7) ? ['HSET', key, member(prng), value] : ['HDEL', key, member(prng)],
  z: (prng, key) =>
    prng.chance(0.7) ? ['ZADD', key, `${prng.below(1000)}`, member(prng)] : ['ZREM', key, member(prng)],
}

export const KIND_LETTERS: readonly string[] = Object.keys(WRITERS)

export function writeOf(prng: Prng, key: string, state: string, value: string): readonly string[] {
  if (state !== '' && prng.chance(REMOVED_SHARE)) return ['DEL', key]
  if (state !== '' && prng.chance(EXPIRING_SHARE)) return ['PEXPIRE', key, `${randomTtlMs(prng)}`]
  return WRITERS[key[0]!]!(prng, key, state, value)
}

/** Returns the TTL that the request sets, if any. */
export function ttlOf(args: readonly string[]): number | undefined {
  if (args[0] === 'PEXPIRE') return Number(args[2])
  return args[3] === 'PX' ? Number(args[4]) : undefined
}

function randomTtlMs(prng: Prng): number {
  return prng.between(TTL_MS_MIN, TTL_MS_MAX)
}

function member(prng: Prng): string {
  return `m${prng.below(MEMBERS)}`
}
