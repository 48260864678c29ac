/**
 * Tracks the status of each peer from three sources: gossip (liveness and metadata), links (up or refused), and traffic
 * (when the peer was last seen).
 *
 * Each node's gossip metadata announces its client address and whether it has caught up on its copies, or needs
 * none. Who votes and who is elected is decided by the shards, not by this status.
 */
import type { MemberRecord } from '../../../gossip/index.ts'
import { areFingerprints } from '../../config/index.ts'
import { DISK_CONDITIONS, type DiskStatus } from '../../redis/session/disk.ts'

export interface NodeMeta {
  readonly clientPort: number
  readonly httpPort: number
  readonly tlsPort?: number
  readonly httpsPort?: number
  readonly hasCaughtUp: boolean
  /** The node ranks after the other owners of its slots (src/node/failover/automatic-failover.ts). */
  readonly isSlow?: boolean
  /** The node is shutting down, but stays an owner. */
  readonly hasResigned?: boolean
  /** The node would bootstrap a new mesh after a restart, so the members keep dialing it. */
  readonly isSeedless?: boolean
  /** Absent if the node has a healthy disk, or none. */
  readonly disk?: DiskStatus
  readonly host: string
  readonly name: string
  /** Hashes of the config directives that must match on all nodes (config/mesh-wide.ts), if known. */
  readonly marks?: string | undefined
  /** Which of its machine's addresses the node listens on in addition to `host` (session/announced-address.ts). */
  readonly listensOnAll?: number
  /** cluster-announce-hostname */
  readonly hostname?: string
}

const CAUGHT_UP = 1
const SLOW = 2
const SEEDLESS = 4
const RESIGNED = 8
/** The flags also hold the disk status: one bit, and above it the index of the condition. */
const WITHDRAWN = 16
const CONDITION_SHIFT = 5
const CONDITION_MASK = 7
const HEALTHY_DISK: DiskStatus = { condition: 'ok', isWithdrawn: false }
const NO_NODE_META: NodeMeta = { clientPort: 0, httpPort: 0, hasCaughtUp: false, host: '', name: '' }

/** Encodes a positional array, because the metadata must fit in one datagram with the rest of the member record. */
export function encodeNodeMeta(nodeMeta: NodeMeta): Buffer {
  const { clientPort, host, hostname = '', httpPort, hasCaughtUp, listensOnAll = 0, marks, name } = nodeMeta
  const flags =
    (hasCaughtUp ? CAUGHT_UP : 0) |
    (nodeMeta.isSlow ? SLOW : 0) |
    (nodeMeta.hasResigned ? RESIGNED : 0) |
    diskFlagsOf(nodeMeta) |
    (nodeMeta.isSeedless ? SEEDLESS : 0)
  const fields = [1, clientPort, httpPort, flags, host, name, marks ?? '', listensOnAll, hostname]
  fields.push(nodeMeta.tlsPort ?? 0, nodeMeta.httpsPort ?? 0)
  while (fields.length > 7 && (fields.at(-1) === '' || fields.at(-1) === 0)) fields.pop()
  return Buffer.from(JSON.stringify(fields), 'utf8')
}

/** Returns empty metadata for malformed input. */
export function decodeNodeMeta(meta: Uint8Array): NodeMeta {
  try {
    const fields: unknown = JSON.parse(Buffer.from(meta).toString('utf8'))
    if (!Array.isArray(fields) || fields[0] !== 1) return NO_NODE_META
    const [, clientPort, httpPort, flags, host, name, marks, all, hostname, tlsPort, httpsPort] =
      fields as unknown[]
    const isValid =
      isPort(clientPort) && isPort(httpPort) && typeof host === 'string' && typeof name === 'string'
    if (!isValid) return NO_NODE_META
    return {
      clientPort,
      httpPort,
      ...(isPort(tlsPort) && { tlsPort }),
      ...(isPort(httpsPort) && { httpsPort }),
      hasCaughtUp: (Number(flags) & CAUGHT_UP) !== 0,
      ...((Number(flags) & SLOW) !== 0 && { isSlow: true }),
      ...((Number(flags) & RESIGNED) !== 0 && { hasResigned: true }),
      isSeedless: (Number(flags) & SEEDLESS) !== 0,
      ...diskOfFlags(Number(flags)),
      host,
      name,
      marks: areFingerprints(marks) ? marks : undefined,
      listensOnAll: typeof all === 'number' ? all : 0,
      hostname: typeof hostname === 'string' ? hostname : '',
    }
  } catch {
    return NO_NODE_META
  }
}

function diskFlagsOf({ disk = HEALTHY_DISK }: NodeMeta): number {
  return (DISK_CONDITIONS.indexOf(disk.condition) << CONDITION_SHIFT) | (disk.isWithdrawn ? WITHDRAWN : 0)
}

