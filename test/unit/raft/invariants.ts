/*
 * Checks the invariants of docs/internals/consensus.md from a global view, after everything that a toy node does.
 *
 * Every write also stores its own number in a history key of each slot that it touches. The value of that key thus tells which
 * chain of writes a copy has, in whatever shard, and however the copy got there.
 */
import assert from 'node:assert/strict'
import {
  type Configuration,
  compareStamps,
  type Descriptor,
  type ShardId,
} from '../../../src/raft/descriptor.ts'
import { comparePositions, NO_POSITION, type Position } from '../../../src/raft/log/position.ts'
import { type Member, type NodeId, nodeOf } from '../../../src/raft/member.ts'
import type { Primary, ReadIndex } from '../../../src/raft/primary/primary.ts'
import { hasQuorum } from '../../../src/raft/quorum.ts'
import type { Outcome, Shard } from '../../../src/raft/shard.ts'
import type { SlotSet } from '../../../src/raft/slot-set.ts'
import type { Key } from '../../../src/raft/store.ts'
import type { ToyNode } from './toy-node.ts'
import { SLOT_COUNT } from './toy-store.ts'

export const ALL_SLOT_NUMBERS = Array.from({ length: SLOT_COUNT }, (_, slot) => slot)

/** A sync can overflow a buffer of this size, and then overwrites a copy that an election may need. */
export const SMALL_SYNC_BUFFER_BYTES = 2000

export interface Write {
  readonly number: number
  readonly node: ToyNode
  readonly shard: Shard
  readonly position: Position
  /** For each slot that it touches, the number of the write before it, or 0. */
  readonly previous: ReadonlyMap<number, number>
  /** The coordinator that acknowledges it on receipt. */
  readonly earlyReplyAt: Member | null
  outcome: Outcome
}

export interface Read {
  readonly shard: Shard
  readonly primary: Primary
  readonly readIndex: ReadIndex
  readonly slot: number
  readonly seen: number
  /** The last write that had been acknowledged or read before. */
  readonly required: number
  isConfirmed: boolean
}

export function historyKeyOf(slot: number): Key {
  return `9:${slot}:history`
}

export function lastWriteIn(node: ToyNode, slot: number): number {
  return node.store.get(historyKeyOf(slot)) ?? 0
}

export class Invariants {
  forcedElectionCount = 0
  /** Set before a fault that makes two histories. The writes of a slot then no longer form one chain. */
  allowsTwoHistories = false
  readonly #nodes: ReadonlyMap<string, ToyNode>
  readonly #writes: Write[] = []
  #pendingWrites: Write[] = []
  #pendingReads: Read[] = []
  /** For each slot, the last write that a client knows of. */
  readonly #revealed = ALL_SLOT_NUMBERS.map(() => 0)
  /** For each slot, the number of writes at the last forced election, which may bring back one that was reported as lost. */
  readonly #writesBeforeForce = ALL_SLOT_NUMBERS.map(() => 0)
  readonly #primaries = new Map<string, Member>()
  readonly #configurations = new WeakMap<Primary, Configuration>()
  readonly #checksumsByPosition = new Map<string, string>()
  /** Every state of a slot that a primary has produced. */
  readonly #legalStates = new Set(ALL_SLOT_NUMBERS.map((slot) => `${slot} 0`))
  readonly #damagedIds = new Set<NodeId>()
  readonly #descriptors = new Map<ShardId, string>()
  readonly #lastShards = new WeakMap<ToyNode, readonly Shard[]>()
  readonly #checked = new WeakMap<Shard, { changeCount: number; position: Position; isWhole: boolean }>()

  constructor(nodes: ReadonlyMap<string, ToyNode>) {
    this.#nodes = nodes
  }

  get nextWriteNumber(): number {
    return this.#writes.length + 1
  }

  onWrite(write: Write): void {
    this.#writes.push(write)
    this.#pendingWrites.push(write)
    for (const slot of write.previous.keys())
      this.#legalStates.add(`${slot} ${write.node.store.checksumOf(slot)}`)
    this.check(write.node)
  }

