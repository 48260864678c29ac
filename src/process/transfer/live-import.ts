/**
 * Implements `hypercache import redis://...`: copies a running Redis, Valkey or Redis Cluster and keeps the mesh in
 * sync with it until the cutover (the "switch" in the CLI).
 *
 *   copy      each primary sends its snapshot, then its writes (redis-replica.ts)
 *   compare   check all keys while the source is live; a key that differs twice is marked dirty
 *   cutover   pause writes on the source, catch up, copy the dirty keys, compare key counts
 *
 * Writers therefore only wait for the dirty keys to be copied. A source that refuses replicas is read with SCAN
 * instead. Changes cannot be tracked then, because keyspace notifications are lossy, so the cutover pauses its writers
 * until all keys have been compared. The `scans` option selects this mode, and `skips` allows skipping keys that the
 * mesh cannot store.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Reply, ReplyError } from '../../../resp/index.ts'
import { formatDuration, pluralize } from '../../runtime/log/operator-log.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { type DumpedKey, formatKeyName } from '../../store/rdb/rdb-file.ts'
import {
  ABSENT,
  dumpKeys,
  expiryToleranceMs,
  PAGE_KEYS,
  type Page,
  pagesOf,
  sizesOfMesh,
  sizesOfRedis,
  sum,
} from './key-pages.ts'
import type { ProgressDisplay } from './progress-display.ts'
import { RedisReplica } from './redis-replica.ts'
import { type Address, forEachConcurrently, Server, TransferError } from './server.ts'
import type { Target } from './target.ts'

export interface LiveOptions {
  readonly source: Address
  readonly skips: boolean
  readonly scans: boolean
  /** Resolves when the user requests the cutover. If undefined, it starts as soon as the mesh is in sync. */
  readonly waitForCutover: (() => Promise<void>) | undefined
}

interface Primary {
  readonly server: Server
  readonly replica: RedisReplica | undefined
}

const POLL_INTERVAL_MS = 1000
/** Renewed throughout the cutover. If the importer crashes, the source resumes after this time. */
const CUTOVER_PAUSE_MS = 10_000
/** The source stays paused, because any write it accepted after the cutover would be lost. */
const FINAL_PAUSE_MS = 7 * 24 * 3600 * 1000
const STILL_WRITTEN =
  'the source cannot be paused, and clients still write to it: stop them before the cutover'

export class LiveImport {
  readonly #target: Target
  readonly #options: LiveOptions
  readonly #progress: ProgressDisplay
  #primaries: Primary[] = []
  /** The slot layout, if the source is a Redis Cluster. */
  #layout: string | undefined
  #lagBytes = 0
  #isPaused = false
  #isClosed = false

  constructor(target: Target, options: LiveOptions, progress: ProgressDisplay) {
    this.#target = target
    this.#options = options
    this.#progress = progress
  }

