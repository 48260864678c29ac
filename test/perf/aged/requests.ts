/*
 * Generates the requests that keep an aged cache evicting and expiring keys.
 */
import type { Prng } from '../../support/prng.ts'
import { BLOCK_KEYS, keyOf, type Profile, setOptionsOf } from './profile.ts'

export type RequestGenerator = (sequence: number) => string[]

/**
 * The mix that `requestsPerSecond` describes. `keyCount` keys have been written, and the latest `profile.keys` of them
 * are used.
 */
export function cacheRequests(profile: Profile, keyCount: number, random: Prng): RequestGenerator {
  const value = 'v'.repeat(profile.valueBytes)
  return (sequence) => {
    const index = sequence % 10 === 0 ? keyCount++ : keyCount - 1 - random.below(profile.keys)
    if (sequence % 2 === 1) return ['GET', keyOf(index)]
    return ['SET', keyOf(index), value, ...setOptionsOf(Math.floor(index / BLOCK_KEYS), profile)]
  }
}

/** SETs of new keys with a short TTL. */
export function expiringRequests(profile: Profile, random: Prng): RequestGenerator {
  const value = 'v'.repeat(profile.valueBytes)
  return (sequence) => {
    const ttlMs = random.between(Math.ceil(profile.shortTtlMs / 5), profile.shortTtlMs)
    return ['SET', `aged:short:${sequence}`, value, 'PX', String(ttlMs)]
  }
}