  beginRead(node: ToyNode, shard: Shard, primary: Primary, slot: number): Read {
    const [seen, required] = [lastWriteIn(node, slot), this.#revealed[slot]!]
    const read = { shard, primary, readIndex: primary.readIndex(), slot, seen, required, isConfirmed: false }
    this.#pendingReads.push(read)
    return read
  }

  onStopped(node: ToyNode): void {
    const shards = [...node.table.shards]
    this.#pendingReads = this.#pendingReads.filter(({ shard }) => !shards.includes(shard))
  }

  check(node: ToyNode): void {
    assert.ok(
      this.allowsTwoHistories || node.table.conflicts.size === 0,
      'I5: two histories of a slot have met',
    )
    this.#settleWrites(node)
    this.#settleReads()
    for (const shard of node.table.shards) {
      if (!this.#checked.has(shard)) this.#checkDescriptor(node, shard.descriptor)
      if (shard.primary !== null) {
        this.#checkPrimary(node, shard)
        this.#checkChangeOfVoters(shard.primary, shard.state.configuration)
      }
      this.#checkCopy(node, shard)
    }
    this.#lastShards.set(node, [...node.table.shards])
  }

  /** The node has lost a whole copy although the gate may have been closed. */
  onDamaged(id: NodeId): void {
    this.#damagedIds.add(id)
  }

  /**
   * I4: every set of running nodes that is a quorum of its newest configuration has a whole copy at its best position, unless a
   * damaged copy has that position.
   */
  checkElectable(): void {
    const all = this.#allShards()
    for (const id of new Set(
      all.filter(({ state }) => !state.isWhole).map(({ descriptor }) => descriptor.id),
    )) {
      const shards = all.filter(({ descriptor }) => descriptor.id === id)
      for (let mask = 1; mask < 2 ** shards.length; mask++) {
        const states = shards.filter((_, at) => mask & (1 << at)).map(({ state }) => state)
        const newest = states
          .map(({ configuration }) => configuration)
          .sort(compareStamps)
          .at(-1)!
        const voting = states.filter(({ host }) => newest.voters.includes(host.self))
        if (!hasQuorum(newest, (voter) => voting.some(({ host }) => host.self === voter))) continue
        const best = voting
          .map(({ log }) => log.last)
          .sort(comparePositions)
          .at(-1)!
        const isElectable = voting.some(
          ({ host, isWhole, log }) =>
            (isWhole || this.#damagedIds.has(nodeOf(host.self))) && comparePositions(log.last, best) === 0,
        )
        assert.ok(isElectable, `I4: ${voting.map(({ host }) => host.self)} cannot elect a primary`)
      }
    }
  }

  assertHasRevealedWrites(node: ToyNode, slots: SlotSet): void {
    for (const slot of this.allowsTwoHistories ? [] : slotNumbersOf(slots)) {
      const revealed = this.#revealed[slot]!
      assert.ok(
        this.#includes(slot, lastWriteIn(node, slot), revealed),
        `I2: ${node.self} lacks write ${revealed}`,
      )
    }
  }

  /** Whether the node's copy of the slot reflects this write. */
  hasWrite(node: ToyNode, slot: number, { number }: Write): boolean {
    return this.#includes(slot, lastWriteIn(node, slot), number)
  }

  #allShards(): Shard[] {
    return [...this.#nodes.values()].flatMap(({ table }) => [...table.shards])
  }

  #settleWrites(node: ToyNode): void {
    for (const write of this.#pendingWrites) {
      if (write.node === node) write.outcome = write.shard.outcomeOf(write.position)
      if (write.earlyReplyAt === node.self && hasAppendedInTerm(node, write)) write.outcome = 'committed'
      for (const slot of write.outcome === 'pending' || this.allowsTwoHistories
        ? []
        : write.previous.keys()) {
        if (write.outcome === 'committed') this.#reveal(slot, write.number)
        else if (write.outcome === 'lost')
          assert.ok(
            !this.#includes(slot, this.#revealed[slot]!, write.number),
            `I6: write ${write.number} is not lost`,
          )
      }
    }
    const isRunning = (writer: ToyNode): boolean => this.#nodes.get(writer.id) === writer
    this.#pendingWrites = this.#pendingWrites.filter(
      (write) =>
        write.outcome === 'pending' && (isRunning(write.node) || write.number > this.#writes.length - 20),
    )
  }

  #settleReads(): void {
    if (this.#pendingReads.length === 0) return
    this.#pendingReads = this.#pendingReads.filter((read) => {
      if (read.shard.primary !== read.primary) return false
      read.isConfirmed = read.primary.isConfirmed(read.readIndex)
      if (!read.isConfirmed || this.allowsTwoHistories) return !read.isConfirmed
      assert.ok(
        this.#includes(read.slot, read.seen, read.required),
        `a read has missed write ${read.required}`,
      )
      this.#reveal(read.slot, read.seen)
      return false
    })
  }

