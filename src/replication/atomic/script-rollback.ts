/**
 * Script rollback [Machine]: takes back the writes of a script that does not end, in the running process.
 *
 * The effects of a request leave only when it has ended, so no other node has seen those of the script. The primary cuts them from
 * its open batches, and forgets the keys that they name: it has no copy of what they held before. Then it counts its copies of
 * their slots as incomplete, and recovers these slots from the other owners.
 *
 * WHY NO CONFIRMED WRITE IS LOST. The forgotten copy may be one of only two, because a replica lags or an owner is down.
 *   1. The slots are as after a restart of this node. An incomplete copy is no proof that a key is missing, and the recovery serves
 *      a slot only when it has heard another owner out of every quorum that this node was part of (slot-recovery.ts). So a replica
 *      that lags cannot make it serve an old value. While an owner that may know more is down, these slots wait for it.
 *   2. That finds a confirmed value only if another owner still has it. So the primary first asks the other owners whether they
 *      hold each key in the version that it last sent, and goes on when as many say yes as it takes to confirm a write. The script
 *      is held meanwhile, so that it writes no further key. An owner that runs a long script itself replies too.
 *   3. It cannot ask if its links have ended, if the keys are too many, or if the script blocks the main thread. Then it goes on only
 *      if the other owners are alive, have caught up and have missed no write, and are enough for the recovery: the case in which
 *      this node may also fail without harm. A blocked main thread knows only how they were when the script began.
 * If neither holds, nothing is forgotten. The script runs on, and if it ends after all, its keys are replicated as usual.
 *
 * Earlier writes of the same round still leave. If this node has forgotten one of their keys, its copy cannot count for their
 * quorum, so their outcome is reported as unknown. An open tail of these slots is forgotten as a whole, as a restart would do it.
 *
 *   question: { f64 version | u32 term | u32 length | name of the key }*      version 0: the key had no entry
 */
import { assertionFailed } from '../../assertion.ts'
import type { Rollback } from '../../session/scripting.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { KeyState } from '../../store/key-state.ts'
import { bodyBytesMax, carriedBytesMax } from '../../transport/frame.ts'
import { nothing } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import { verbs } from '../../transport/verbs.ts'
import type { MeshContext } from '../ownership/context.ts'
import type { Group } from '../ownership/owners-table.ts'
import { keyNameOf } from '../peer-port.ts'
import type { SlotRecovery } from '../recovery/slot-recovery.ts'
import type { Batch } from '../writes/batch.ts'
import type { Batches } from '../writes/batches.ts'
import { EffectReader } from '../writes/effect-reader.ts'
import type { AtomicWrites } from './atomic-writes.ts'
import type { Tail } from './tail.ts'

export interface ScriptRollbackParts extends MeshContext {
  readonly pool: Pick<Pool, 'send'>
  readonly batches: Batches
  readonly atomic: AtomicWrites
  readonly recovery: SlotRecovery
  /** Is this owner alive and caught up, and has it missed no write? It must be true to date while this node is paused. */
  isUpToDate(peerId: string): boolean
}

/** A script that changes one small key again and again may have more effects than a small node has data. */
const EFFECT_BYTES_MIN = 64 * 2 ** 20

export class ScriptRollback implements Rollback {
  /** Keys in one question. */
  readonly limits = { keysMax: 100_000 }
  readonly #parts: ScriptRollbackParts
  readonly #keyState: KeyState
  /** By number of the question: the owners that were asked, and those that have said yes. */
  readonly #questions = new Map<number, { readonly group: Group; readonly holders: Set<string> }>()
  #lastNumber = 0

