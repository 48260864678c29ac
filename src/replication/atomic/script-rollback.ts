/**
 * Rolls back the writes of a runaway script without restarting the process.
 *
 * A request's effects are sent only after it finishes, so no other node has seen the script's writes. The primary
 * truncates them from its open batches and drops the affected keys, because it has no copy of their previous values. It
 * then marks its copies of their slots as incomplete and recovers those slots from the other owners.
 *
 * The dropped copy may be one of only two, if a replica lags or an owner is down. No acknowledged write is lost
 * because:
 * 1. The slots are in the same state as after a restart. An incomplete copy does not prove that a key is absent, and
 *    recovery serves a slot only after a reply from another owner in every quorum that included this node
 *    (slot-recovery.ts). A lagging replica therefore cannot cause stale reads. While an owner that may have newer data
 *    is down, the slots wait for it.
 * 2. Recovery finds a committed value only if another owner still has it. The primary therefore first checks that the
 *    other owners hold each key at the version it last sent, and proceeds once it has as many confirmations as a write
 *    needs to commit. The script is suspended meanwhile, so it cannot write more keys. Owners reply even while running
 *    a long script themselves.
 * 3. That query is impossible if the links are closed, there are too many keys, or the script blocks the main thread.
 *    The primary then proceeds only if enough owners for recovery are alive, caught up and have missed no write. This
 *    is the same condition under which this node could safely crash. A blocked main thread only knows their state as of
 *    the start of the script.
 *
 * If neither 2 nor 3 holds, nothing is dropped. The script keeps running, and if it does finish, its writes are
 * replicated as usual.
 *
 * Earlier writes from the same event loop iteration are still sent. If one of their keys was dropped, the local copy
 * cannot count toward their quorum, so their outcome is reported as unknown. These slots' tails (tails.ts) are dropped
 * entirely, as in a restart.
 *
 *   query: { f64 version | u32 term | u32 length | key name }*      version 0: the key had no entry
 */
import { assertionFailed } from '../../assertion.ts'
import type { Rollback } from '../../session/scripting.ts'
import { ByteReader, ByteWriter } from '../../store/byte-writer.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { KeyState } from '../../store/key-state.ts'
import { bodyBytesMax, payloadBytesMax } from '../../transport/frame.ts'
import { EMPTY_BODY } from '../../transport/link-ports.ts'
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

export interface ScriptRollbackDeps extends MeshContext {
  readonly pool: Pick<Pool, 'send'>
  readonly batches: Batches
  readonly atomic: AtomicWrites
  readonly recovery: SlotRecovery
  /** Whether the owner is alive, caught up and has missed no write. Must stay accurate while this node is paused. */
  isUpToDate(peerId: string): boolean
}

/** A script that repeatedly updates one small key can produce more effect bytes than a small node has data. */
const EFFECT_BYTES_MIN = 64 * 2 ** 20

export class ScriptRollback implements Rollback {
  /** Maximum number of keys per query. */
  readonly limits = { keysMax: 100_000 }
  readonly #deps: ScriptRollbackDeps
  readonly #keyState: KeyState
  /** By query ID: the owners that were queried, and those that confirmed holding the keys. */
  readonly #queries = new Map<number, { readonly group: Group; readonly holders: Set<string> }>()
  #lastQueryId = 0

