/*
 * Chooses the requests of the isolation workload.
 *
 * Keys come in groups, and a group is used for under two seconds. On a hot key, the next write would supersede one that a
 * deposed primary still holds, and hide what happens to it. Old groups are only read.
 */
import type { SimulatedRandom } from '../../../support/simulated-random.ts'
import {
  changesData,
  EVICTABLE_SUFFIX,
  isEvictable,
  keysOf,
  LARGE_KEY,
  type Plan,
  type Step,
  SWAPPED_DATABASES,
} from './plan.ts'
import type { Feature } from './swarm.ts'

const GROUP_LIFETIME_MS = 1500
/** With fewer groups, more requests contend. With more, a write is less likely to be superseded. */
const GROUPS_IN_USE = [6, 20, 40]
const LIST_NAMES = ['a', 'b', 'c', 'd']
const QUEUE_NAME = 'queue'
const FLUSHALL_SHARE = 0.15
const IN_MULTI_SHARE = 0.3

interface Group {
  readonly database: number
  /** In random order. */
  readonly lists: readonly [string, string, string, string]
  readonly queue: string
  readonly evictable: string
}

const read = (key: string): Step => ({ type: 'read', key })
const append = (key: string): Step => ({ type: 'append', key })

export class Planner {
  readonly #rng: SimulatedRandom
  readonly #features: readonly Feature[]
  readonly #isSharded: boolean
  /** By key, the elements that were planned for it. A guard that expects them holds if all were appended in order. */
  readonly #planned = new Map<string, string[]>()
  readonly #generators: readonly ((group: Group) => Plan[])[]
  readonly #groupsInUse: number
  #count = 0
  #firstGroup: number | undefined

