/*
 * Checks that a cluster makes progress once the faults of the fuzzer (fuzzer.ts) have stopped, in three phases:
 *
 *   1. Only some nodes are healed. Every shard that has a majority among them must commit, under load, unless only an
 *      absent voter has its data.
 *   2. All nodes are healed. Every voter must become whole, under a load that slowly falls.
 *   3. The load ends. The cluster must reach the plan, fall silent, and free its logs.
 */

import assert from 'node:assert/strict'
import { compareStamps, type Descriptor } from '../../../src/raft/descriptor.ts'
import { comparePositions } from '../../../src/raft/log/position.ts'
import type { NodeId } from '../../../src/raft/member.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import type { Shard } from '../../../src/raft/shard.ts'
import type { ShardState } from '../../../src/raft/shard-state.ts'
import { TIMINGS } from '../../../src/runtime/scheduling/timings.ts'
import type { Prng } from '../../support/prng.ts'
import { ALL_SLOT_NUMBERS, type Write } from './invariants.ts'
import type { SyncProgress } from './sync-progress.ts'
import type { ToyCluster } from './toy-cluster.ts'

const PROGRESS_MS_MAX = 60_000
/** For a transfer that keeps advancing, which can take minutes through the smallest window at the longest latency. */
const TRANSFER_MS_MAX = 10 * PROGRESS_MS_MAX
/**
 * A sync that no commit needs may take only half of the writers' time. The links of some seeds carry a small fraction of the load, so
 * such a sync ends only once the load has fallen.
 */
const LOAD_HALVES_MS = 10_000
const BACKLOG_ENTRIES_MIN = 20

export interface CheckedRun {
  readonly cluster: ToyCluster
  readonly prng: Prng
  /** The nodes that have not departed for good, whether they are running or not. */
  readonly liveIds: readonly NodeId[]
  readonly hasGarbledLinks: boolean
  readonly messageCount: number
  readonly syncProgress: SyncProgress
  readonly trace: ((line: string) => void) | undefined
  start(id: NodeId): void
  /** Sends the reads and writes of one tick. */
  load(): void
}

export class ProgressChecks {
  readonly #run: CheckedRun

  constructor(run: CheckedRun) {
    this.#run = run
  }

  checkAll(): void {
    const { cluster, prng } = this.#run
    this.#checkProgressOf([...cluster.nodes.keys()].filter(() => prng.chance(0.7)))
    this.#checkRecovery()
    this.#checkSilence()
  }

  /** New links among these nodes end the effects of stalled and garbled ones. */
  #reconnect(ids: readonly NodeId[]): void {
    const { cluster } = this.#run
    for (const id of ids) {
      cluster.resume(id)
      // I7 is only about nodes whose data fits.
      cluster.node(id).store.isFull = false
      if (this.#run.hasGarbledLinks) cluster.cut(id, ids.join(''))
    }
    cluster.heal(ids.join(''))
  }

  /** I7: a connected majority commits although the other nodes stay away. */
  #checkProgressOf(ids: readonly NodeId[]): void {
    const { cluster } = this.#run
    this.#run.trace?.(`${cluster.nowMs} HEAL ONLY ${ids}`)
    for (const id of cluster.nodeIds) if (!ids.includes(id)) cluster.cut(id)
    // The transport would report these links as closed by now.
    for (const channel of cluster.network.channels) channel.isHeld = null
    this.#reconnect(ids)
    // The others may be reachable through single links, which must not keep the majority from committing.
    const running = [...cluster.nodes.keys()]
    for (const id of running.filter((other) => !ids.includes(other) && this.#run.prng.chance(0.5)))
      this.#reconnect([id, this.#run.prng.pick(running)])
    const probes = new Map<number, Write | null>()
    const isServedOrExcused = (slot: number): boolean => {
      if (probes.get(slot)?.outcome === 'committed') return true
      const shards = ids.map((id) => cluster.node(id).shardOf(slot)).filter((shard) => shard !== undefined)
      const newest = shards
        .map(({ descriptor }) => descriptor)
        .sort((a, b) => a.epoch - b.epoch || compareStamps(a.configuration, b.configuration))
        .at(-1)
      if (newest === undefined || newest.configuration.awaitsSecondCopy) return true
      const states = shards.map(({ state }) => state)
      const members = states.map(({ host }) => host.self)
      if (!hasQuorum(newest.configuration, (voter) => members.includes(voter))) return true
      return lacksData(newest, states)
    }
    const probe = (): void => {
      for (const slot of ALL_SLOT_NUMBERS) {
        const last = probes.get(slot)
        if (last?.outcome === 'committed' || (last?.outcome === 'pending' && last.shard.primary?.isClaiming))
          continue
        for (const id of running.filter((other) => !cluster.node(other).isFrozen))
          probes.set(
            slot,
            cluster.tryWrite(id, [['add', `0:${slot}:k0`, 1]], slot) ?? probes.get(slot) ?? null,
          )
      }
      this.#run.load()
    }
    this.#runWhileSyncsAdvance(`${ids} commit`, () => ALL_SLOT_NUMBERS.every(isServedOrExcused), probe)
  }

  #runWhileSyncsAdvance(what: string, isDone: () => boolean, beforeTick: () => void): void {
    const { cluster, syncProgress } = this.#run
    syncProgress.reset(cluster.nowMs)
    cluster.runUntil(what, isDone, TRANSFER_MS_MAX, () => {
      if (cluster.nowMs >= syncProgress.advancedMs + PROGRESS_MS_MAX)
        assert.fail(`I7: no sync advances, while waiting until ${what}\n${cluster.describe()}`)
      beforeTick()
    })
  }

