/** Columns [Rule]: questions about an array with one value for each slot, answered without a loop in JavaScript. */

type Column = Uint8Array | Uint16Array | Uint32Array | Float64Array

/** True if all values are equal: then the column is equal to itself, shifted by one value. */
export function isUniform({ BYTES_PER_ELEMENT, buffer, byteLength, byteOffset }: Column): boolean {
  const bytes = Buffer.from(buffer, byteOffset, byteLength)
  return bytes.compare(bytes, BYTES_PER_ELEMENT, byteLength, 0, byteLength - BYTES_PER_ELEMENT) === 0
}