  constructor(rng: SimulatedRandom, features: readonly Feature[], isSharded: boolean) {
    this.#rng = rng
    this.#features = features
    this.#isSharded = isSharded
    this.#groupsInUse = this.#pick(GROUPS_IN_USE)
    const byFeature = this.#generatorsByFeature()
    this.#generators = [
      ({ database, lists: [a] }) => [this.#plan(database, 'command', [append(a)])],
      ({ database, lists: [a] }) => [this.#plan(database, 'command', [read(a)])],
      (group) => [this.#readAll(group.database, group.lists)],
      ...features.flatMap((feature) => byFeature[feature] ?? []),
    ]
  }

  /** Returns a few plans for one connection to send in order. */
  next(nowMs: number): Plan[] {
    const rng = this.#rng
    const current = this.#oldestGroupAt(nowMs)
    this.#firstGroup ??= current
    if (!rng.chance(0.1))
      return this.#pick(this.#generators)(this.#group(current + rng.below(this.#groupsInUse)))
    const old = this.#group(this.#firstGroup + rng.below(current - this.#firstGroup))
    return [this.#readAll(old.database, old.lists)]
  }

  /** A flush or a swap. The features must include one of them. */
  nextForDatabases(nowMs: number): Plan {
    const rng = this.#rng
    const feature = this.#pick(this.#features.filter((each) => each === 'flush' || each === 'swap'))
    const type = feature === 'swap' ? 'swapdb' : rng.chance(FLUSHALL_SHARE) ? 'flushall' : 'flushdb'
    const database = this.#pick(SWAPPED_DATABASES)
    if (!this.#features.includes('multi') || !rng.chance(IN_MULTI_SHARE))
      return this.#plan(database, 'command', [{ type }])
    // The element shows whether the transaction took effect.
    const [witness] = this.#group(this.#oldestGroupAt(nowMs)).lists
    return this.#plan(database, 'multi', [{ type }, append(witness)])
  }

  /**
   * Returns a write that conflicts with a plan whose outcome is unknown, and a read of both.
   *
   * The write reads what the plan writes. If possible, it changes a key that the plan depends on but leaves alone, so
   * that the plan must not take effect afterwards although no key of it is overwritten.
   */
  conflictWith({ database, id, steps, watched }: Plan): Plan[] {
    const keys = [...new Set([...keysOf(steps), ...(watched ?? [])])]
    const appended = keysOf(steps.filter(({ type }) => type === 'append'))
    const untouched = keys.filter((key) => !appended.includes(key))
    // A flush or swap conflicts with any key of its database.
    const isForDatabase = !('key' in steps[0]!)
    const target = isForDatabase ? `after-${id}` : this.#pick(untouched.length > 0 ? untouched : keys)
    const needsScript = target === LARGE_KEY || isEvictable(target)
    const form = needsScript || this.#features.includes('scripts') ? 'script' : 'multi'
    return [
      this.#plan(database, form, [...appended.map(read), append(target)]),
      this.#readAll(database, [...new Set([...keys, target])]),
    ]
  }

  /** Reads every key that was written, in each database where it could be. */
  finalReads(plans: readonly Plan[]): Plan[] {
    const swapped: readonly number[] = this.#features.includes('swap') ? SWAPPED_DATABASES : []
    const keysByDatabase = new Map<number, Set<string>>()
    for (const { database, steps } of plans) {
      for (const each of swapped.includes(database) ? swapped : [database]) {
        const keys = keysByDatabase.get(each) ?? new Set()
        for (const key of keysOf(steps.filter(changesData))) keys.add(key)
        keysByDatabase.set(each, keys)
      }
    }
    return [...keysByDatabase].flatMap(([database, keys]) =>
      [...keys].map((key) => this.#readAll(database, [key])),
    )
  }

  #generatorsByFeature(): Partial<Record<Feature, ((group: Group) => Plan[])[]>> {
    const one =
      (form: Plan['form'], stepsOf: (group: Group) => Step[]) =>
      (group: Group): Plan[] => [this.#plan(group.database, form, stepsOf(group))]
    const guarded = one('script', ({ lists: [a, b] }) => [this.#guard(a), append(b)])
    const watching = ({ database, lists: [a, b] }: Group): Plan[] => [
      { ...this.#plan(database, 'multi', [append(b)]), watched: this.#rng.chance(0.5) ? [a] : [a, b] },
    ]
    return {
      scripts: [
        guarded,
        guarded,
        one('script', ({ lists: [a] }) => [append(a), read(a)]),
        // The second write depends on the first.
        (group) => [this.#plan(group.database, 'command', [append(group.lists[0])]), ...guarded(group)],
      ],
      multi: [
        one('multi', ({ lists: [a, b] }) => [append(a), append(b)]),
        one('multi', ({ lists: [a, b] }) => [read(a), append(b), read(b)]),
      ],
      watch: [watching],
      delete: [
        one('command', ({ lists: [key] }) => [{ type: 'delete', key }]),
        one('multi', ({ lists: [key, other] }) => [{ type: 'delete', key }, append(other)]),
      ],
      pops: [
        one('command', ({ queue }) => [append(queue)]),
        one('command', ({ queue }) => [append(queue)]),
        one('command', ({ queue: key }) => [{ type: this.#pick(['pop', 'blocking pop']), key }]),
      ],
      eviction: [one('script', ({ evictable }) => [append(evictable), read(evictable)])],
      'large-key': [
        () => [this.#plan(0, 'script', [this.#rng.chance(0.7) ? append(LARGE_KEY) : read(LARGE_KEY)])],
      ],
      errors: [
        one('command', ({ lists: [key] }) => [{ type: 'probe', key }]),
        one('script', ({ lists: [key] }) => [{ type: 'raise', key }]),
      ],
    }
  }

  #oldestGroupAt(nowMs: number): number {
    return Math.floor((nowMs / GROUP_LIFETIME_MS) * this.#groupsInUse)
  }

  /** Half of the groups stay in database 0, where no swap or FLUSHDB can excuse a missing element. */
  #group(number: number): Group {
    const prefix = this.#isSharded ? `{${number}}` : `${number}:`
    const usesDatabases = this.#features.includes('flush') || this.#features.includes('swap')
    const names = [...LIST_NAMES]
    const take = (): string => prefix + names.splice(this.#rng.below(names.length), 1)[0]
    return {
      database: usesDatabases && number % 2 === 1 ? this.#pick(SWAPPED_DATABASES) : 0,
      lists: [take(), take(), take(), take()],
      queue: prefix + QUEUE_NAME,
      evictable: prefix + EVICTABLE_SUFFIX,
    }
  }

  #guard(key: string): Step {
    return { type: 'guard', key, elements: this.#planned.get(key) ?? [] }
  }

  #readAll(database: number, keys: readonly string[]): Plan {
    const form = keys.includes(LARGE_KEY) ? 'script' : keys.length === 1 ? 'command' : 'multi'
    return this.#plan(database, form, keys.map(read))
  }

  #plan(database: number, form: Plan['form'], steps: readonly Step[]): Plan {
    const id = String(++this.#count)
    for (const key of keysOf(steps.filter(({ type }) => type === 'append')))
      this.#planned.set(key, [...(this.#planned.get(key) ?? []), id])
    return { id, database, form, steps }
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return items[this.#rng.below(items.length)]!
  }
}