function diskOfFlags(flags: number): Pick<NodeMeta, 'disk'> {
  const condition = DISK_CONDITIONS[(flags >> CONDITION_SHIFT) & CONDITION_MASK] ?? 'ok'
  return condition === 'ok' ? {} : { disk: { condition, isWithdrawn: (flags & WITHDRAWN) !== 0 } }
}

function isPort(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) <= 65535
}

export interface PeerStatus {
  readonly id: string
  record: MemberRecord
  nodeMeta: NodeMeta
  isAlive: boolean
  isLinkUp: boolean
  /**
   * The peer has stopped responding, or a connection attempt showed that its process has exited. Cleared when a link comes up
   * again.
   */
  isLost: boolean
  /** When the first dial failed since the peer's process last had a link. */
  firstFailedDialMs?: number | undefined
  lastSeenMs: number
}

/** As long as a link may be silent. */
const DIALS_FAILING_MS_MAX = 2000

export class PeerStatuses {
  localDisk = HEALTHY_DISK
  isLocalSlow = false
  readonly #byId = new Map<string, PeerStatus>()
  readonly #selfId: string
  readonly #hasSelfCaughtUp: () => boolean
  readonly #lastHeartbeatMs: (id: string) => number | undefined

  /** `lastHeartbeatMs` returns the monotonic time of a peer's last heartbeat. */
  constructor(
    selfId: string,
    hasSelfCaughtUp: () => boolean,
    lastHeartbeatMs: (id: string) => number | undefined,
  ) {
    this.#selfId = selfId
    this.#hasSelfCaughtUp = hasSelfCaughtUp
    this.#lastHeartbeatMs = lastHeartbeatMs
  }

  get(id: string): PeerStatus | undefined {
    return this.#byId.get(id)
  }

  all(): IterableIterator<PeerStatus> {
    return this.#byId.values()
  }

  onGossip(record: MemberRecord, isAlive: boolean): void {
    const known = this.#byId.get(record.id)
    const nodeMeta = decodeNodeMeta(record.meta)
    if (known === undefined) {
      const initial = {
        isLinkUp: false,
        isLost: false,
        lastSeenMs: Number.NEGATIVE_INFINITY,
      }
      this.#byId.set(record.id, { id: record.id, record, nodeMeta, isAlive, ...initial })
      return
    }
    if (known.record.generation !== record.generation) {
      known.isLost = false
      known.firstFailedDialMs = undefined
    }
    known.record = record
    known.nodeMeta = nodeMeta
    known.isAlive = isAlive
  }

  forget(id: string): void {
    this.#byId.delete(id)
  }

  onLinkUp(id: string, nowMs: number): void {
    const known = this.#byId.get(id)
    if (known === undefined) return
    known.isLinkUp = true
    known.isLost = false
    known.firstFailedDialMs = undefined
    known.lastSeenMs = nowMs
  }

  onLinkDown(id: string, isLost: boolean): void {
    const known = this.#byId.get(id)
    if (known === undefined) return
    known.isLinkUp = false
    known.isLost ||= isLost
  }

  /**
   * A peer whose dials keep failing is lost even if none is refused. Gossip may still reach it over UDP, so it would
   * otherwise remain the primary of slots that nobody can send it.
   */
  onDialFailed(id: string, wasRefused: boolean, nowMs: number): void {
    const known = this.#byId.get(id)
    if (known === undefined) return
    known.firstFailedDialMs ??= nowMs
    this.onLinkDown(id, wasRefused || nowMs - known.firstFailedDialMs >= DIALS_FAILING_MS_MAX)
  }

  mayHold(id: string): boolean {
    if (id === this.#selfId) return true
    const known = this.#byId.get(id)
    return known?.isAlive === true && !known.isLost
  }

  diskOf(id: string): DiskStatus {
    return id === this.#selfId ? this.localDisk : (this.#byId.get(id)?.nodeMeta.disk ?? HEALTHY_DISK)
  }

  isSlow(id: string): boolean {
    return id === this.#selfId ? this.isLocalSlow : this.#byId.get(id)?.nodeMeta.isSlow === true
  }

  isWithdrawn(id: string): boolean {
    return this.diskOf(id).isWithdrawn
  }

  mayBePrimary(id: string): boolean {
    if (id === this.#selfId) return this.#hasSelfCaughtUp()
    return this.mayHold(id) && this.#byId.get(id)!.nodeMeta.hasCaughtUp
  }

  lastSeenMs(id: string): number {
    const lastSeenMs = this.#byId.get(id)?.lastSeenMs ?? Number.NEGATIVE_INFINITY
    return Math.max(lastSeenMs, this.#lastHeartbeatMs(id) ?? Number.NEGATIVE_INFINITY)
  }
}
