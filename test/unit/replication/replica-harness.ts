/*
 * Fixture for unit tests of `Replica` alone: the test supplies each of its ports, and delivers effects, pulls and
 * entries in any order, including orders that the protocol rules out. Protocol tests use owners-simulation.ts.
 */
import { Args } from '../../../resp/index.ts'
import { Config } from '../../../src/config/index.ts'
import { Log } from '../../../src/log/log.ts'
import { Node } from '../../../src/node/node.ts'
import {
  listEntries,
  listRemovals,
  VersionList,
  writeKeyState,
  writeRemoval,
} from '../../../src/replication/writes/entry-transfer.ts'
import { type ApplyResult, type EffectBatch, Replica } from '../../../src/replication/writes/replica.ts'
import type { TailHooks } from '../../../src/replication/writes/tail-hooks.ts'
import { createInternalSession } from '../../../src/session/internal-session.ts'
import type { NodePorts } from '../../../src/session/node-state.ts'
import { ByteReader, ByteWriter } from '../../../src/store/byte-writer.ts'
import { SLOT_COUNT, slotOf } from '../../../src/store/index/hash-slot.ts'
import { KeyState } from '../../../src/store/key-state.ts'
import type { Keyspace } from '../../../src/store/keyspace.ts'
import { Tombstones } from '../../../src/store/tombstones.ts'
import { Prng } from '../../support/prng.ts'

export const ANY_SLOT = (_slot: number): boolean => true

/** These batches carry no tail marks. */
const EMPTY_TAILS: TailHooks = {
  isClaimingAllSlots: () => false,
  attach() {},
  admit: (frame) => frame,
  onEntry() {},
  onApplied() {},
  stateOf: () => 0,
  hasLate: () => false,
}

export interface PullRequest {
  owner: string
  slot: number
  database: number
  key: Buffer
}

export class Owner {
  readonly id: string
  readonly node: Node
  readonly space: Keyspace
  readonly tombstones: Tombstones
  readonly replica: Replica
  readonly keyState: KeyState
  readonly session = createInternalSession()
  /** Pulls without a reply yet. */
  requests: PullRequest[] = []
  /** Senders that got a new acknowledgement. */
  acknowledged: string[] = []
  /** The offset of this owner's wall clock. */
  skewMs = 0
  isFull = false
  /** Whether the owner knows which terms it has promised. */
  isInformed = true
  readonly #harness: ReplicaHarness
  promisedTerm = 0

  constructor(harness: ReplicaHarness, number: number, seed: number) {
    this.#harness = harness
    this.id = `owner-${number}`
    const random = new Prng(seed)
    const ports = {
      wallMs: () => this.nowMs,
      monotonicUs: () => harness.nowMs * 1000,
      random32: () => random.bits(),
      secret32: () => random.bits(),
      every: () => {},
    }
    const log = new Log({ sink: () => {}, nowMs: () => harness.nowMs })
    this.node = new Node(new Config(), log, ports as unknown as NodePorts, '0'.repeat(40))
    this.space = this.node.space
    this.space.terms.fill(number + 1)
    this.node.effects.isOn = true
    this.tombstones = new Tombstones(this.space, ports.monotonicUs)
    this.space.tombstones = this.tombstones
    this.keyState = new KeyState(this.space)
    this.replica = new Replica(this.space, this.node.replay, {
      pull: (owner, slot, database, key) => this.requests.push({ owner, slot, database, key }),
      tails: EMPTY_TAILS,
      isComplete: () => false,
      noteTerm: () => true,
      promisedTerm: () => this.promisedTerm,
      acknowledge: (sender) => this.acknowledged.push(sender),
      isFull: () => this.isFull,
      isInformed: () => this.isInformed,
    })
  }

  get nowMs(): number {
    return this.#harness.nowMs + this.skewMs
  }

  /** Runs a request as the primary; returns the raw reply. */
  run(request: string): string {
    const { executor, dispatch } = this.node
    executor.beginTurn(this.nowMs)
    dispatch.onRequest(this.session, Args.from(...request.split(' ')))
    executor.endTurn()
    const reply = this.session.writer.detach().toString('latin1')
    this.session.writer.reset(true)
    return reply
  }

  /** Like run(), but returns the request's effects. */
  effectsOf(request: string): Buffer {
    this.run(request)
    const bytes = this.node.effects.out.copy()
    this.node.effects.out.clear()
    return bytes
  }

  applyEffects(batch: Partial<EffectBatch> & { bytes: Buffer }, mayBePrimary = ANY_SLOT): ApplyResult {
    return this.replica.onEffects(
      { sender: 'owner-0', number: 1, previous: 0, floor: 0, start: 0, end: batch.bytes.length, ...batch },
      mayBePrimary,
      this.nowMs,
    )
  }

  lookup(key: string): KeyState {
    this.space.nowMs = this.nowMs
    const bytes = Buffer.from(key, 'latin1')
    this.keyState.load(0, bytes, 0, bytes.length)
    return this.keyState
  }

  /** The reply of this owner to a pull of the key. */
  entryOf(key: string): Buffer {
    const out = new ByteWriter()
    const bytes = Buffer.from(key, 'latin1')
    writeKeyState(this.space, this.lookup(key), 0, bytes, 0, bytes.length, out)
    return out.copy()
  }

  /** Delivers the reply to the oldest pending pull. */
  onPulled(bytes: Buffer | null): void {
    const { database, key } = this.requests.shift()!
    this.replica.onPulled(database, key, bytes, this.nowMs)
  }

  /** Pulls all newer entries of another owner; returns the number of keys. */
  pullNewerFrom(other: Owner): number {
    const list = new ByteWriter()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      for (let hash = 0; ; ) {
        hash = listEntries(other.space, slot, hash, 2, other.nowMs, list)
        if (hash === 0) break
      }
      for (let hash = 0; ; ) {
        hash = listRemovals(other.space, slot, hash, 2, list)
        if (hash === 0) break
      }
    }
    this.space.nowMs = this.nowMs
    const versions = new VersionList(new ByteReader(list.copy(), 0, list.length))
    const wanted: string[] = []
    while (versions.next())
      if (versions.isNewerThanLocal(this.keyState))
        wanted.push(versions.bytes.toString('latin1', versions.start, versions.end))
    if (versions.isBroken) throw new Error('a list of versions is broken')
    for (const key of wanted) this.replica.onTransfer(other.entryOf(key), this.nowMs)
    return wanted.length
  }

  /** Removes all expired keys. */
  expireAll(): void {
    this.space.nowMs = this.nowMs
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const refs: number[] = []
      this.space.index.each(slot, (_hash, ref) => refs.push(ref))
      for (const ref of refs) {
        const expiryMs = this.space.entries.expiryOf(ref)
        if (expiryMs !== 0 && expiryMs <= this.nowMs) this.space.removeUnstamped(ref, 'expired')
      }
    }
  }
}

export class ReplicaHarness {
  nowMs = 1_800_000_000_000
  readonly owners: Owner[]

  constructor(count: number, seed = 1) {
    this.owners = Array.from({ length: count }, (_, number) => new Owner(this, number, seed * 64 + number))
  }
}

export function removalOf(key: string, version: number, term: number): Buffer {
  const out = new ByteWriter()
  writeRemoval(0, Buffer.from(key, 'latin1'), 0, key.length, version, term, out)
  return out.copy()
}

export function slotOfKey(key: string): number {
  return slotOf(Buffer.from(key, 'latin1'), 0, key.length)
}
