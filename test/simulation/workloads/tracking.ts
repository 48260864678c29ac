/*
 * Data simulator runs with client-side caching, using our SDK's near cache and the node-redis cache. Only their sockets
 * and promises are replaced. Once the mesh is idle, no cache may hold a value that differs from the primary's. There
 * are many keys and the writers stop when the faults end, so that no later write masks a missed invalidation.
 *
 * In half of the runs, the clients also read through a script. It declares a second key, which it does not read and so must not track.
 */
import { BasicClientSideCache } from 'redis'
import { NearCache } from '../../../src/client/near-cache.ts'
import { SERVING } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import type { Wire } from '../../../src/transport/wires.ts'
import { encodeRequest, type Reply, ReplyParser } from '../../support/reply.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { type FaultKind, MEMBERSHIP_FAULTS, type Pacing } from '../faults/random-faults.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import { CLIENTS_PORT } from '../harness/data-node.ts'
import { type RunOptions, type RunReport, runData } from './data.ts'
import { grantEagerly } from './leases.ts'
import type { Request, Workload } from './workload.ts'

const SETUP_SALT = -14
const CHAOS_MS = 6000
const BRIEF: Pacing = { gapMsMax: 1500, durationMsMin: 20, durationMsMax: 6000, pauseMsMax: 5000 }
const KINDS: readonly FaultKind[] = [...MEMBERSHIP_FAULTS, 'busy', 'frames', 'switch']
const KEYS = Array.from({ length: 24 }, (_, i) => `k${i}`)
/** Covers the timeout of a peer request for changed keys plus the client's reply timeout. */
const INVALIDATION_TIMEOUT_MS = 10_000
const TICK_INTERVAL_MS = 40
const PENDING_MAX = 8
const READ_SECOND_KEY = "return redis.call('GET', KEYS[2])"
const UNREAD_SUFFIX = ':unread'

/** It has the same slot as `key`, so that a script may declare both in sharded mode. */
const unreadKeyOf = (key: string): string => `{${key}}${UNREAD_SUFFIX}`

interface Cache {
  /** The options for CLIENT TRACKING ON, and the commands to send before each read. */
  readonly options: readonly string[]
  readonly beforeRead: readonly Request[]
  /** Returns undefined on a cache miss. */
  get(key: string): string | null | undefined
  /** Registers a pending read and returns the callback that stores its result. */
  expect(key: string): (value: string | null) => void
  invalidate(key: string | null): void
}

function nearCache(options: readonly string[]): Cache {
  const cache = new NearCache({ maxKeys: 1000, maxBytes: 2 ** 20, maxAgeMs: 1, maxSilenceMs: 1 })
  // Time stands still, so that only invalidations remove entries.
  const now = { monotonicMs: 0, wallMs: 0 }
  return {
    options,
    beforeRead: options.includes('OPTIN') ? [['CLIENT', 'CACHING', 'YES']] : [],
    get(key) {
      const value = cache.get(key, now)?.value
      return value && String(value)
    },
    expect(key) {
      const entry = cache.expect(key, now)
      return (value) =>
        cache.fill(key, entry, { value: value === null ? null : Buffer.from(value), ttlMs: -1 })
    },
    invalidate: (key) => cache.invalidate(key === null ? null : [key]),
  }
}

/** Mirrors the steps of `handleCache` in node-redis. */
function nodeRedisCache(): Cache {
  const cache = new BasicClientSideCache()
  return {
    options: cache.trackingOn().slice(3),
    beforeRead: [],
    get: (key) => (cache.get(key) as { value?: string | null } | undefined)?.value,
    expect(key) {
      const entry = cache.createPromiseEntry(undefined as never, undefined as never)
      cache.set(key, entry, [key])
      return (value) =>
        entry.validate() && cache.set(key, cache.createValueEntry(undefined as never, value), [key])
    },
    invalidate: (key) => cache.invalidate(key),
  }
}

export function runTracking(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const kinds = KINDS.filter(() => rng.chance(0.5))
  const defaults = { chaosMs: CHAOS_MS, edgeCount: Number(rng.chance(0.25)) }
  const faults = { pace: BRIEF, kinds: kinds.length === 0 ? KINDS : kinds }
  const workload = new CachedKeys(rng.chance(0.2), rng.chance(0.5), rng.chance(0.5))
  return runData({ ...defaults, ...faults, ...options }, workload)
}

