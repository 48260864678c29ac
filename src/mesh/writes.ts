/**
 * Mesh writes [Machine]: connects the parts that replicate writes: batches of effects to the other owners, their
 * acknowledgements, and the replica of this node with the acknowledgements it owes.
 */
import type { Node } from '../node/node.ts'
import type { SlotRoles } from '../replication/ownership/slot-roles.ts'
import { decodeAcknowledgement, encodeExceptions } from '../replication/writes/acknowledgement-codec.ts'
import type { EffectFrame } from '../replication/writes/batch-ports.ts'
import { Batches } from '../replication/writes/batches.ts'
import type { Refusal } from '../replication/writes/received-batches.ts'
import { Replica } from '../replication/writes/replica.ts'
import type { Barrier } from '../replication/writes/reply-barrier.ts'
import type { PatientClock } from '../scheduling/clock.ts'
import { ByteWriter } from '../store/byte-writer.ts'
import type { Pool } from '../transport/pool.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import { verbs } from '../transport/verbs.ts'
import { MeshEviction } from './eviction.ts'
import type { FanoutSpans } from './tracing/fanout-spans.ts'

export interface MeshWritesPorts {
  readonly roles: SlotRoles
  readonly clock: PatientClock
  wake(): void
  pool(): Pool
  onMissed(peerId: string, bytes: Buffer, length: number): void
  onRefused(peerId: string, refusal: Refusal): void
  onUnconfirmed(barriers: readonly Barrier[], bytes: Buffer, length: number, deadlineMs: number): void
  onLost(bytes: Buffer, length: number): void
  pull(owner: string, database: number, key: Buffer): void
  noteTerm(slot: number, term: number): boolean
  isInformed(slot: number): boolean
  isComplete(slot: number): boolean
}

/** Effects and acknowledgements that no client waits for leave with the next frame to the peer, or after this time. */
const UNHURRIED_MS = 5

export class MeshWrites {
  readonly batches: Batches
  readonly replica: Replica
  readonly eviction: MeshEviction
  tracer: FanoutSpans | null = null
  readonly #ports: MeshWritesPorts
  readonly #exceptions = new ByteWriter()
  readonly #owed = new Set<string>()
  /** Peers with delayed output: acknowledgements not yet written, and (`#unsent`) effects queued on their links. */
  readonly #owedLater = new Set<string>()
  readonly #unsent = new Set<string>()
  #hasTimer = false

  constructor(node: Node, ports: MeshWritesPorts) {
    this.#ports = ports
    this.batches = new Batches({
      monotonicMs: ports.clock.patientMs,
      sendEffects: (peerId, frame) => this.#send(peerId, frame),
      onRefused: (peerId, refusal) => {
        if (refusal.reason === 'full') node.eviction.relieve()
        else ports.onRefused(peerId, refusal)
      },
      onMissed: (peerId, bytes, length) => ports.onMissed(peerId, bytes, length),
      onUnconfirmed: (barriers, bytes, length, deadlineMs) =>
        ports.onUnconfirmed(barriers, bytes, length, deadlineMs),
      onLost: (bytes, length) => ports.onLost(bytes, length),
      wake: () => ports.wake(),
      hurry: () => this.#sendUnsent(),
    })
    this.replica = new Replica(node.space, node.replay, {
      pull: (owner, _slot, database, key) => ports.pull(owner, database, key),
      noteTerm: (slot, term) => ports.noteTerm(slot, term),
      acknowledge: (sender) => this.#owe(sender),
      isInformed: (slot) => ports.isInformed(slot),
      isComplete: (slot) => ports.isComplete(slot),
      isFull: () => node.eviction.isOverCeiling(),
    })
    node.effects.route = this.batches
    this.eviction = new MeshEviction(node, ports)
  }

  bind(table: Verbs): void {
    this.eviction.bind(table)
    table.bind('acknowledge', (from, { bytes, end, fields, start }) => {
      const acknowledgement = decodeAcknowledgement(fields[0] as number, bytes, start, end)
      if (acknowledgement !== undefined) this.batches.onAcknowledged(from.peer.id, acknowledgement)
    })
  }

  /** `isAwaited`: a reply at the sender waits for it. */
  oweAcknowledgement(sender: string, isAwaited: boolean): void {
    if (isAwaited) this.#owe(sender)
    else this.#oweLater(sender)
  }

  onPeerGone(peerId: string): void {
    this.batches.onPeerGone(peerId)
    this.eviction.onPeerGone(peerId)
  }

  forget(peerId: string): void {
    this.replica.forget(peerId)
    this.eviction.forget(peerId)
  }

  /** Called at the end of each round of the event loop. */
  flush(): void {
    this.eviction.flush()
    this.batches.flush()
    for (const sender of this.#owedLater) if (this.#isWritingTo(sender)) this.#owed.add(sender)
    for (const sender of this.#owed) this.#acknowledge(sender)
    this.#owed.clear()
  }

  #send(peerId: string, frame: EffectFrame): boolean {
    const { bytes, floor, isAwaited, isHurried, length, marksLength, number, previous } = frame
    const { context } = this.#ports.pool()
    const link = this.#ports.pool().to(peerId)
    context.isUnhurried = !isHurried
    this.tracer?.beforeSend(peerId, number)
    const fields = [number, previous, floor, isAwaited, length]
    const isSent = link?.send(verbs.effects, fields, bytes, 0, length + marksLength) ?? false
    context.isUnhurried = false
    if (isSent && !isHurried) {
      this.#unsent.add(peerId)
      this.#endLeisure()
    }
    return isSent
  }

  #owe(sender: string): void {
    this.#owed.add(sender)
    this.#ports.wake()
  }

  #oweLater(sender: string): void {
    this.#owedLater.add(sender)
    this.#endLeisure()
  }

  /** Starts the timer that sends delayed effects and acknowledgements on their own. */
  #endLeisure(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#ports.clock.after(UNHURRIED_MS, () => {
      this.#hasTimer = false
      for (const sender of this.#owedLater) this.#owe(sender)
      this.#sendUnsent()
    })
  }

  #sendUnsent(): void {
    for (const peerId of this.#unsent) {
      const link = this.#ports.pool().to(peerId)
      if (link !== undefined && link.queuedBytes > 0) this.#ports.pool().context.onOutput(link)
    }
    this.#unsent.clear()
  }

  /** True if this round sends something to the peer. Delayed effects on its link do not count. */
  #isWritingTo(peerId: string): boolean {
    return !this.#unsent.has(peerId) && (this.#ports.pool().to(peerId)?.queuedBytes ?? 0) > 0
  }

  #acknowledge(sender: string): void {
    this.#owedLater.delete(sender)
    const acknowledgement = this.replica.acknowledgementFor(sender)
    encodeExceptions(acknowledgement, this.#exceptions)
    const { bytes, length } = this.#exceptions
    this.#ports.pool().send(sender, verbs.acknowledge, [acknowledgement.upTo], bytes, 0, length)
  }
}
