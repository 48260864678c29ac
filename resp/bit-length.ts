/**
 * The number of binary digits of a non-negative BigInt, for exact floating-point arithmetic.
 */
const doubleBits = new DataView(new ArrayBuffer(8))

export function bitLength(size: bigint): number {
  if (size === 0n) return 0
  // The exponent of the nearest double is the answer, unless it may have been rounded up to a power of two or infinity.
  doubleBits.setFloat64(0, Number(size))
  const high = doubleBits.getUint32(0)
  if ((high & 0xfffff) !== 0) return (high >>> 20) - 1022
  const digits = size.toString(16)
  return digits.length * 4 - Math.clz32(Number.parseInt(digits[0]!, 16)) + 28
}
