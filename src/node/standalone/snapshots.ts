/**
 * Manages the point-in-time snapshots open on this node and enforces their limits. The keyspace only calls the snapshot
 * hooks while one is open, so writes have no overhead otherwise.
 */

import { encodeFunctionDump } from '../../redis/scripting/function-dump.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import { KeyspaceSnapshot, OVERFLOW, type SnapshotChunk } from '../../store/rdb/keyspace-snapshot.ts'
import { FOOTER_BYTES } from '../../store/rdb/rdb-bytes.ts'
import type { SnapshotHooks } from '../../store/snapshot-hooks.ts'

/** A snapshot on this node or on another one. */
export interface SnapshotReader {
  /** A 1 for each slot in the snapshot. */
  readonly slots: Uint8Array
  /** `done` gets the next chunk, which is valid during that call, or an error. The last chunk closes the snapshot. */
  read(done: (chunk: SnapshotChunk | string) => void): void
  close(): void
}

export interface SnapshotSource {
  /**
   * Opens a snapshot of the first requested slot and all other requested slots with the same primary. If all slots are
   * requested, it also includes the function libraries. `done` receives the reader or an error, and may be called
   * synchronously.
   */
  open(wanted: Uint8Array, done: (reader: SnapshotReader | string) => void): void
  /** Like `open` for all slots, but takes this node's own copy without asking any other node. */
  openOwnCopy(done: (reader: SnapshotReader | string) => void): void
}

interface OpenSnapshot {
  readonly snapshot: KeyspaceSnapshot
  /** The only node that may read it. */
  readonly readerId: string
  /** The number of bytes read so far. */
  offset: number
  lastReadMs: number
}

/** The reader id of this node's own clients. No peer has an empty id. */
export const THIS_NODE = ''
/** Each snapshot may hold one value of any size beyond its share of `bytesMax`, so a small node allows fewer at a time. */
const COUNT_MAX = 4
const NODE_BYTES_PER_SNAPSHOT = 512 * 2 ** 20
/**
 * A local reader scans in every event loop iteration, and a quorum write spans several iterations, so its steps must be short.
 * A remote reader pays a round trip for each step, during which clients are served.
 */
const LOCAL_SCAN_KEYS = 512
const TOO_MANY = 'too many snapshots are open on the primary: wait until another export has finished'
const UNKNOWN =
  'the primary no longer has the snapshot: it has restarted, or the snapshot was not read in time'

export class Snapshots implements SnapshotHooks, SnapshotSource {
  /** `bytesMax` is shared equally by the open snapshots. `idleMs` is longer than the time for which a client may stall. */
  readonly limits = { countMax: COUNT_MAX, bytesMax: 256 * 2 ** 20, idleMs: 90_000 }
  readonly counters = { refused: 0, overflowed: 0 }
  readonly #node: NodeState
  readonly #open = new Map<number, OpenSnapshot>()
  #lastId: number

  constructor(node: NodeState) {
    this.#node = node
    // Ids differ between runs, so that a reader from before a restart cannot resume with an unrelated snapshot.
    this.#lastId = Number.parseInt(node.runId.slice(0, 8), 16)
    const applyMemoryLimits = (): void => {
      const count = Math.floor(node.config.memoryBytes / NODE_BYTES_PER_SNAPSHOT)
      this.limits.countMax = Math.max(1, Math.min(COUNT_MAX, count))
    }
    applyMemoryLimits()
    node.config.onChange('maxmemory', applyMemoryLimits)
  }

  get count(): number {
    return this.#open.size
  }

  get heldBytes(): number {
    return this.#open.values().reduce((sum, { snapshot }) => sum + snapshot.heldBytes, 0)
  }

  /** Opens a snapshot on a standalone node, which owns all slots. `pause.run` waits for any long script to end. */
  open(wanted: Uint8Array, done: (reader: SnapshotReader | string) => void): void {
    this.#node.pause.run('data', () => {
      const id = this.begin(wanted.slice(), !wanted.includes(0), THIS_NODE)
      done(typeof id === 'string' ? id : this.localReader(id, wanted.slice()))
    })
  }

  openOwnCopy(done: (reader: SnapshotReader | string) => void): void {
    this.open(new Uint8Array(SLOT_COUNT).fill(1), done)
  }

  /** Returns the id of the new snapshot, or an error. Never call it inside a command or a long script. */
  begin(slots: Uint8Array, withFunctions: boolean, readerId: string): number | string {
    const { ports, scripting, space } = this.#node
    const { limits } = this
    if (this.count >= limits.countMax) {
      this.counters.refused++
      return TOO_MANY
    }
    const snapshot = new KeyspaceSnapshot(space, slots, ports.wallMs(), () => limits.bytesMax / this.count)
    if (withFunctions) {
      const dump = encodeFunctionDump(scripting.libraries.list().map(({ source }) => source))
      snapshot.addPrefix(dump.subarray(0, -FOOTER_BYTES))
    }
    const id = (this.#lastId = (this.#lastId + 1) >>> 0)
    if (this.count === 0) {
      space.snapshots = this
      // Turns off the fast path for replicated strings, which calls no hooks.
      space.watcherCount++
    }
    this.#open.set(id, { snapshot, readerId, offset: 0, lastReadMs: this.#monotonicMs() })
    return id
  }

  /** Returns the chunk at this offset, or an error. Never call it inside a command or a long script. */
  read(id: number, readerId: string, offset: number): SnapshotChunk | string {
    const open = this.#open.get(id)
    if (open?.readerId !== readerId || open.offset !== offset) return UNKNOWN
    const chunk = readerId === THIS_NODE ? open.snapshot.read(LOCAL_SCAN_KEYS) : open.snapshot.read()
    if (typeof chunk === 'string' || chunk.isLast) this.close(id, readerId)
    else open.offset += chunk.bytes.length
    open.lastReadMs = this.#monotonicMs()
    return chunk
  }

  close(id: number, readerId: string): void {
    const open = this.#open.get(id)
    if (open?.readerId !== readerId) return
    if (open.snapshot.error === OVERFLOW) this.counters.overflowed++
    this.#open.delete(id)
    if (this.count > 0) return
    this.#node.space.snapshots = null
    this.#node.space.watcherCount--
  }

  localReader(id: number, slots: Uint8Array): SnapshotReader {
    let offset = 0
    return {
      slots,
      read: (done) =>
        this.#node.pause.run('data', () => {
          const chunk = this.read(id, THIS_NODE, offset)
          if (typeof chunk !== 'string') offset += chunk.bytes.length
          done(chunk)
        }),
      close: () => this.close(id, THIS_NODE),
    }
  }

  /** Drops the snapshots whose reader has vanished. */
  closeIdle(): void {
    for (const [id, { lastReadMs, readerId }] of this.#open)
      if (this.#monotonicMs() - lastReadMs > this.limits.idleMs) this.close(id, readerId)
  }

  beforeChange(ref: number): void {
    for (const { snapshot } of this.#open.values()) snapshot.beforeChange(ref)
  }

  afterChange(ref: number): void {
    for (const { snapshot } of this.#open.values()) snapshot.afterChange(ref)
  }

  beforeRemove(ref: number): void {
    for (const { snapshot } of this.#open.values()) snapshot.beforeRemove(ref)
  }

  beforeClear(): void {
    for (const { snapshot } of this.#open.values()) snapshot.beforeClear()
  }

  #monotonicMs(): number {
    return this.#node.ports.monotonicUs() / 1000
  }
}
