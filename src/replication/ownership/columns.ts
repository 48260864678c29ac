/**
 * Checks on per-slot typed arrays that run natively instead of looping in JavaScript.
 */
import { compareBytes } from '../../../resp/index.ts'

type Column = Uint8Array | Uint16Array | Uint32Array | Float64Array

/** Checks that all values are equal by comparing the array with itself shifted by one element. */
export function isUniform({ BYTES_PER_ELEMENT, buffer, byteLength, byteOffset }: Column): boolean {
  const bytes = Buffer.from(buffer, byteOffset, byteLength)
  return compareBytes(bytes, BYTES_PER_ELEMENT, byteLength, bytes, 0, byteLength - BYTES_PER_ELEMENT) === 0
}
