/**
 * Busy notice [Rule]: the datagram by which a busy node says that its process is alive. A node with a blocked event loop
 * replies to no peer, and its peers would take it for dead. So a separate thread (busy-thread.ts) tells the peers that the
 * node is busy. Only a node with the mesh secret can make a notice, and peers ignore a replayed notice.
 *
 *   u32 magic | f64 wall ms | f64 birth | u8 length | id | HMAC-SHA256 of all before
 */
import { Buffer } from 'node:buffer'
import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import type { Address } from './wires.ts'

export interface BusyNotice {
  readonly id: string
  /** When the node's process started: tells a restarted node from its former process. */
  readonly birth: number
  readonly wallMs: number
}

/** Which peers the thread notifies while this node is busy, and for how long. */
export interface BusyPlan {
  readonly peers: readonly Address[]
  readonly birth: number
  /** Longest time to send notices. */
  readonly limitMs: number
}

const MAGIC = 0x48434d42
const ID_AT = 21
const MAC_BYTES = 32

export function busyNoticeKey(cluster: string, secret: string): Buffer {
  return createHash('sha256').update(`busy\0${cluster}\0${secret}`).digest()
}

/** The thread gets this function as text, so it may use nothing but its arguments and JavaScript built-ins. */
export function encodeBusyNotice(
  { id, birth, wallMs }: BusyNotice,
  key: Uint8Array,
  hmac: typeof createHmac,
): Uint8Array {
  const macAt = 21 + id.length
  const notice = new Uint8Array(macAt + 32)
  const view = new DataView(notice.buffer)
  view.setUint32(0, 0x48434d42)
  view.setFloat64(4, wallMs)
  view.setFloat64(12, birth)
  view.setUint8(20, id.length)
  for (let at = 0; at < id.length; at++) notice[21 + at] = id.charCodeAt(at)
  notice.set(hmac('sha256', key).update(notice.subarray(0, macAt)).digest(), macAt)
  return notice
}

export function isBusyNotice(bytes: Uint8Array): boolean {
  return bytes.length > ID_AT + MAC_BYTES && bufferOver(bytes).readUInt32BE(0) === MAGIC
}

/** Undefined: not a notice, or its sender does not have the secret of this mesh. */
export function decodeBusyNotice(bytes: Uint8Array, key: Uint8Array): BusyNotice | undefined {
  const notice = bufferOver(bytes)
  const end = notice.length - MAC_BYTES
  if (!isBusyNotice(bytes) || notice[ID_AT - 1] !== end - ID_AT) return undefined
  const mac = createHmac('sha256', key).update(notice.subarray(0, end)).digest()
  if (!timingSafeEqual(mac, notice.subarray(end))) return undefined
  return {
    wallMs: notice.readDoubleBE(4),
    birth: notice.readDoubleBE(12),
    id: notice.toString('latin1', ID_AT, end),
  }
}

function bufferOver(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Notices come every 200 ms; one or two may be lost. */
export const NOTICE_MS = 700

interface Heard {
  readonly birth: number
  readonly wallMs: number
  readonly untilMs: number
}

/**
 * Which peers have said that they are busy. A notice is valid for a moment only, so a process that is stopped while it is busy is
 * detected as fast as any other. A notice counts only if it is later than the last one of the same process, or comes from a later
 * process of the node.
 */
export class BusyPeers {
  readonly counters = { noticesRefused: 0 }
  readonly #byId = new Map<string, Heard>()

  /** False: the notice is not later than one received before. */
  onNotice({ birth, id, wallMs }: BusyNotice, nowMs: number): boolean {
    const last = this.#byId.get(id)
    if (last !== undefined && (birth < last.birth || (birth === last.birth && wallMs <= last.wallMs))) {
      this.counters.noticesRefused++
      return false
    }
    this.#byId.set(id, { birth, wallMs, untilMs: nowMs + NOTICE_MS })
    return true
  }

  isBusy(id: string, nowMs: number): boolean {
    return (this.#byId.get(id)?.untilMs ?? 0) > nowMs
  }

  isAnyBusy(nowMs: number): boolean {
    for (const { untilMs } of this.#byId.values()) if (untilMs > nowMs) return true
    return false
  }

  forget(id: string): void {
    this.#byId.delete(id)
  }
}
