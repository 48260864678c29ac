/*
 * A workload defines the requests that clients send in a data simulator run and how the resulting history is checked.
 * The default workload reads and writes single keys.
 */

import { checkHistory } from '../checkers/check-history.ts'
import { EarlyExpiry, LONG_TTL_MS } from '../checkers/early-expiry.ts'
import type { Operation } from '../checkers/history.ts'
import { readOf } from '../checkers/models.ts'
import type { ClientOptions } from '../harness/data-client.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import type { AddClient } from './data.ts'

export type Request = readonly string[]

export interface Workload {
  readonly directives: Readonly<Record<string, string>>
  readonly clients: readonly (Pick<
    ClientOptions,
    'readLevel' | 'isReadonly' | 'reconnects' | 'resendsLike' | 'next'
  > & {
    thinkMsMax?: number
  })[]
  /** Sent once, before fault injection begins. */
  readonly firstRequests: readonly Request[]
  /** Sent to every node once the mesh is stable again. */
  readonly lastRequests: readonly Request[]
  /** Called when fault injection begins. */
  watch?(mesh: DataMesh, edgeAddresses: readonly string[], addClient: AddClient): void
  onFaultsHealed?(mesh: DataMesh): void
  /** Called once the mesh is stable again, while the clients still run. It may run the simulation. */
  onStable?(mesh: DataMesh): void
  /** Called once the mesh is stable and all copies are equal. It may run the simulation. */
  onConverged?(mesh: DataMesh): void
  check(history: readonly Operation[]): { violations: readonly string[]; undecided: readonly string[] }
}

/** Rarely written, so that no write hides their loss (early-expiry.ts). */
const LONG_LIVED_KEYS = ['t1', 'x1']
const KEYS = ['r1', 'r2', 'd1', 'm1', 'c1', 'c2', 's1', 's2', 'l1', ...LONG_LIVED_KEYS]
const VOLATILE_KEYS = ['m1', 't1']
const MEMBERS = 8
const CLIENTS = [
  { readLevel: 'quorum' },
  { readLevel: 'quorum' },
  { readLevel: 'quorum', resendsLike: 'ioredis' },
  { readLevel: 'quorum', resendsLike: 'redis-py' },
  { readLevel: 'one' },
] as const

export class SingleKeys implements Workload {
  readonly directives = {}
  readonly clients: Workload['clients']
  readonly firstRequests: readonly Request[]
  readonly #keys: readonly string[]
  readonly lastRequests = KEYS.map(readOf)
  readonly #earlyExpiry = new EarlyExpiry(LONG_LIVED_KEYS)
  #values = 0

  /** `padding` fills a cache that evicts volatile keys. The checked keys then have no TTL. */
  constructor(
    overrides: Partial<Pick<ClientOptions, 'isPaused' | 'thinkMsMax' | 'unknownWritesMax'>> = {},
    padding: readonly Request[] = [],
  ) {
    const isUsed = (key: string): boolean => padding.length === 0 || !VOLATILE_KEYS.includes(key)
    this.#keys = KEYS.filter(isUsed)
    this.firstRequests = [
      ...LONG_LIVED_KEYS.filter(isUsed).map((key) => longLivedWrite(key, 'v0')),
      ...padding,
    ]
    this.clients = CLIENTS.map((options) => ({
      ...options,
      ...overrides,
      next: (random) => this.#request(random),
    }))
  }

  watch(mesh: DataMesh): void {
    this.#earlyExpiry.watch(mesh)
  }

  check(history: readonly Operation[]): ReturnType<Workload['check']> {
    const { undecided, violations } = checkHistory(history)
    return { undecided, violations: [...violations, ...this.#earlyExpiry.violationsIn(history)] }
  }

  #request(random: () => number): readonly string[] {
    const key = this.#keys[Math.floor(random() * this.#keys.length)]!
    const isWrite = random() < (LONG_LIVED_KEYS.includes(key) ? 0.03 : 0.6)
    const kind = random()
    if (!isWrite) return readOf(key)
    const member = `m${Math.floor(random() * MEMBERS)}`
    const value = `v${++this.#values}`
    switch (key[0]) {
      case 'r':
        return ['SET', key, value]
      case 'd':
        return kind < 0.35 ? ['DEL', key] : ['SET', key, value]
      case 'm':
        if (kind < 0.25) return ['DEL', key]
        return kind < 0.6
          ? ['SET', key, value, 'PX', String(50 + Math.floor(random() * 3000))]
          : ['SET', key, value]
      case 't':
      case 'x':
        return longLivedWrite(key, value)
      case 'c':
        return kind < 0.7 ? ['INCR', key] : ['INCRBY', key, '100']
      case 's':
        return [kind < 0.6 ? 'SADD' : 'SREM', key, member]
      default:
        return kind < 0.55 ? ['RPUSH', key, value] : ['LPOP', key]
    }
  }
}

function longLivedWrite(key: string, value: string): Request {
  const ttl = ['PX', String(LONG_TTL_MS)]
  return key[0] === 't' ? ['SET', key, value, ...ttl] : ['HSETEX', key, ...ttl, 'FIELDS', '1', 'f', value]
}