class CachedKeys implements Workload {
  readonly directives: Workload['directives']
  readonly clients = [0, 1].map(() => ({
    readLevel: 'one' as const,
    next: (random: () => number) => this.#next(random),
  }))
  readonly firstRequests = []
  readonly lastRequests = []
  readonly #hasScripts: boolean
  #cachingClients: CachingClient[] = []
  #mesh!: DataMesh
  #isWriting = true
  #values = 0

  constructor(isTableSmall: boolean, hasReplyCaches: boolean, hasScripts: boolean) {
    this.#hasScripts = hasScripts
    this.directives = {
      'replica-leases': 'yes',
      ...(hasReplyCaches && { 'max-staleness': '60000' }),
      ...(isTableSmall && { 'tracking-table-max-keys': '20' }),
    }
  }

  watch(mesh: DataMesh, edgeAddresses: readonly string[]): void {
    this.#mesh = mesh
    mesh.onStart = grantEagerly
    mesh.up.forEach(grantEagerly)
    const caches = [
      nodeRedisCache(),
      nodeRedisCache(),
      ...['OPTIN', 'OPTIN', 'BCAST', 'NOLOOP'].map((option) => nearCache([option])),
    ]
    const addresses = (): string[] => [...mesh.addresses, ...edgeAddresses]
    const nextValue = (): string | undefined => (this.#isWriting ? `v${++this.#values}` : undefined)
    this.#cachingClients = caches.map(
      (cache, number) =>
        new CachingClient(mesh, `cache${number}`, cache, addresses, nextValue, this.#hasScripts),
    )
  }

  onFaultsHealed(): void {
    this.#isWriting = false
  }

  check(): ReturnType<Workload['check']> {
    this.#mesh.world.runUntil(() => this.#findStale().length === 0, INVALIDATION_TIMEOUT_MS, 250)
    const cachedCount = this.#cachingClients.flatMap(({ cache }) =>
      KEYS.filter((key) => cache.get(key) !== undefined),
    ).length
    const violations = cachedCount === 0 ? ['nothing is cached'] : this.#findStale()
    for (const { name, wronglyTrackedKey } of this.#cachingClients)
      if (wronglyTrackedKey !== undefined)
        violations.push(`${name} tracked ${wronglyTrackedKey}, which it never read`)
    return { violations, undecided: [] }
  }

  #findStale(): string[] {
    return KEYS.flatMap((key) => {
      const name = Buffer.from(key)
      const primary = this.#mesh.up.find(
        ({ mesh }) => mesh.roles.roles[slotOf(name, 0, name.length)] === SERVING,
      )
      if (primary === undefined) return `${key} has no primary`
      const { space } = primary.node
      const ref = space.peek(space.databaseMap[0]!, name, 0, name.length)
      const start = ref && space.entries.valueStart(ref)
      const value =
        ref === 0
          ? null
          : space.entries.valueBuffer(ref).toString('latin1', start, start + space.entries.valueLength(ref))
      const stale = this.#cachingClients.filter(({ cache }) => ![undefined, value].includes(cache.get(key)))
      return stale.map(
        ({ cache, name }) => `${name} keeps ${key} = ${cache.get(key)}, but the primary has ${value}`,
      )
    })
  }

  #next(random: () => number): Request {
    const [key, kind] = [KEYS[Math.floor(random() * KEYS.length)]!, random()]
    if (!this.#isWriting) return ['GET', key]
    if (this.#hasScripts && kind > 0.9) return ['SET', unreadKeyOf(key), `v${++this.#values}`]
    const write = ['SET', key, `v${++this.#values}`]
    return kind < 0.1
      ? ['DEL', key]
      : kind < 0.25
        ? [...write, 'PX', String(20 + Math.floor(random() * 2000))]
        : write
  }
}

/** Reads keys on a cache miss and occasionally writes. Like all client libraries, it clears its cache on disconnect. */
class CachingClient {
  readonly name: string
  readonly cache: Cache
  wronglyTrackedKey: string | undefined
  readonly #hasScripts: boolean
  readonly #mesh: DataMesh
  readonly #addresses: () => readonly string[]
  readonly #nextValue: () => string | undefined
  #wire: Wire | undefined
  #replyCallbacks: ((reply: Reply) => void)[] = []
  #lastSeenMs = 0