  async run(): Promise<string> {
    await this.#findPrimaries()
    const following = this.#replicas().map((replica) => replica.run())
    return (await Promise.race([this.#copyAndCutOver(), this.#watch(), ...following])) as string
  }

  /** Also unpauses the source if the cutover failed. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const replica of this.#replicas()) replica.stop()
    if (this.#isPaused) await this.#broadcast('CLIENT', 'UNPAUSE').catch(() => {})
    for (const { server } of this.#primaries) server.close()
  }

  #replicas(): RedisReplica[] {
    return this.#primaries.flatMap(({ replica }) => replica ?? [])
  }

  async #findPrimaries(): Promise<void> {
    const { scans, source } = this.#options
    const seed = Server.at(source)
    let addresses = [source]
    try {
      const replication = await seed.info('replication')
      const isCluster = (await seed.info('cluster')).get('cluster_enabled') === '1'
      if (isCluster && !(await seed.info('server')).has('hypercache_version')) {
        const slots = (await seed.call('CLUSTER', 'SLOTS')) as [number, number, [Buffer, number]][]
        const found = slots.map(([, , [host, port]]) => ({
          ...source,
          host: String(host ?? '') || source.host,
          port,
        }))
        addresses = [
          ...new Map(found.map((address) => [`${address.host} ${address.port}`, address])).values(),
        ]
        this.#layout = layoutOf(await seed.call('CLUSTER', 'NODES'))
      } else if (replication.get('role') === 'slave') {
        const primary = `${replication.get('master_host')}:${replication.get('master_port')}`
        throw new TransferError(
          `${seed.name} is a replica, where the cutover cannot pause writers: specify its primary, ${primary}`,
        )
      }
    } finally {
      seed.close()
    }
    this.#primaries = addresses.map((address) => {
      const server = Server.at(address)
      const replica = new RedisReplica(
        server,
        address,
        this.#target,
        addresses.length > 1,
        this.#progress.log,
      )
      return { server, replica: scans ? undefined : replica }
    })
  }

  async #watch(): Promise<void> {
    while (!this.#isClosed) {
      await sleep(POLL_INTERVAL_MS, undefined, { ref: false })
      if (this.#isPaused) await this.#broadcast('CLIENT', 'PAUSE', CUTOVER_PAUSE_MS, 'WRITE')
      await this.#assertLayout()
      this.#lagBytes = sum(await Promise.all(this.#replicas().map((replica) => replica.lag())))
    }
  }

  /**
   * Fails on resharding: a migrated key is deleted in one replication stream and added in another, with no ordering
   * between them.
   */
  async #assertLayout(): Promise<void> {
    if (this.#layout === undefined) return
    for (const { server } of this.#primaries) {
      const layout = layoutOf(await server.call('CLUSTER', 'NODES'))
      if (layout !== this.#layout || layout.includes('['))
        throw new TransferError('slots of the cluster are moving: import when the resharding has finished')
    }
  }

  async #copyAndCutOver(): Promise<string> {
    const [progress, target, { scans, skips, waitForCutover }] = [this.#progress, this.#target, this.#options]
    const total = sum((await this.#sizes()).values())
    const copy = (): Promise<unknown> =>
      scans ? this.#eachPage((_, keys) => target.write(keys)) : this.#catchUp()
    await progress.step('Copied', total, () => target.keyCount, copy)
    target.skipped.assertAllowed(skips)
    await this.#compareAll()
    if (waitForCutover !== undefined) {
      progress.log(
        `The mesh ${scans ? 'has a copy of' : 'follows'} the source. Press Enter, or send SIGUSR2, to cut over.`,
      )
      if (!scans) progress.show(() => this.#statusLine())
      await waitForCutover()
      progress.stop()
    }
    await this.#catchUp()
    return this.#cutover()
  }

  #statusLine(): string {
    const writeCount = sum(this.#replicas().map((replica) => replica.writeCount))
    const dirtyCount = sum(this.#replicas().map(({ dirty }) => dirty.size))
    const behind = pluralize(this.#lagBytes, 'byte')
    return `Followed ${pluralize(writeCount, 'write')}, ${behind} behind, ${pluralize(dirtyCount, 'key')} to copy at the cutover.`
  }

  async #cutover(): Promise<string> {
    const { scans, skips } = this.#options
    const writeCount = (): number => sum(this.#replicas().map((replica) => replica.writeCount))
    const startMs = performance.now()
    this.#isPaused = true
    const isPaused = await this.#broadcast('CLIENT', 'PAUSE', CUTOVER_PAUSE_MS, 'WRITE')
    await this.#catchUp()
    const writesBefore = writeCount()
    if (scans || !(await this.#copyDirty())) {
      const changeCount = (await this.#compareAll()) + (await this.#removeExtra())
      if (
        scans &&
        !isPaused &&
        changeCount > 0 &&
        (await this.#compareAll()) + (await this.#removeExtra()) > 0
      )
        throw new TransferError(STILL_WRITTEN)
      await this.#copyDirty()
    }
    if (scans) await this.#copyLibraries()
    await this.#assertLayout()
    this.#target.skipped.assertAllowed(skips)
    await this.#broadcast('CLIENT', 'PAUSE', CUTOVER_PAUSE_MS, 'WRITE')
    await this.#catchUp()
    if (writeCount() !== writesBefore) throw new TransferError(STILL_WRITTEN)
    this.#isPaused = false
    await this.#broadcast('CLIENT', 'PAUSE', FINAL_PAUSE_MS, 'WRITE')
    const source = isPaused
      ? 'The source accepts no writes for seven days, or until CLIENT UNPAUSE.'
      : 'The source cannot be paused: what is written to it from now on does not reach the mesh.'
    return `The mesh has the keys of the source: move the clients now. The cutover took ${formatDuration(performance.now() - startMs)}.\n${source}`
  }

  /** Sends the request to all source primaries. Returns true if they all accepted it. */
  async #broadcast(...request: (string | number)[]): Promise<boolean> {
    const replies = await Promise.all(this.#primaries.map(({ server }) => server.sendOnce([request])))
    return !replies.flat().some((reply) => reply instanceof ReplyError)
  }

  #catchUp(): Promise<unknown> {
    return Promise.all(this.#replicas().map((replica) => replica.catchUp()))
  }

  /** Returns the source's key count per database. */
  async #sizes(): Promise<Map<number, number>> {
    const sizes = new Map<number, number>()
    for (const { server } of this.#primaries)
      for (const [database, count] of await sizesOfRedis(server))
        sizes.set(database, (sizes.get(database) ?? 0) + count)
    return sizes
  }

  async #eachPage(run: (primary: Primary, keys: DumpedKey[]) => Promise<unknown>): Promise<void> {
    for (const primary of this.#primaries) {
      const pages = pagesOf(primary.server, (await sizesOfRedis(primary.server)).keys(), false)
      await forEachConcurrently(pages, async (page) => run(primary, await dumpKeys(primary.server, page)))
    }
  }

  /** Returns the number of differing keys. They are marked dirty when replicating, and copied immediately when scanning. */
  async #compareAll(): Promise<number> {
    const target = this.#target
    let [count, differingCount] = [0, 0]
    const compare = async ({ replica, server }: Primary, keys: DumpedKey[]): Promise<void> => {
      let differing = await target.differing(keys, expiryToleranceMs(server))
      if (replica === undefined) await target.write(differing)
      else if (differing.length > 0) {
        // Check again, since most differences are just in-flight writes.
        const rechecked = await dumpKeys(server, {
          database: keys[0]!.database,
          names: differing.map(({ name }) => name),
        })
        await replica.catchUp()
        differing = await target.differing(rechecked, expiryToleranceMs(server))
        for (const { name } of differing) replica.markDirty(name)
      }
      count += keys.length
      differingCount += differing.length
    }
    const total = sum((await this.#sizes()).values())
    await this.#progress.step(
      'Compared',
      total,
      () => count,
      () => this.#eachPage(compare),
    )
    return differingCount
  }

  /** Removes the keys that only the mesh has. Returns the number of those that had not expired. */
  async #removeExtra(): Promise<number> {
    const { mesh } = this.#target
    let count = 0
    await forEachConcurrently(
      pagesOf(mesh, (await sizesOfMesh(mesh)).keys(), true),
      async ({ database, names }) => {
        // In a cluster, every primary except the key's owner replies MOVED.
        for (const { server } of this.#primaries) {
          const replies = await server.send([['SELECT', database], ...names.map((name) => ['EXISTS', name])])
          names = names.filter((_, at) => replies[at + 1] !== 1)
          const refusal = replies.find((reply) => reply instanceof ReplyError && reply.code !== 'MOVED')
          server.expect(refusal ?? null, 'EXISTS')
        }
        const removals = names.map((name) => ({ database, name, expiryMs: 0, payload: ABSENT }))
        const liveCount = (await this.#target.differing(removals)).length
        count += liveCount
        await this.#target.write(removals)
      },
    )
    return count
  }

  /**
   * Copies the dirty keys in every database, because MOVE and SWAPDB can carry a wrong value between databases. Returns
   * true if the key counts match afterward.
   */
  async #copyDirty(): Promise<boolean> {
    const target = this.#target
    const sizes = await this.#sizes()
    const databases = new Set([...sizes.keys(), ...(await sizesOfMesh(target.mesh)).keys()])
    // The source still counts an expired key that it no longer dumps.
    let uncertainCount = target.skipped.names.size
    for (const { replica, server } of this.#primaries) {
      await forEachConcurrently(dirtyPages(replica?.dirty ?? [], databases), async (page) => {
        const keys = await dumpKeys(server, page)
        const differing = await target.differing(keys, expiryToleranceMs(server))
        await target.write(differing)
        const [wrong] = await target.differing(differing, expiryToleranceMs(server))
        if (wrong !== undefined)
          throw new TransferError(`the key ${formatKeyName(wrong.name)} still differs after a new copy`)
        uncertainCount += keys.filter(({ payload }) => payload === ABSENT).length
      })
    }
    const meshSizes = await sizesOfMesh(target.mesh)
    return databases.values().every((database) => {
      const missingCount = (sizes.get(database) ?? 0) - (meshSizes.get(database) ?? 0)
      return missingCount >= 0 && missingCount <= uncertainCount
    })
  }

  /** Copies the function libraries. Servers before Redis 7 have none. */
  async #copyLibraries(): Promise<void> {
    const [payload] = await this.#primaries[0]!.server.send([['FUNCTION', 'DUMP']])
    if (Buffer.isBuffer(payload)) await this.#target.mesh.call('FUNCTION', 'RESTORE', payload, 'REPLACE')
  }
}

function* dirtyPages(dirty: Iterable<string>, databases: Iterable<number>): Iterable<Page> {
  const names = [...dirty].map((name) => Buffer.from(name, 'latin1'))
  for (const database of databases)
    for (let at = 0; at < names.length && database < DATABASE_COUNT; at += PAGE_KEYS)
      yield { database, names: names.slice(at, at + PAGE_KEYS) }
}

/** Describes how slots are grouped and which are migrating, regardless of which nodes serve them. */
function layoutOf(nodes: Reply): string {
  const slots = String(nodes)
    .split('\n')
    .map((line) => line.split(' ').slice(8).join(' '))
  return slots.filter(Boolean).sort().join()
}
