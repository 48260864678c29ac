/*
 * Workloads in which many clients contend for a single key.
 *
 * Most of them mix writes with requests that need the key's state to be committed: reads and no-op writes. The first
 * letter of a key selects its model (models.ts). All of these keys move to a new primary when a fourth node joins a
 * three-node mesh.
 */

export interface Iteration {
  readonly number: number
  /** Unique across all clients and iterations. */
  readonly tag: string
  random(): number
}

export interface HotKeyWorkload {
  readonly key: string
  /** Setup requests, run once in order before the workload starts. */
  before?(key: string): readonly (readonly string[])[]
  next(key: string, iteration: Iteration): readonly string[]
}

/** An expiry longer than any run. */
const LEASE_MS = '600000'
const LARGE_BYTES = 100_000
const EXISTING_MEMBERS = Array.from({ length: 8 }, (_, at) => `m${at}`)

function existingMember({ random }: Iteration): string {
  return EXISTING_MEMBERS[Math.floor(random() * EXISTING_MEMBERS.length)]!
}

/** Returns an existing member half of the time, otherwise a new one. */
function member(iteration: Iteration): string {
  return iteration.random() < 0.5 ? existingMember(iteration) : iteration.tag
}

export const HOT_KEY_WORKLOADS: Readonly<Record<string, HotKeyWorkload>> = {
  // Baseline for the other workloads: no reads and no no-op writes.
  'INCR alone': {
    key: 'c8',
    next: (key) => ['INCR', key],
  },
  'INCR and GET': {
    key: 'c5',
    next: (key, { number }) => [number % 2 === 0 ? 'INCR' : 'GET', key],
  },
  'SET and GET': {
    key: 'r1',
    next: (key, { number, tag }) => (number % 2 === 0 ? ['SET', key, tag] : ['GET', key]),
  },
  'a lock, SET NX PX and DEL': {
    key: 'd1',
    next: (key, { random, tag }) => (random() < 0.5 ? ['SET', key, tag, 'NX', 'PX', LEASE_MS] : ['DEL', key]),
  },
  'a set, SADD of members half of which are known and SREM of unknown ones': {
    key: 's1',
    before: (key) => EXISTING_MEMBERS.map((name) => ['SADD', key, name]),
    next: (key, iteration) =>
      iteration.number % 4 === 3 ? ['SREM', key, `no ${iteration.tag}`] : ['SADD', key, member(iteration)],
  },
  'a hash, HSETNX and HGET': {
    key: 'f',
    before: (key) => EXISTING_MEMBERS.map((name) => ['HSETNX', key, name, 'first']),
    next: (key, iteration) =>
      iteration.number % 2 === 0
        ? ['HSETNX', key, member(iteration), iteration.tag]
        : ['HGET', key, existingMember(iteration)],
  },
  'a value of 100 KB, PEXPIRE and SET NX that finds it': {
    key: 'x',
    before: (key) => [['SET', key, 'x'.repeat(LARGE_BYTES)]],
    next: (key, { number, tag }) => (number % 4 === 0 ? ['PEXPIRE', key, LEASE_MS] : ['SET', key, tag, 'NX']),
  },
}
