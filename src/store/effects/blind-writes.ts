/**
 * Recognizes effects that fit any undamaged copy: those that set a string. The primary has given each a newer version than the key had.
 * Other effects may depend on the key's present value or version, or must be decoded before they are known to be valid.
 */
import { TYPE_STRING } from '../entry.ts'
import { argumentCountAt, EFFECT_HEADER_BYTES, EFFECT_PUT } from './effect-header.ts'

const LENGTH_BYTES = 4

/** Whether the bytes are a whole number of such effects. */
export function areBlindWrites(view: DataView, start: number, end: number): boolean {
  let at = start
  while (at + EFFECT_HEADER_BYTES + LENGTH_BYTES <= end) {
    if (view.getUint8(at) !== EFFECT_PUT || argumentCountAt(view, at) !== 2) return false
    at += EFFECT_HEADER_BYTES
    at += LENGTH_BYTES + view.getUint32(at, true)
    if (at + LENGTH_BYTES >= end || view.getUint8(at + LENGTH_BYTES) !== TYPE_STRING) return false
    at += LENGTH_BYTES + view.getUint32(at, true)
  }
  return at === end
}
