/**
 * Checks on per-slot typed arrays that run natively instead of looping in JavaScript.
 */

type Column = Uint8Array | Uint16Array | Uint32Array | Float64Array

/** Checks that all values are equal by comparing the array with itself shifted by one element. */
export function isUniform({ BYTES_PER_ELEMENT, buffer, byteLength, byteOffset }: Column): boolean {
  const bytes = Buffer.from(buffer, byteOffset, byteLength)
  return bytes.compare(bytes, BYTES_PER_ELEMENT, byteLength, 0, byteLength - BYTES_PER_ELEMENT) === 0
}
