/*
 * Test harness for a mesh of production nodes on an in-memory network. The test controls which nodes are alive, the placement, and
 * which frames arrive. All events share one FIFO queue, and time advances only when that queue is empty.
 *
 * By default there is one shard for each node. Shard N has the Nth range of slots, and node N is its primary.
 */

import assert from 'node:assert/strict'
import { Placement } from '../../../../src/mesh/placement/placement.ts'
import { uniformPlacement } from '../../../../src/mesh/placement/single-primary.ts'
import { LEASE_MS, TICK_MS } from '../../../../src/runtime/scheduling/timings.ts'
import { SLOT_COUNT, slotOf } from '../../../../src/store/index/hash-slot.ts'
import { InProcessNetwork } from '../../../support/in-process-wires.ts'
import { HarnessNode } from './harness-node.ts'

const SETTLE_TIMEOUT_MS = 30_000
const STEPS_MAX = 200_000

export class MeshHarness {
  /** The directives of every node. */
  readonly flags: readonly string[]
  readonly network: InProcessNetwork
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
  /** The addresses that no connection attempt reaches. */
  readonly #cutOff = new Set<string>()
  readonly #queue: (() => void)[] = []
  readonly #timers: { readonly atMs: number; readonly run: () => void }[] = []

  constructor(count: number, copies = count, { isSinglePrimary = false } = {}) {
    const ids = Array.from({ length: count }, (_, i) => `node-${i}`)
    this.flags = [
      `--placement=${isSinglePrimary ? 'single-primary' : 'sharded'}`,
      `--replication-factor=${copies}`,
      `--bootstrap-expect=${count}`,
    ]
    this.network = new InProcessNetwork(this, { latencyMs: (_from, to) => (this.#cutOff.has(to) ? -1 : 0) })
    this.copies = copies
    this.ids = ids
    this.alive = new Set(ids)
    this.placement = isSinglePrimary
      ? uniformPlacement(ids.slice(0, copies))
      : this.#placementOf([...ids.keys()])
    this.nodes = ids.map((id, i) => new HarnessNode(this, id, i + 1))
    const seeds = this.nodes.map(({ address }) => address)
    for (const { mesh } of this.nodes) mesh.start(seeds)
    this.#awaitPlacement()
  }

  /** Makes `primaries[N]` the preferred primary of shard N. Any other primary hands over to it as soon as it can. */
  prefer(primaries: readonly number[]): void {
    this.placement = this.#placementOf(primaries)
    for (const { mesh } of this.#running) mesh.members.onAgreed()
  }

  /** Makes `primaries[N]` the primary of shard N, and waits until every node knows that. */
  place(primaries: readonly number[]): void {
    this.prefer(primaries)
    this.#awaitPlacement()
  }

  /** Ends the node's process. Its peers notice that at once. */
  kill(number: number): void {
    const { address, id } = this.nodes[number]!
    this.alive.delete(id)
    this.network.kill(address)
    for (const { pool } of this.#running) for (const link of pool.linksTo(id)) link.close('reset')
    for (const { mesh } of this.#running) mesh.loop.flush()
  }

  /** Freezes the node, and closes its links. Its peers cannot tell whether it still runs. */
  isolate(number: number): void {
    this.#cutOff.add(this.nodes[number]!.address)
    this.kill(number)
  }

  /** Resumes a node that was isolated, and waits for its new links. */
  rejoin(number: number): void {
    const node = this.nodes[number]!
    this.#cutOff.delete(node.address)
    this.alive.add(node.id)
    node.listen()
    node.thaw()
    node.pool.closeLinks()
    this.#await(() => this.#running.every((other) => other === node || areLinked(node, other)))
  }

  /** Closes the link between two nodes, and waits until they have opened a new one. */
  relink(firstIndex: number, secondIndex: number): void {
    const [first, second] = [this.nodes[firstIndex]!, this.nodes[secondIndex]!]
    for (const link of [...first.pool.linksTo(second.id), ...second.pool.linksTo(first.id)])
      link.close('closed')
    this.#await(() => areLinked(first, second))
  }

  /** Lets the primaries that `holdsAcks` has held up serve. Parked requests then run. */
  releaseAcks(): void {
    this.holdsAcks = false
    for (const node of this.#running) node.releaseAcks()
    this.awaitPrimaries()
  }

  sendDatagram(from: string, to: string, bytes: Buffer): void {
    this.deliver(() => {
      const mesh = this.#running.find(({ address }) => address === to)?.mesh
      mesh?.membership.onTurn()
      mesh?.onDatagram(from, bytes)
    })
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
    for (let steps = 0; ; steps++) {
      if (steps > STEPS_MAX) throw new Error('the nodes never become idle')
      const next = this.#queue.shift()
      if (next !== undefined) next()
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

  /** Waits for the replicas that the quorum did not need, which get their entries a few milliseconds later. */
  awaitReplicas(): void {
    this.advance(TICK_MS)
  }

  /** Waits until all running nodes agree on a running primary for each shard, and that primary serves. */
  awaitPrimaries(): void {
    this.#await(() => this.#isServedBy((slot) => this.#running[0]!.roles.primaryId(slot)))
  }

  get #running(): HarnessNode[] {
    return this.nodes.filter((node) => node.isAlive)
  }

  #await(isDone: () => boolean): void {
    this.settle(isDone)
    assert.ok(isDone(), 'the shards did not settle')
  }

  #awaitPlacement(): void {
    const { placement } = this
    const isPlaced = ({ replication, mesh }: HarnessNode): boolean =>
      mesh.readiness.isSteady &&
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
    const { atMs, run } = this.#timers.shift()!
    this.nowMs = Math.max(this.nowMs, atMs)
    run()
  }
}

function areLinked(first: HarnessNode, second: HarnessNode): boolean {
  return first.pool.isUp(second.id) && second.pool.isUp(first.id)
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