  constructor(parts: ScriptRollbackParts) {
    this.#parts = parts
    this.#keyState = new KeyState(parts.space)
    parts.handlers.bind('holds-keys', (from, { body, fields }) => {
      if (this.#holdsAll(body)) parts.pool.send(from.peer.id, verbs.keysHeld, fields, nothing)
      parts.wake()
    })
    parts.handlers.bind('keys-held', (from, { fields }) => {
      this.#questions.get(fields[0] as number)?.holders.add(from.peer.id)
    })
  }

  get hasTooManyEffects(): boolean {
    const { batches, node } = this.#parts
    const bytesMax = Math.max(node.config.number('maxmemory') / 2 || carriedBytesMax, EFFECT_BYTES_MIN)
    return batches.open.some((batch) => (batch?.writer.length ?? 0) > Math.min(bytesMax, carriedBytesMax))
  }

  get areKeysHeld(): boolean {
    const questions = [...this.#questions.values()]
    return (
      this.#parts.roles.hasPeers &&
      questions.every(({ group, holders }) => holders.size >= Math.max(1, group.acksForQuorum))
    )
  }

  queryOwners(after: number): void {
    const { pool, wake } = this.#parts
    this.#questions.clear()
    for (const { batch } of this.#writtenAfter(after)) {
      const { group } = batch
      const number = ++this.#lastNumber
      this.#questions.set(number, { group, holders: new Set() })
      const body = this.#questionOf(batch)
      if (body !== undefined) for (const id of group.peerIds) pool.send(id, verbs.holdsKeys, [number], body)
    }
    wake()
  }

  areOwnersUpToDate(after: number): boolean {
    const { isUpToDate, roles } = this.#parts
    const areEnough = ({ acksForQuorum, peerIds }: Group): boolean =>
      peerIds.filter(isUpToDate).length >= Math.max(acksForQuorum, peerIds.length - acksForQuorum + 1)
    return roles.hasPeers && this.#writtenAfter(after).every(({ batch }) => areEnough(batch.group))
  }

  run(after: number): void {
    const { atomic, recovery, space } = this.#parts
    const written = this.#writtenAfter(after)
    const slots = new Set<number>()
    for (const { batch, start } of written) {
      if (batch.readBytes > start) assertionFailed('No tail has the effects of a running script.')
      const { bytes, length } = batch.writer
      for (const effects = new EffectReader(bytes, length, start); effects.next(); )
        slots.add(this.#forget(effects.database, bytes, effects.keyStart, effects.keyEnd))
      batch.writer.length = start
    }
    atomic.marker.update()
    for (const tail of this.#tailsOf(slots)) {
      atomic.tails.forget(tail)
      for (const { key } of atomic.tails.discardKeys(tail)) slots.add(space.groups.slotOf(key, 0, key.length))
      // Only the primary of a term tells others what is committed, and this node no longer knows.
      space.terms[tail.scope] = 0
    }
    recovery.forget([...slots])
    for (const { batch } of written) if (!this.#holdsWritesOf(batch)) batch.expire()
  }

  /** The open batches with effects after this version, and where these effects begin. */
  #writtenAfter(after: number): { batch: Batch; start: number }[] {
    return this.#parts.batches.open.flatMap((batch) => {
      if (batch === null) return []
      const effects = new EffectReader(batch.writer.bytes, batch.writer.length)
      while (effects.next()) if (effects.version > after) return { batch, start: effects.start }
      return []
    })
  }

  /** Names every key that `run` may forget. Undefined: they are too many. */
  #questionOf({ writer: { bytes, length } }: Batch): Buffer | undefined {
    const out = new ByteWriter()
    const names = new Set<string>()
    const slots = new Set<number>()
    const add = (name: string, version: number, term: number): boolean => {
      if (names.has(name)) return true
      names.add(name)
      out.f64(version)
      out.u32(term)
      out.sizedText(name)
      return names.size <= this.limits.keysMax && out.length <= bodyBytesMax
    }
    for (const effects = new EffectReader(bytes, length); effects.next(); ) {
      if (!add(effects.name, effects.head.base, effects.head.baseTerm)) return undefined
      slots.add(this.#parts.space.groups.slotOf(bytes, effects.keyStart, effects.keyEnd))
    }
    for (const { keys, term } of this.#tailsOf(slots))
      for (const [name, version] of keys) if (!add(name, version, term)) return undefined
    return out.copy()
  }

  #tailsOf(slots: ReadonlySet<number>): Set<Tail> {
    const { tails } = this.#parts.atomic
    return new Set([...slots].flatMap((slot) => tails.byScope.get(tails.scopeOf(slot)) ?? []))
  }

  /** False for a malformed question too. */
  #holdsAll(question: Buffer): boolean {
    const keyState = this.#keyState
    const input = new ByteReader(question, 0, question.length)
    while (!input.isAtEnd) {
      const [version, term] = [input.f64(), input.u32()]
      input.sized()
      const { database, key } = keyNameOf(question.toString('latin1', input.start, input.stop))
      if (input.isBroken || !(database < DATABASE_COUNT)) return false
      keyState.look(database, key, 0, key.length)
      if (version === 0 ? keyState.here === 'entry' : keyState.isOlderThan(version, term)) return false
    }
    return true
  }

  #holdsWritesOf({ writer: { bytes, length } }: Batch): boolean {
    for (const effects = new EffectReader(bytes, length); effects.next(); ) {
      this.#keyState.look(effects.database, bytes, effects.keyStart, effects.keyEnd)
      if (this.#keyState.isOlderThan(effects.version, effects.term)) return false
    }
    return true
  }

  /** Removes the key without a trace. Returns its slot. */
  #forget(database: number, bytes: Buffer, start: number, end: number): number {
    const { space } = this.#parts
    space.forget(database, bytes, start, end)
    const slot = space.groups.slotOf(bytes, start, end)
    // Under its purge mark a missing key would count as removed (purge-marks.ts).
    space.tombstones?.purgeMarks.suspend(slot, space.hlc.timeMs(space.nowMs))
    return slot
  }
}