  #checkRecovery(): void {
    const { cluster } = this.#run
    this.#run.trace?.(`${cluster.nowMs} HEAL ALL`)
    for (const id of this.#run.liveIds) if (!cluster.nodes.has(id)) this.#run.start(id)
    this.#reconnect(this.#run.liveIds)
    const isRestored = (slot: number): boolean =>
      [...cluster.nodes.values()].some((node) => {
        const { primary, state } = node.shardOf(slot) ?? {}
        return (
          primary?.readObstacle === null &&
          state!.configuration.voters.every((voter) => primary.isReplicating(voter))
        )
      })
    const unrestored = new Set(ALL_SLOT_NUMBERS)
    const startMs = cluster.nowMs
    const step = (): void => {
      for (const slot of unrestored) if (isRestored(slot)) unrestored.delete(slot)
      if (this.#run.prng.chance(2 ** -Math.floor((cluster.nowMs - startMs) / LOAD_HALVES_MS)))
        this.#run.load()
    }
    this.#runWhileSyncsAdvance('all voters are whole', () => unrestored.size === 0, step)
    this.#drainBacklog()
    cluster.converge(PROGRESS_MS_MAX)
  }

  #drainBacklog(): void {
    const { cluster } = this.#run
    const shards = (): Shard[] => [...cluster.nodes.values()].flatMap(({ table }) => [...table.shards])
    const isBacklogged = ({ primary, state }: Shard): boolean =>
      primary !== null && state.log.lastIndex - primary.replicatedIndex > BACKLOG_ENTRIES_MIN
    cluster.runUntil('the backlog is replicated', () => !shards().some(isBacklogged), TRANSFER_MS_MAX)
  }

  #checkSilence(): void {
    const { cluster } = this.#run
    // A vote that was still in flight may depose the primary once more.
    cluster.runFor(1000)
    cluster.converge(PROGRESS_MS_MAX)
    cluster.runFor(1000)
    const messageCount = this.#run.messageCount
    // Nothing is due during this time, so few ticks are enough.
    for (let step = 0; step < 30; step++) {
      cluster.nowMs += TIMINGS.retentionMs / 10
      cluster.tick()
    }
    assert.equal(this.#run.messageCount, messageCount, `an idle cluster is not silent\n${cluster.describe()}`)
    for (const { table } of cluster.nodes.values())
      for (const { state } of table.shards)
        assert.equal(state.log.bytes + state.log.hints.bytes, 0, 'a log was not freed')
  }
}

/** Whether these members need an absent one, because none of their whole copies could get the entries to be elected. */
function lacksData({ configuration, id }: Descriptor, states: readonly ShardState[]): boolean {
  const voters = states.filter(({ host }) => configuration.voters.includes(host.self))
  if (voters.some(({ descriptor }) => descriptor.id !== id)) return false
  const mayWin = ({ isWhole, log: { last } }: ShardState): boolean => {
    const supporters = voters.filter(
      ({ log }) =>
        comparePositions(log.last, last) <= 0 || (last.index >= log.baseIndex && log.contains(last)),
    )
    return isWhole && hasQuorum(configuration, (voter) => supporters.some(({ host }) => host.self === voter))
  }
  return !voters.some(mayWin)
}