  constructor(deps: ScriptRollbackDeps) {
    this.#deps = deps
    this.#keyState = new KeyState(deps.space)
    deps.handlers.bind('holds-keys', (from, { body, fields }) => {
      if (this.#holdsAll(body)) deps.pool.send(from.peer.id, verbs.keysHeld, fields, EMPTY_BODY)
      deps.wake()
    })
    deps.handlers.bind('keys-held', (from, { fields }) => {
      const [queryId] = fields
      this.#queries.get(queryId)?.holders.add(from.peer.id)
    })
  }

  get hasTooManyEffects(): boolean {
    const { batches, node } = this.#deps
    const bytesMax = Math.max(node.config.number('maxmemory') / 2 || payloadBytesMax, EFFECT_BYTES_MIN)
    return batches.open.some((batch) => (batch?.writer.length ?? 0) > Math.min(bytesMax, payloadBytesMax))
  }

  get areKeysHeld(): boolean {
    const queries = [...this.#queries.values()]
    return (
      this.#deps.roles.hasPeers &&
      queries.every(({ group, holders }) => holders.size >= Math.max(1, group.acksForQuorum))
    )
  }

  queryOwners(after: number): void {
    const { pool, wake } = this.#deps
    this.#queries.clear()
    for (const { batch } of this.#writtenAfter(after)) {
      const { group } = batch
      const queryId = ++this.#lastQueryId
      this.#queries.set(queryId, { group, holders: new Set() })
      const body = this.#encodeQuery(batch)
      if (body !== undefined) for (const id of group.peerIds) pool.send(id, verbs.holdsKeys, [queryId], body)
    }
    wake()
  }

  areOwnersUpToDate(after: number): boolean {
    const { isUpToDate, roles } = this.#deps
    const areEnough = ({ acksForQuorum, peerIds }: Group): boolean =>
      peerIds.filter(isUpToDate).length >= Math.max(acksForQuorum, peerIds.length - acksForQuorum + 1)
    return roles.hasPeers && this.#writtenAfter(after).every(({ batch }) => areEnough(batch.group))
  }

  run(after: number): void {
    const { atomic, recovery, space } = this.#deps
    const written = this.#writtenAfter(after)
    const slots = new Set<number>()
    for (const { batch, start } of written) {
      if (batch.readBytes > start) assertionFailed('No tail has the effects of a running script.')
      const { bytes, length } = batch.writer
      for (const effects = new EffectReader(bytes, length, start); effects.next(); )
        slots.add(this.#dropKey(effects.database, bytes, effects.keyStart, effects.keyEnd))
      batch.writer.length = start
    }
    atomic.marker.update()
    for (const tail of this.#tailsOf(slots)) {
      atomic.tails.forget(tail)
      for (const { key } of atomic.tails.discardKeys(tail)) slots.add(space.groups.slotOf(key, 0, key.length))
      // Only a term's primary reports what is committed, and this node has lost that information.
      space.terms[tail.scope] = 0
    }
    recovery.forget([...slots])
    for (const { batch } of written) if (!this.#holdsWritesOf(batch)) batch.expire()
  }

  /** Returns the open batches with effects after this version, and the offset of the first such effect in each. */
  #writtenAfter(after: number): { batch: Batch; start: number }[] {
    return this.#deps.batches.open.flatMap((batch) => {
      if (batch === null) return []
      const effects = new EffectReader(batch.writer.bytes, batch.writer.length)
      while (effects.next()) if (effects.version > after) return { batch, start: effects.start }
      return []
    })
  }

  /** Encodes a query for every key that `run` may drop. Returns undefined if there are too many. */
  #encodeQuery({ writer: { bytes, length } }: Batch): Buffer | undefined {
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
      slots.add(this.#deps.space.groups.slotOf(bytes, effects.keyStart, effects.keyEnd))
    }
    for (const { keys, term } of this.#tailsOf(slots))
      for (const [name, version] of keys) if (!add(name, version, term)) return undefined
    return out.copy()
  }

  #tailsOf(slots: ReadonlySet<number>): Set<Tail> {
    const { tails } = this.#deps.atomic
    return new Set([...slots].flatMap((slot) => tails.byScope.get(tails.scopeOf(slot)) ?? []))
  }

  /** Also returns false if the query is malformed. */
  #holdsAll(query: Buffer): boolean {
    const keyState = this.#keyState
    const input = new ByteReader(query, 0, query.length)
    while (!input.isAtEnd) {
      const [version, term] = [input.f64(), input.u32()]
      input.sized()
      const { database, key } = keyNameOf(query.toString('latin1', input.start, input.stop))
      if (input.isBroken || !(database < DATABASE_COUNT)) return false
      keyState.load(database, key, 0, key.length)
      if (version === 0 ? keyState.presence === 'entry' : keyState.isOlderThan(version, term)) return false
    }
    return true
  }

  #holdsWritesOf({ writer: { bytes, length } }: Batch): boolean {
    for (const effects = new EffectReader(bytes, length); effects.next(); ) {
      this.#keyState.load(effects.database, bytes, effects.keyStart, effects.keyEnd)
      if (this.#keyState.isOlderThan(effects.version, effects.term)) return false
    }
    return true
  }

  /** Removes the key without leaving a tombstone. Returns its slot. */
  #dropKey(database: number, bytes: Buffer, start: number, end: number): number {
    const { space } = this.#deps
    space.forget(database, bytes, start, end)
    const slot = space.groups.slotOf(bytes, start, end)
    // The slot's purge mark would make the missing key count as deleted (purge-marks.ts).
    space.tombstones?.purgeMarks.suspend(slot, space.hlc.timeMs(space.nowMs))
    return slot
  }
}
