/*
 * Test harness for a mesh whose nodes run the production `MeshRouting` and `MeshReplication`, without gossip or real links. The
 * test controls which nodes are alive, the placement, and which frames arrive. Frames share one FIFO queue, and time advances
 * only when that queue is empty.
 *
 * By default there is one shard for each node. Shard N has the Nth range of slots, and node N is its primary.
 */

import assert from 'node:assert/strict'
import { Placement } from '../../../../src/mesh/placement/placement.ts'
import { uniformPlacement } from '../../../../src/mesh/placement/single-primary.ts'
import { LEASE_MS } from '../../../../src/runtime/scheduling/timings.ts'
import { SLOT_COUNT, slotOf } from '../../../../src/store/index/hash-slot.ts'
import { type VerbSpec, verbs } from '../../../../src/transport/verbs.ts'
import type { MessageNetwork, MessagePool } from '../../../support/message-pool.ts'
import { HarnessNode } from './harness-node.ts'

const SETTLE_TIMEOUT_MS = 30_000
const STEPS_MAX = 200_000
const TICK_MS = 100

export class MeshHarness implements MessageNetwork {
  readonly isSinglePrimary: boolean
  readonly copies: number
  readonly ids: readonly string[]
  nowMs = 1_750_000_000_000
  /** The number of frames with pub/sub messages that nodes have sent. */
  messageFrames = 0
  readonly nodes: HarnessNode[]
  readonly alive: Set<string>
  /** Where the shards should be. */
  placement: Placement
  /** A primary that is elected while this is set gets no acks, so its slots stay PENDING until `releaseAcks`. */
  holdsAcks = false
  #nextTickMs = 0
  readonly #queue: (() => void)[] = []
  readonly #timers: { readonly atMs: number; readonly run: () => void }[] = []

  constructor(count: number, copies = count, { isSinglePrimary = false } = {}) {
    const ids = Array.from({ length: count }, (_, i) => `node-${i}`)
    this.isSinglePrimary = isSinglePrimary
    this.copies = copies
    this.ids = ids
    this.alive = new Set(ids)
    this.placement = isSinglePrimary
      ? uniformPlacement(ids.slice(0, copies))
      : this.#placementOf([...ids.keys()])
    this.nodes = ids.map((id, i) => new HarnessNode(this, id, i + 1))
    for (const node of this.nodes) for (const id of ids) if (id !== node.id) node.onLinkUp(id)
    this.settle(() => true)
    this.nodes[0]!.found()
    this.#awaitPlacement()
  }

