/**
 * What a `shard` frame says besides its message (message-codec.ts), which follows it in the body.
 *
 *   f64 sender | f64 addressee | f64 visible index | i32 key0 | i32 key1 | u8 awaited
 */

import type { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import type { HashSecret } from '../../../store/index/hash-slot.ts'
import { countAt } from './codec.ts'

export const ENVELOPE_BYTES = 33

export interface Envelope {
  /** A reply is waiting for the ack of this append. */
  isAwaited: boolean
  /** All other lease holders have the entries up to this index (replication/leases/granted-leases.ts). 0 if there are no holders. */
  visibleIndex: number
}

/** The secret is that by which the sender hashes its keys. It changes when the sender adopts its primary's. */
export class ReceivedEnvelope implements Envelope, HashSecret {
  /** Storage IDs (members/member-links.ts). */
  sender = 0
  addressee = 0
  visibleIndex = 0
  key0 = 0
  key1 = 0
  isAwaited = false

  read(input: ByteReader): void {
    const { position: at, view } = input
    if (!input.skip(ENVELOPE_BYTES)) return
    this.sender = view.getFloat64(at, true)
    this.addressee = view.getFloat64(at + 8, true)
    this.visibleIndex = countAt(input, at + 16)
    this.key0 = view.getInt32(at + 24, true)
    this.key1 = view.getInt32(at + 28, true)
    this.isAwaited = view.getUint8(at + 32) === 1
  }
}

export function writeEnvelope(
  out: ByteWriter,
  sender: { readonly storageId: number },
  addressee: { readonly storageId: number },
  secret: HashSecret,
  envelope: Envelope,
): void {
  const at = out.extend(ENVELOPE_BYTES)
  const { view } = out
  view.setFloat64(at, sender.storageId, true)
  view.setFloat64(at + 8, addressee.storageId, true)
  view.setFloat64(at + 16, envelope.visibleIndex, true)
  view.setInt32(at + 24, secret.key0, true)
  view.setInt32(at + 28, secret.key1, true)
  view.setUint8(at + 32, envelope.isAwaited ? 1 : 0)
}