  constructor(
    mesh: DataMesh,
    name: string,
    cache: Cache,
    addresses: () => readonly string[],
    nextValue: () => string | undefined,
    hasScripts: boolean,
  ) {
    this.name = name
    this.cache = cache
    this.#mesh = mesh
    this.#addresses = addresses
    this.#nextValue = nextValue
    this.#hasScripts = hasScripts
    this.#tick()
  }

  #tick(): void {
    const { world } = this.#mesh
    const { rng } = world.processAt(this.name)
    world.at(world.nowMs + rng.between(1, 2 * TICK_INTERVAL_MS), () => this.#tick())
    if (this.#wire === undefined) return this.#connect()
    if (this.#replyCallbacks.length === 0) this.#lastSeenMs = world.nowMs
    if (world.nowMs - this.#lastSeenMs > INVALIDATION_TIMEOUT_MS / 2) return this.#disconnect()
    if (this.#replyCallbacks.length >= PENDING_MAX) return
    const key = KEYS[rng.below(KEYS.length)]!
    const value = rng.chance(0.02) ? this.#nextValue() : undefined
    if (value !== undefined) {
      this.cache.invalidate(key)
      // With NOLOOP the client gets no invalidation for its own write, and a write with an unknown outcome may still
      // run.
      this.#send(['SET', key, value], ({ type }) => type === 'error' && this.#disconnect())
    }
    // The PING detects a node that has lost power.
    if (this.cache.get(key) !== undefined) return void (rng.chance(0.1) && this.#send(['PING']))
    const fill = this.cache.expect(key)
    for (const args of this.cache.beforeRead) this.#send(args)
    const usesScript = this.#hasScripts && rng.chance(0.5)
    this.#send(
      usesScript ? ['EVAL_RO', READ_SECOND_KEY, '2', unreadKeyOf(key), key] : ['GET', key],
      ({ type, value }) => type !== 'error' && fill(type === 'bulk' ? String(value) : null),
    )
  }

  #connect(): void {
    const { wires, world } = this.#mesh
    const [proc, addresses, parser] = [world.processAt(this.name), this.#addresses(), new ReplyParser()]
    const wire = wires.wiresOf(proc, CLIENTS_PORT, true).dial(addresses[proc.rng.below(addresses.length)]!, {
      onOpen: () => this.#wire === wire && this.#sendHandshake(),
      onDrain() {},
      onClosed: () => this.#wire === wire && this.#disconnect(),
      onBytes: (chunk) => {
        parser.feed(Buffer.from(chunk))
        for (let reply = parser.next(); reply !== undefined && this.#wire === wire; reply = parser.next())
          this.#onReply(reply)
      },
    })
    this.#wire = wire
    this.#lastSeenMs = world.nowMs
    // Fill the pending queue, so that nothing is sent before the connection is open.
    this.#replyCallbacks = Array.from({ length: PENDING_MAX }, () => () => {})
  }

  #sendHandshake(): void {
    this.#replyCallbacks = []
    this.#send(['HELLO', '3'])
    this.#send(
      ['CLIENT', 'TRACKING', 'ON', ...this.cache.options],
      ({ type }) => type === 'error' && this.#disconnect(),
    )
  }

  #onReply(reply: Reply): void {
    this.#lastSeenMs = this.#mesh.world.nowMs
    if (reply.type !== 'push') return this.#replyCallbacks.shift()!(reply)
    const names = (reply.value[1] as Reply).value
    if (typeof names === 'string') this.cache.invalidate(null)
    else for (const { value } of names) this.#onInvalidation(String(value))
  }

  #onInvalidation(key: string): void {
    if (key.endsWith(UNREAD_SUFFIX) && !this.cache.options.includes('BCAST')) this.wronglyTrackedKey = key
    this.cache.invalidate(key)
  }

  #send(args: Request, onReply: (reply: Reply) => unknown = () => {}): void {
    this.#replyCallbacks.push(onReply)
    this.#wire!.write(encodeRequest(args))
  }

  #disconnect(): void {
    this.#wire!.close()
    this.#wire = undefined
    this.#replyCallbacks = []
    this.cache.invalidate(null)
  }
}
