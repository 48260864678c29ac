/**
 * Busy notices: datagrams that show a busy node's process is still alive. A node with a blocked event loop cannot reply
 * to its peers and would be declared dead, so a separate thread (busy-thread.ts) sends these notices. They are
 * authenticated like every datagram (sealed-datagram.ts), and replays are ignored.
 *
 * The first notices say only that the process is alive, which satisfies the failure detector (failure-detector.ts) and
 * has no other effect. Short stalls are common, and must not keep suspending the peers' request deadlines. The magic
 * number distinguishes the two kinds.
 *
 *   u32 magic | f64 sent ms | f64 generation | u8 length | id
 */
import { Buffer } from 'node:buffer'
import { isCount } from '../../gossip/index.ts'
import type { Address } from './wires.ts'

export const NOTICE_INTERVAL_MS = 200

export interface BusyNotice {
  readonly id: string
  /** Process start time. Distinguishes a restarted node from its previous process. */
  readonly generation: number
  /** Read from the sender's monotonic clock. It only orders the notices of one process. */
  readonly sentMs: number
  /** The sender is alive, but does not ask its peers to wait for it. */
  readonly isAliveOnly?: boolean
}

/** Which peers the thread notifies while this node is busy, and for how long. */
export interface BusyPlan {
  /** Without a key, the notice is sent unauthenticated. */
  readonly peers: readonly { readonly address: Address; readonly key?: Uint8Array | undefined }[]
  readonly generation: number
  /** Maximum time to keep sending notices. */
  readonly limitMs: number
}

const MAGIC = 0x48434d42
const ALIVE_MAGIC = 0x48434d41
const ID_AT = 21

/** Passed to the thread as source text, so it may use only its arguments and JavaScript built-ins. */
export function encodeBusyNotice({ id, generation, isAliveOnly, sentMs }: BusyNotice): Uint8Array {
  const notice = new Uint8Array(21 + id.length)
  const view = new DataView(notice.buffer)
  view.setUint32(0, isAliveOnly ? 0x48434d41 : 0x48434d42)
  view.setFloat64(4, sentMs)
  view.setFloat64(12, generation)
  view.setUint8(20, id.length)
  for (let at = 0; at < id.length; at++) notice[21 + at] = id.charCodeAt(at)
  return notice
}

/** Returns undefined if the bytes are not a valid notice. */
export function decodeBusyNotice(bytes: Uint8Array): BusyNotice | undefined {
  if (bytes[ID_AT - 1] !== bytes.length - ID_AT) return undefined
  const notice = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const magic = notice.readUInt32BE(0)
  if (magic !== MAGIC && magic !== ALIVE_MAGIC) return undefined
  const [sentMs, generation] = [Math.floor(notice.readDoubleBE(4)), notice.readDoubleBE(12)]
  if (!isCount(sentMs)) return undefined
  const id = notice.toString('latin1', ID_AT)
  return { sentMs, generation, id, ...(magic === ALIVE_MAGIC && { isAliveOnly: true }) }
}

/** How long a notice is valid. Notices are sent every 200 ms, so this tolerates losing two. */
export const NOTICE_TTL_MS = 700

interface ReceivedNotice {
  readonly generation: number
  readonly sentMs: number
  readonly untilMs: number
}

/**
 * Tracks which peers have reported being busy. Notices expire quickly, so a process killed while busy is detected as
 * fast as any other. A notice is accepted only if it is newer than the last one from the same process, or comes from a
 * newer generation.
 */
export class BusyPeers {
  readonly counters = { noticesRefused: 0 }
  readonly #byId = new Map<string, ReceivedNotice>()

  /** Returns false for a stale or replayed notice. */
  onNotice({ generation, id, isAliveOnly, sentMs }: BusyNotice, nowMs: number): boolean {
    const last = this.#byId.get(id)
    if (
      last !== undefined &&
      (generation < last.generation || (generation === last.generation && sentMs <= last.sentMs))
    ) {
      this.counters.noticesRefused++
      return false
    }
    const untilMs = isAliveOnly ? (last?.untilMs ?? 0) : nowMs + NOTICE_TTL_MS
    this.#byId.set(id, { generation, sentMs, untilMs })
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
