/**
 * The UDP probes of the failure detector (failure-detector.ts), and their replies. They are authenticated like every
 * datagram (sealed-datagram.ts). A reply echoes the sequence number of its probe, so replays are ignored.
 *
 *   u32 magic | f64 sequence | u8 length | sender id
 */
import { Buffer } from 'node:buffer'
import { isCount } from '../../gossip/index.ts'

export interface Probe {
  readonly isReply: boolean
  readonly sequence: number
  readonly senderId: string
}

const PROBE_MAGIC = 0x48434d50
const REPLY_MAGIC = 0x48434d52
const ID_AT = 13

export function encodeProbe({ isReply, senderId, sequence }: Probe): Uint8Array {
  const bytes = Buffer.alloc(ID_AT + senderId.length)
  bytes.writeUInt32BE(isReply ? REPLY_MAGIC : PROBE_MAGIC, 0)
  bytes.writeDoubleBE(sequence, 4)
  bytes.writeUInt8(senderId.length, ID_AT - 1)
  bytes.write(senderId, ID_AT, 'latin1')
  return bytes
}

/** Returns undefined if the datagram is neither a probe nor a reply. */
export function decodeProbe(datagram: Uint8Array): Probe | undefined {
  if (datagram[ID_AT - 1] !== datagram.length - ID_AT) return undefined
  const bytes = Buffer.from(datagram.buffer, datagram.byteOffset, datagram.byteLength)
  const magic = bytes.readUInt32BE(0)
  const sequence = bytes.readDoubleBE(4)
  if ((magic !== PROBE_MAGIC && magic !== REPLY_MAGIC) || !isCount(sequence)) return undefined
  return { isReply: magic === REPLY_MAGIC, sequence, senderId: bytes.toString('latin1', ID_AT) }
}
