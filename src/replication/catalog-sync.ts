/**
 * Catalog sync [Machine]: keeps one catalog (loaded scripts, function libraries, users, or directives) equal on all nodes.
 *
 * A node sends its own changes to all peers at once. For what that misses - a node that joins or was away, a sender that died
 * halfway - each node compares digests with every peer that has not confirmed its latest change. If the digests differ, it sends
 * the entries that have changed since that peer last confirmed. A catalog without changes causes no traffic.
 *
 *   { f64 version | u32 length | name | u8 0 = tombstone | u32 length | source | u32 count | contents }*
 *   contents, if the count of functions is not 0: f64 kept bytes | { u32 length | name | u32 flags | u8 0 = none | u32 length | description }*
 */
import { isCount } from '../../gossip/index.ts'
import { bytesOf, type Catalog, type CatalogEntry, type LibraryContents } from '../scripting/catalog.ts'
import { ByteReader, ByteWriter } from '../store/byte-writer.ts'
import type { Arrival, Correspondent } from '../transport/link-ports.ts'
import type { Verbs } from '../transport/verb-handlers.ts'
import type { VerbRow } from '../transport/verbs.ts'
import type { PeerPort } from './peer-port.ts'

export interface CatalogSyncPorts {
  readonly peers: PeerPort
  readonly handlers: Verbs
  readonly verb: VerbRow
  /** Entries beyond this length follow in further frames, one after the other. Default: all leave in one frame. */
  readonly frameBytes?: number
  /** True if the name belongs to the source. */
  isValid(entry: CatalogEntry): boolean
  /** True if a version lies too far in the future: it would leave no room for later changes. */
  isTooNew?(version: number, isTrusted: boolean): boolean
  /** Called when all entries of a frame are merged, if they have changed the catalog. */
  onMerged?(): void
  /** Called after each frame that was taken. With it, a new link carries a frame also if the catalog is empty. */
  onHeard?(peerId: string): void
  /** The entry as this peer gets it; undefined: it must not get it. */
  shownTo?(peerId: string, entry: CatalogEntry): CatalogEntry | undefined
  /** May this peer make such a change? Without this port, a peer with an edge key may make none. */
  mayChange?(peerId: string, kind: ChangeKind): boolean
}

export type ChangeKind = 'put' | 'remove' | 'flush'

interface PeerProgress {
  /** The peer has all changes of this node's catalog up to this count. */
  changeCount: number
  isPending: boolean
  /** Repairs that leave this peer out. */
  restCount: number
}

const DEADLINE_MS = 4000
/** A peer without room refuses the entries each time, and they may have many megabytes. */
const REST_COUNT = 10

export class CatalogSync {
  readonly catalog: Catalog
  readonly #ports: CatalogSyncPorts
  readonly #progress = new Map<string, PeerProgress>()

  constructor(catalog: Catalog, ports: CatalogSyncPorts) {
    this.catalog = catalog
    this.#ports = ports
    ports.handlers.bind(ports.verb.name, (from, arrival) => this.#onEntries(from, arrival))
  }

  onLinkUp(peerId: string): void {
    const progress = { changeCount: 0, isPending: false, restCount: 0 }
    this.#progress.set(peerId, progress)
    // Without a comparison first: the entries must be there before the first request that this node forwards.
    if (this.catalog.changeCount > 0 || this.#ports.onHeard !== undefined)
      this.#catchUp(peerId, progress, false)
  }

  onLinkDown(peerId: string): void {
    this.#progress.delete(peerId)
  }

  /** Compares with the peers that may lack a change. */
  repair(): void {
    for (const [peerId, progress] of this.#progress) {
      if (progress.restCount > 0) progress.restCount--
      else if (!progress.isPending && progress.changeCount < this.catalog.changeCount)
        this.#catchUp(peerId, progress, true)
    }
  }

  /** `callback` gets the peer's digest, or undefined if the peer has not taken the entries. */
  send(
    peerId: string,
    entries: readonly CatalogEntry[],
    callback: (digest: number | undefined) => void,
  ): void {
    const { frameBytes = Number.POSITIVE_INFINITY, peers, shownTo, verb } = this.#ports
    const first = entries.slice(0, countWithin(entries, frameBytes))
    const body = encodeEntries(shownTo ? first.flatMap((entry) => shownTo(peerId, entry) ?? []) : first)
    peers.request(peerId, verb, [this.catalog.flushVersion], body, DEADLINE_MS, (outcome) => {
      if (outcome.kind !== 'answer') callback(undefined)
      else if (first.length < entries.length) this.send(peerId, entries.slice(first.length), callback)
      else callback(outcome.fields[0] as number)
    })
  }

  #onEntries(from: Correspondent, { body, correlation, fields }: Arrival): void {
    const { catalog } = this
    const entries = decodeEntries(body)
    if (!entries?.every(this.#ports.isValid)) return from.fail(correlation, 'malformed catalog entries')
    const newest = entries.reduce((most, { version }) => Math.max(most, version), fields[0] as number)
    if (this.#ports.isTooNew?.(newest, from.peer.edgeUser === undefined))
      return from.fail(correlation, 'a version is far ahead of the clock')
    if (from.peer.edgeUser !== undefined && !this.#mayMake(from.peer.id, entries, fields[0] as number))
      return from.fail(correlation, 'the user of this edge key may not make this change')
    const { changeCount } = catalog
    catalog.mergeFlush(fields[0] as number)
    const refused = entries.filter((entry) => !catalog.merge(entry))
    if (catalog.changeCount !== changeCount) this.#ports.onMerged?.()
    if (refused.length === 0) this.#ports.onHeard?.(from.peer.id)
    if (refused.length === 0) from.answer(correlation, [catalog.digest])
    else from.fail(correlation, 'script-cache-limit is reached')
  }

  /** An edge node also sends back what it has got from data nodes. That changes nothing, so it needs no permission. */
  #mayMake(peerId: string, entries: readonly CatalogEntry[], flushVersion: number): boolean {
    const may = (kind: ChangeKind): boolean => this.#ports.mayChange?.(peerId, kind) === true
    if (flushVersion > this.catalog.flushVersion && !may('flush')) return false
    return entries.every(
      (entry) => !this.catalog.isNews(entry) || may(entry.source === null ? 'remove' : 'put'),
    )
  }

  #catchUp(peerId: string, progress: PeerProgress, comparesFirst: boolean): void {
    const { changeCount, digest } = this.catalog
    progress.isPending = true
    this.send(peerId, comparesFirst ? [] : this.catalog.changedSince(progress.changeCount), (theirs) => {
      progress.isPending = false
      if (theirs === undefined) progress.restCount = comparesFirst ? 0 : REST_COUNT
      else if (comparesFirst && theirs !== digest) this.#catchUp(peerId, progress, false)
      else progress.changeCount = changeCount
    })
  }
}

/** How many of the first entries fit into so many bytes. The first one always does. */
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
