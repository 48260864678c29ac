/**
 * Replaces copies that were outvoted in a scrub. A repair is an ordinary write by the primary with a new version, so it
 * is ordered with client writes, and goes through the log like them.
 * A copy never changes without a version change.
 */

import type { NodeState } from '../../../redis/session/node-state.ts'
import type { MeshClock } from '../../../runtime/scheduling/clock.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { EffectLog } from '../../../store/effects/effect-log.ts'
import { readEntry } from '../../../store/entry-codec.ts'
import type { Keyspace } from '../../../store/keyspace.ts'
import { writePayload } from '../../../store/rdb/write-value.ts'
import { payloadBytesMax } from '../../../transport/frame.ts'
import type { OutcomeOf } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { PeerPort } from '../peer-port.ts'
import { type SlottedKey, writeKeyName } from '../peer-port.ts'
import type { SlotRoles } from '../roles/slot-roles.ts'
import { SERVING } from '../roles/slot-roles.ts'
import type { LogWriter } from '../writes/log-writer.ts'
import { findEntry } from './scrub-protocol.ts'

export interface ScrubContext {
  readonly clock: MeshClock
  readonly effects: EffectLog
  readonly handlers: Verbs
  readonly node: NodeState
  readonly peers: PeerPort
  readonly roles: SlotRoles
  readonly selfId: string
  readonly space: Keyspace
  readonly logWriter: Pick<LogWriter, 'flush' | 'forgetTouched'>
  /** Whether the peer is considered alive, and has not withdrawn from replication because of its disk. */
  isPeerAlive(peerId: string): boolean
}

/** Remaining quota for backups of replaced values in one run of `hypercache repair --deep`. */
export interface SaveAllowance {
  keys: number
  bytes: number
}

/** The key that holds the losing value, or why nothing was replaced. */
export type Replacement = { readonly savedAs: Buffer } | { readonly refusal: string }

const BACKUP_TTL_MS = 7 * 24 * 3600 * 1000
const FETCH_DEADLINE_MS = 5000
const FETCH_ATTEMPTS_MAX = 10
/** For every slot, some number below this bound hashes to it. */
const HASH_TAG_MAX = 200_000
const NOT_WRITABLE = 'the key was removed, or this node no longer serves it'

export class ScrubRepair {
  readonly #context: ScrubContext

  constructor(context: ScrubContext) {
    this.#context = context
  }

  /** Writes the primary's value to all replicas. Returns why that is not possible now, or undefined. */
  replaceReplicas(name: SlottedKey): string | undefined {
    const { effects, space } = this.#context
    const ref = this.#findWritable(name)
    if (ref === 0) return NOT_WRITABLE
    this.#write(() => {
      space.restamp(ref)
      effects.put(ref)
    })
    return undefined
  }

  /**
   * Replaces the primary's value with a replica's, and backs up the old value in the same atomic write. Calls `done`
   * asynchronously.
   */
  replacePrimary(
    name: SlottedKey,
    sourceId: string,
    allowance: SaveAllowance,
    done: (replacement: Replacement) => void,
    attempt = 1,
  ): void {
    const { logWriter, peers, space } = this.#context
    const body = new ByteWriter()
    writeKeyName(name, body)
    const onOutcome = (outcome: OutcomeOf<'scrub-value'>): void => {
      if (outcome.kind === 'failed') return done({ refusal: 'the replica did not send its value' })
      const ref = this.#findWritable(name)
      if (ref === 0) return done({ refusal: NOT_WRITABLE })
      // Installing an older version would undo the writes made since.
      const [version, term] = outcome.fields
      if (version === space.entries.versionOf(ref) && term === space.entries.termOf(ref))
        return done(this.#install(name, ref, outcome.body, allowance))
      if (attempt < FETCH_ATTEMPTS_MAX)
        return this.replacePrimary(name, sourceId, allowance, done, attempt + 1)
      done({ refusal: 'the key is being written continuously: repeat the repair during CLIENT PAUSE WRITE' })
    }
    logWriter.flush()
    peers.request(sourceId, verbs.scrubValue, [], body.bytes, FETCH_DEADLINE_MS, onOutcome, 0, body.length)
  }

  #install(name: SlottedKey, losingRef: number, entry: Buffer, allowance: SaveAllowance): Replacement {
    const { effects, node, space } = this.#context
    const { database, key } = name
    if (allowance.keys <= 0 || allowance.bytes <= 0)
      return { refusal: 'this run has reached its limit of saved values: repeat the repair' }
    const losingBytes = space.entries.bytesOf(losingRef)
    const maxmemory = node.config.number('maxmemory')
    if (maxmemory !== 0 && space.usedBytes() + losingBytes > maxmemory)
      return { refusal: 'there is not enough memory to save its value: raise maxmemory' }
    const savedAs = savedKeyOf(space, name, space.entries.versionOf(losingRef))
    const payload = dumpOf(space, losingRef)
    if (savedAs === undefined || payload === undefined || entry.length + payload.length > payloadBytesMax)
      return { refusal: 'its value cannot be saved: write or delete the key yourself' }
    // As in RESTORE, build the new entry before removing the old one, since that is the only way to validate its bytes.
    const winningRef = readEntry(space, database, key, 0, key.length, new ByteReader(entry, 0, entry.length))
    if (winningRef === 0) return { refusal: 'the value of the replicas cannot be read' }
    this.#write(() => {
      space.remove(losingRef)
      space.changed(winningRef)
      effects.put(winningRef)
      const savedRef = space.setString(
        database,
        savedAs,
        0,
        savedAs.length,
        payload,
        0,
        payload.length,
        false,
      )
      space.setExpiry(savedRef, Math.floor(space.nowMs) + BACKUP_TTL_MS)
      effects.put(savedRef)
    })
    allowance.keys--
    allowance.bytes -= payload.length
    return { savedAs }
  }

  /** The entry, if this node may write it now; else 0. */
  #findWritable(name: SlottedKey): number {
    const { clock, roles, space } = this.#context
    space.nowMs = clock.wallMs()
    if (roles.roles[name.slot] !== SERVING || roles.isQuorumLost(name.slot)) return 0
    const ref = findEntry(space, name)
    if (ref !== 0) space.snapshots?.beforeChange(ref)
    return ref
  }

  /** Runs `change` as one command for which no client waits. */
  #write(change: () => void): void {
    change()
    this.#context.logWriter.forgetTouched()
  }
}

/**
 * Builds the backup key. Its hash tag maps to the original key's slot, so both are written atomically under any
 * placement.
 */
function savedKeyOf(space: Keyspace, { key, slot }: SlottedKey, version: number): Buffer | undefined {
  const prefix = Buffer.alloc(64)
  for (let tag = 0; tag < HASH_TAG_MAX; tag++) {
    if (space.groups.slotOf(prefix, 0, prefix.write(`{${tag}}`, 'latin1')) !== slot) continue
    const savedAs = Buffer.concat([Buffer.from(`{${tag}}hypercache-scrub:${version}:`), key])
    return space.groups.slotOf(savedAs, 0, savedAs.length) === slot ? savedAs : undefined
  }
  return undefined
}

/** Returns the DUMP payload, or undefined if the value is too corrupt to read. */
function dumpOf(space: Keyspace, ref: number): Buffer | undefined {
  const out = new ByteWriter()
  try {
    writePayload(space, ref, out)
  } catch {
    return undefined
  }
  return out.bytes.subarray(0, out.length)
}