  /** Makes `primaries[N]` the primary of shard N, and waits until every node knows that. */
  place(primaries: readonly number[]): void {
    this.placement = this.#placementOf(primaries)
    for (const node of this.#running) node.replication.onMembers()
    this.#awaitPlacement()
  }

  /** Ends the node's process. Its peers notice that at once. */
  kill(number: number): void {
    this.isolate(number)
    for (const node of this.#running) node.blockingRequests.undelivered.onRefused(this.ids[number]!)
  }

  /** Freezes the node, and closes its links. */
  isolate(number: number): void {
    const id = this.ids[number]!
    this.alive.delete(id)
    for (const node of this.#running) node.onLinkDown(id)
    for (const node of this.#running) node.flush()
  }

  /** Resumes a node that was isolated, with new links. */
  rejoin(number: number): void {
    const others = this.#running
    const node = this.nodes[number]!
    this.alive.add(node.id)
    for (const other of others) node.onLinkDown(other.id)
    for (const other of others) this.#link(node, other)
  }

  /** Closes the link between two nodes and opens a new one. */
  relink(firstIndex: number, secondIndex: number): void {
    const [first, second] = [this.nodes[firstIndex]!, this.nodes[secondIndex]!]
    first.onLinkDown(second.id)
    second.onLinkDown(first.id)
    this.#link(first, second)
  }

  /** Lets the primaries that `holdsAcks` has held up serve. Parked requests then run. */
  releaseAcks(): void {
    this.holdsAcks = false
    for (const node of this.#running) node.releaseAcks()
    this.awaitPrimaries()
  }

  poolOf(id: string): MessagePool | undefined {
    return this.alive.has(id) ? this.node(id).pool : undefined
  }

  transmit(from: string, to: string, verb: VerbSpec | 'ping' | undefined, arrive: () => void): void {
    if (verb === verbs.publish) this.messageFrames++
    // `HarnessNode` filters the messages of the shards before they are encoded.
    const isExempt = verb === undefined || verb === verbs.shard
    if (isExempt || !this.node(from).dropsFramesTo.has(to)) this.deliver(arrive)
  }

  node(id: string): HarnessNode {
    return this.nodes.find((node) => node.id === id)!
  }

  deliver(run: () => void): void {
    this.#queue.push(run)
  }

  after(delayMs: number, run: () => void): void {
    if (delayMs === 0) return this.deliver(run)
    const atMs = this.nowMs + delayMs
    this.#timers.splice(this.#timers.findLastIndex((timer) => timer.atMs <= atMs) + 1, 0, { atMs, run })
  }

  /** Delivers all queued frames and advances time until `isDone` returns true or the timeout expires. */
  settle(isDone: () => boolean = () => false): void {
    const endMs = this.nowMs + SETTLE_TIMEOUT_MS
    for (const node of this.#running) node.flush()
    for (let steps = 0; ; steps++) {
      if (steps > STEPS_MAX) throw new Error('the nodes never become idle')
      for (const node of this.nodes) if (node.needsFlush && node.isAlive) node.flush()
      const next = this.#queue.shift()
      if (next !== undefined) next()
      else if (this.nodes.some((node) => node.isAlive && node.needsFlush)) continue
      else if (isDone() || this.nowMs >= endMs) return
      else this.#advanceTime()
    }
  }

  /** Lets this much time pass. */
  advance(ms: number): void {
    const untilMs = this.nowMs + ms
    this.after(ms, () => {})
    this.settle(() => this.nowMs >= untilMs)
  }

  /** Waits until all running nodes agree on a running primary for each shard, and that primary serves. */
  awaitPrimaries(): void {
    this.#await(() => this.#isServedBy((slot) => this.#running[0]!.roles.primaryId(slot)))
  }

  get #running(): HarnessNode[] {
    return this.nodes.filter((node) => node.isAlive)
  }

  #link(first: HarnessNode, second: HarnessNode): void {
    first.onLinkUp(second.id)
    second.onLinkUp(first.id)
  }

  #await(isDone: () => boolean): void {
    this.settle(isDone)
    assert.ok(isDone(), 'the shards did not settle')
  }

  #awaitPlacement(): void {
    const { placement } = this
    const isPlaced = ({ replication }: HarnessNode): boolean =>
      replication.isSettled &&
      replication.migratingCount + replication.droppingCount === 0 &&
      replication.host.shards.all.every(({ state }) => state.configuration.isCommitted)
    this.#await(
      () =>
        this.#running.every(isPlaced) &&
        this.#isServedBy((slot) => placement.members[placement.primaryOf(slot)]),
    )
    // Lets the new primaries obtain their read leases.
    this.advance(TICK_MS + LEASE_MS)
  }

  #isServedBy(primaryAt: (slot: number) => string | undefined): boolean {
    return this.placement.ranges().every(({ start }) => {
      const id = primaryAt(start)
      const isKnown = ({ roles }: HarnessNode): boolean =>
        roles.primaryId(start) === id && roles.isServed(start)
      return id !== undefined && this.alive.has(id) && this.#running.every(isKnown)
    })
  }

  /** The replicas of a shard are the nodes that follow its primary. */
  #placementOf(primaries: readonly number[]): Placement {
    const { copies, ids } = this
    const owners = new Uint16Array(SLOT_COUNT * copies)
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primary = primaries[shardOf(slot, ids.length)]!
      for (let rank = 0; rank < copies; rank++) owners[slot * copies + rank] = (primary + rank) % ids.length
    }
    return new Placement(ids, copies, owners)
  }

  #advanceTime(): void {
    const next = this.#timers[0]
    this.nowMs = Math.max(this.nowMs, Math.min(next?.atMs ?? this.#nextTickMs, this.#nextTickMs))
    if (next !== undefined && next.atMs <= this.nowMs) return this.#timers.shift()!.run()
    this.#nextTickMs = this.nowMs + TICK_MS
    for (const node of this.#running) node.tick()
  }
}

function shardOf(slot: number, count: number): number {
  return Math.floor((slot * count) / SLOT_COUNT)
}

export function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key), 0, key.length)
}

/** Returns the first of `name0`, `name1`, ... that hashes to a slot of the given shard. */
export function keyOf(number: number, name: string, count = 3): string {
  for (let i = 0; ; i++) if (shardOf(slotOfKey(`${name}${i}`), count) === number) return `${name}${i}`
}
