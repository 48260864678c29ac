/**
 * Synchronizes one last-writer-wins catalog across all nodes.
 *
 * A node broadcasts its own changes immediately. To cover nodes that join or were offline, and senders that die
 * mid-broadcast, each node also compares digests with every peer that has not acknowledged its latest change. If they
 * differ, it sends the entries changed since that peer's last acknowledgment. An unchanged catalog generates no
 * traffic.
 *
 *   entries    { f64 version | u32 length | name | u8 0 = tombstone | u32 length | source | u32 count | contents }*
 *   contents   f64 retained bytes | { u32 length | name | u32 flags | u8 0 = none | u32 length | description }*
 *
 * `contents` is present only if the function count is nonzero.
 */
import { isCount } from '../../../../gossip/index.ts'
import {
  bytesOf,
  type Catalog,
  type CatalogEntry,
  type LibraryContents,
} from '../../../redis/scripting/catalog.ts'
import { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { FrameOf, PeerChannel } from '../../../transport/link-ports.ts'
import type { Verbs } from '../../../transport/verb-handlers.ts'
import type { Verb } from '../../../transport/verbs.ts'
import type { PeerPort } from '../../replication/peer-port.ts'

type CatalogVerb = 'scripts' | 'directives' | 'user-file'

export interface CatalogSyncPorts {
  readonly peers: PeerPort
  readonly handlers: Verbs
  readonly verb: Verb<CatalogVerb>
  /** Entries beyond this size are sent sequentially in further frames. */
  readonly frameBytes: number
  /** Whether the entry's name matches its source. */
  isValid(entry: CatalogEntry): boolean
  /** Whether a version is so far in the future that later changes could not supersede it. */
  isTooNew(version: number, isTrusted: boolean): boolean
  /** Called when all entries of a frame are merged, if they have changed the catalog. */
  onMerged?(): void
  /** Called after each accepted frame. If set, a frame is sent on every new link even when the catalog is empty. */
  onReceived?(peerId: string): void
  /** Returns the entry as this peer should see it, or undefined to withhold it. */
  filterForPeer?(peerId: string, entry: CatalogEntry): CatalogEntry | undefined
  /**
   * Authorizes a change from a peer authenticated with an edge key, the restricted credential of an edge node. If
   * omitted, all such changes are denied.
   */
  mayChange?(peerId: string, kind: ChangeKind): boolean
}

export type ChangeKind = 'put' | 'flush'

interface PeerProgress {
  /** The peer has all changes of this node's catalog up to this count. */
  changeCount: number
  isPending: boolean
  /** Number of upcoming repair passes that skip this peer. */
  skipCount: number
}

/** How long a node waits for a peer to confirm a change of a catalog. */
export const CONFIRMATION_TIMEOUT_MS = 4000
/** Repair passes to skip after a failed send. A peer at capacity refuses every attempt, and each can be many megabytes. */
const BACKOFF_PASSES = 10

export class CatalogSync {
  readonly catalog: Catalog
  readonly #ports: CatalogSyncPorts
  readonly #progress = new Map<string, PeerProgress>()

  constructor(catalog: Catalog, ports: CatalogSyncPorts) {
    this.catalog = catalog
    this.#ports = ports
    ports.handlers.bind(ports.verb.name, (from, frame) => this.#onEntries(from, frame))
  }

  onLinkUp(peerId: string): void {
    const progress = { changeCount: 0, isPending: false, skipCount: 0 }
    this.#progress.set(peerId, progress)
    // Skip the digest comparison: the entries must arrive before the first request that this node forwards.
    if (this.catalog.changeCount > 0 || this.#ports.onReceived !== undefined)
      this.#catchUp(peerId, progress, false)
  }

  onLinkDown(peerId: string): void {
    this.#progress.delete(peerId)
  }

  /** Compares with the peers that may lack a change. */
  repair(): void {
    for (const [peerId, progress] of this.#progress) {
      if (progress.skipCount > 0) progress.skipCount--
      else if (!progress.isPending && progress.changeCount < this.catalog.changeCount)
        this.#catchUp(peerId, progress, true)
    }
  }

  /** Sends the changes that the peer may lack, without waiting for the next repair. */
  sendChanges(peerId: string): void {
    const progress = this.#progress.get(peerId)
    if (progress !== undefined) this.#catchUp(peerId, progress, false)
  }

  /** `callback` receives the peer's digest, or undefined if the peer did not accept the entries. */
  send(
    peerId: string,
    entries: readonly CatalogEntry[],
    callback: (digest: number | undefined) => void,
  ): void {
    const { frameBytes, peers, filterForPeer, verb } = this.#ports
    const first = entries.slice(0, countWithin(entries, frameBytes))
    const body = encodeEntries(
      filterForPeer ? first.flatMap((entry) => filterForPeer(peerId, entry) ?? []) : first,
    )
    peers.request(peerId, verb, [this.catalog.flushVersion], body, CONFIRMATION_TIMEOUT_MS, (outcome) => {
      if (outcome.kind !== 'reply') callback(undefined)
      else if (first.length < entries.length) this.send(peerId, entries.slice(first.length), callback)
      else callback(outcome.fields[0])
    })
  }

  #onEntries(from: PeerChannel, { body, correlation, fields }: FrameOf<CatalogVerb>): void {
    const [flushVersion] = fields
    const { catalog } = this
    const entries = decodeEntries(body)
    if (!entries?.every(this.#ports.isValid)) return from.fail(correlation, 'malformed catalog entries')
    const newest = entries.reduce((max, { version }) => Math.max(max, version), flushVersion)
    if (this.#ports.isTooNew(newest, from.peer.edgeUser === undefined))
      return from.fail(correlation, 'a version is far ahead of the clock')
    if (from.peer.edgeUser !== undefined && !this.#isAuthorized(from.peer.id, entries, flushVersion))
      return from.fail(correlation, 'the user of this edge key may not make this change')
    const { changeCount } = catalog
    catalog.mergeFlush(flushVersion)
    const refused = entries.filter((entry) => !catalog.merge(entry))
    if (catalog.changeCount !== changeCount) this.#ports.onMerged?.()
    if (refused.length === 0) this.#ports.onReceived?.(from.peer.id)
    if (refused.length === 0) from.reply(correlation, [catalog.digest])
    else from.fail(correlation, 'script-cache-limit is reached')
  }

  /** An edge node also echoes entries it received from data nodes. Those are no-ops and need no permission. */
  #isAuthorized(peerId: string, entries: readonly CatalogEntry[], flushVersion: number): boolean {
    const isAllowed = (kind: ChangeKind): boolean => this.#ports.mayChange?.(peerId, kind) === true
    if (flushVersion > this.catalog.flushVersion && !isAllowed('flush')) return false
    return isAllowed('put') || !entries.some((entry) => this.catalog.isNewer(entry))
  }

  #catchUp(peerId: string, progress: PeerProgress, comparesFirst: boolean): void {
    const { changeCount, digest } = this.catalog
    progress.isPending = true
    this.send(peerId, comparesFirst ? [] : this.catalog.changedSince(progress.changeCount), (peerDigest) => {
      progress.isPending = false
      if (peerDigest === undefined) progress.skipCount = comparesFirst ? 0 : BACKOFF_PASSES
      else if (comparesFirst && peerDigest !== digest) this.#catchUp(peerId, progress, false)
      else progress.changeCount = changeCount
    })
  }
}

/** Returns how many leading entries fit in `bytesMax`. The first entry is always included. */
function countWithin(entries: readonly CatalogEntry[], bytesMax: number): number {
  let bytes = 0
  for (const [at, entry] of entries.entries()) {
    bytes += bytesOf(entry)
    if (at > 0 && bytes > bytesMax) return at
  }
  return entries.length
}

export function encodeEntries(entries: readonly CatalogEntry[]): Buffer {
  const out = new ByteWriter()
  for (const { contents, name, source, version } of entries) {
    out.f64(version)
    out.sizedText(name)
    out.u8(source === null ? 0 : 1)
    out.sizedText(source ?? '')
    out.u32(contents?.functions.length ?? 0)
    if (contents !== undefined) writeContents(contents, out)
  }
  return out.bytes.subarray(0, out.length)
}

function writeContents({ functions, keptBytes }: LibraryContents, out: ByteWriter): void {
  out.f64(keptBytes)
  for (const { description, flags, name } of functions) {
    out.sizedText(name)
    out.u32(flags)
    out.u8(description === undefined ? 0 : 1)
    out.sizedText(description ?? '')
  }
}

export function decodeEntries(body: Buffer): CatalogEntry[] | undefined {
  const input = new ByteReader(body, 0, body.length)
  const readText = (): string => {
    input.sized()
    return body.toString('latin1', input.start, input.stop)
  }
  const entries: CatalogEntry[] = []
  while (!input.isAtEnd) {
    const [version, name, hasSource, source] = [input.f64(), readText(), input.u8(), readText()]
    const count = input.u32()
    const keptBytes = count === 0 ? 0 : input.f64()
    const functions: LibraryContents['functions'][number][] = []
    while (functions.length < count && !input.isBroken) {
      const [name, flags, hasText, text] = [readText(), input.u32(), input.u8(), readText()]
      functions.push({ name, flags, description: hasText === 0 ? undefined : text })
    }
    if (input.isBroken || !Number.isSafeInteger(version) || !isCount(keptBytes)) return undefined
    const contents = count === 0 ? undefined : { functions, keptBytes }
    entries.push({ name, version, source: hasSource === 0 ? null : source, contents })
  }
  return entries
}