  /** I2, I5 and I6: all that clients learn of a slot is one chain of writes, without any that was reported as lost. */
  #reveal(slot: number, number: number): void {
    const revealed = this.#revealed[slot]!
    if (this.#includes(slot, revealed, number)) return
    assert.ok(
      this.#includes(slot, number, revealed),
      `I2: writes ${number} and ${revealed} are both committed`,
    )
    for (
      let at = number;
      at > Math.max(revealed, this.#writesBeforeForce[slot]!);
      at = this.#previous(slot, at)
    )
      assert.notEqual(this.#writes[at - 1]!.outcome, 'lost', `I6: write ${at} has taken effect after all`)
    this.#revealed[slot] = number
  }

  #previous(slot: number, number: number): number {
    return this.#writes[number - 1]!.previous.get(slot)!
  }

  /** Whether the chain that ends with write `last` includes write `number`. */
  #includes(slot: number, last: number, number: number): boolean {
    let at = last
    while (at > number) at = this.#previous(slot, at)
    return at === number
  }

  #checkPrimary(node: ToyNode, { descriptor, state }: Shard): void {
    const name = `${descriptor.id} ${state.term}`
    assert.equal(
      this.#primaries.get(name) ?? node.self,
      node.self,
      `I1: term ${state.term} has two primaries`,
    )
    this.#primaries.set(name, node.self)
  }

  /** I1 and I2 rest on this, but few schedules would show that: any quorum of the old voters meets any of the new ones. */
  #checkChangeOfVoters(primary: Primary, next: Configuration): void {
    const previous = this.#configurations.get(primary) ?? next
    this.#configurations.set(primary, next)
    if (previous.voters === next.voters) return
    const members = [...new Set([...previous.voters, ...next.voters])]
    for (let mask = 0; mask < 2 ** members.length; mask++) {
      const isOnLeft = (voter: Member): boolean => (mask & (1 << members.indexOf(voter))) !== 0
      assert.ok(
        !hasQuorum(previous, isOnLeft) || !hasQuorum(next, (voter) => !isOnLeft(voter)),
        `I1: the voters ${previous.voters} and ${next.voters} have disjoint quorums`,
      )
    }
  }

  #checkCopy(node: ToyNode, shard: Shard): void {
    const { descriptor, isWhole, log } = shard.state
    const { changeCount } = node.store
    const checked = this.#checked.get(shard)
    if (checked?.changeCount === changeCount && checked.position === log.last && checked.isWhole === isWhole)
      return
    this.#checked.set(shard, { changeCount, position: log.last, isWhole })
    const mayOverflow = node.limits.syncBufferBytesMax <= SMALL_SYNC_BUFFER_BYTES
    if (checked?.isWhole && !isWhole && mayOverflow && !shard.state.mayOverwriteCopy) this.onDamaged(node.id)
    if (!isWhole) return
    const slots = slotNumbersOf(descriptor.slots)
    for (const slot of slots) {
      const isLegal = this.#legalStates.has(`${slot} ${node.store.checksumOf(slot)}`)
      assert.ok(!node.store.hasPartialValue(slot), `I3: slot ${slot} of ${node.self} has a part of a value`)
      assert.ok(isLegal, `I3: slot ${slot} of ${node.self} is not the result of any history`)
    }
    const name = `${descriptor.id} ${log.last.term}:${log.last.index}`
    const checksums = slots.map((slot) => node.store.checksumOf(slot)).join()
    assert.equal(
      this.#checksumsByPosition.get(name) ?? checksums,
      checksums,
      `I3: ${node.self} differs at ${name}`,
    )
    this.#checksumsByPosition.set(name, checksums)
  }

  #checkDescriptor(node: ToyNode, descriptor: Descriptor): void {
    const { configuration, epoch, id, origin, slots } = descriptor
    const isFirst = configuration.version === 0 && configuration.primary === null
    const text = JSON.stringify([slots, epoch, origin, configuration.voters.toSorted()])
    const known = this.#descriptors.get(id)
    if (known !== undefined) {
      if (isFirst) assert.equal(text, known, 'two primaries have derived different descriptors')
      return
    }
    this.#descriptors.set(id, text)
    if (origin.kind === 'forced') this.#onForcedElection(node, descriptor, origin.parentId, origin.term)
  }

  /** Only what no running node has as a whole copy may be lost. */
  #onForcedElection(winner: ToyNode, { id, slots }: Descriptor, parentId: ShardId, term: number): void {
    this.forcedElectionCount++
    const { last } = winner.shardOf(slots.first)!.state.log
    const wasSyncing = last.term === term
    this.#checkQuorumIsGone(winner, parentId)
    for (const { descriptor, primary, state } of this.allowsTwoHistories ? [] : this.#allShards()) {
      if (descriptor.id === id || !descriptor.slots.overlaps(slots)) continue
      assert.ok(descriptor.id === parentId && primary === null, `${state.host.self} missed a forced election`)
      const isBetter = state.isWhole && comparePositions(state.log.last, wasSyncing ? NO_POSITION : last) > 0
      assert.ok(!isBetter, `a forced election has passed over the copy of ${state.host.self}`)
    }
    for (const slot of slotNumbersOf(slots)) {
      // The winner may be a syncing copy that has been declared whole.
      this.#legalStates.add(`${slot} ${winner.store.checksumOf(slot)}`)
      this.#writesBeforeForce[slot] = this.#writes.length
      while (!this.#includes(slot, lastWriteIn(winner, slot), this.#revealed[slot]!))
        this.#revealed[slot] = this.#previous(slot, this.#revealed[slot]!)
    }
    if (!this.allowsTwoHistories)
      this.#pendingWrites = this.#pendingWrites.filter(({ shard }) => !shard.descriptor.slots.overlaps(slots))
  }

  /** I8. */
  #checkQuorumIsGone(winner: ToyNode, parentId: ShardId): void {
    const parent = this.#lastShards.get(winner)?.find(({ descriptor }) => descriptor.id === parentId)
    const isRunning = (voter: Member): boolean =>
      this.#nodes.get(nodeOf(voter))?.self === voter && !winner.isForgotten(voter)
    assert.ok(
      !parent || !hasQuorum(parent.state.configuration, isRunning),
      'I8: a running quorum was replaced',
    )
  }
}

export function slotNumbersOf(slots: SlotSet): number[] {
  return ALL_SLOT_NUMBERS.filter((slot) => slots.has(slot))
}

function hasAppendedInTerm(node: ToyNode, { position, shard }: Write): boolean {
  const state = node.shardOf(shard.descriptor.slots.first)?.state
  if (state === undefined) return false
  const { descriptor, isWhole, log, term } = state
  return descriptor.id === shard.descriptor.id && isWhole && term === position.term && log.contains(position)
}
