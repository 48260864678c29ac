/**
 * Packs and unpacks integers and floats as big-endian bytes in Lua strings, for `struct` and `cmsgpack`.
 */
import { unsigned64 } from '../runtime/numbers.ts'

const bytes = Buffer.alloc(8)
const view = new DataView(bytes.buffer, bytes.byteOffset, 8)

export function packInteger(x: number, size: number): string {
  if (size === 1 && (x | 0) === x) return String.fromCharCode(x & 255)
  view.setBigUint64(0, unsigned64(x))
  return bytes.toString('latin1', Math.max(0, 8 - size)).padStart(size, '\0')
}

export function packFloat(x: number, size: number): string {
  if (size === 4) view.setFloat32(0, x)
  else view.setFloat64(0, x)
  // NaN is always negative in this engine.
  if (Number.isNaN(x)) bytes[0] = 255
  return bytes.toString('latin1', 0, size)
}

/** If `size` exceeds eight, only the last eight bytes are used. */
export function unpackInteger(text: string, at: number, size: number, isSigned: boolean): number {
  const start = at + Math.max(0, size - 8)
  const fill = isSigned && size > 0 && text.charCodeAt(start) >= 128 ? 255 : 0
  for (let i = 0, from = at + size - 8; i < 8; i++, from++)
    bytes[i] = from < start ? fill : text.charCodeAt(from)
  return (isSigned ? view.getInt32(0) : view.getUint32(0)) * 2 ** 32 + view.getUint32(4)
}

export function unpackFloat(text: string, at: number, size: number): number {
  for (let i = 0; i < size; i++) bytes[i] = text.charCodeAt(at + i)
  return size === 4 ? view.getFloat32(0) : view.getFloat64(0)
}
