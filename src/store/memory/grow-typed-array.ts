/**
 * Grows a typed array by copying it into a larger one.
 */
export function growTypedArray<T extends Uint8Array | Uint16Array | Uint32Array | Float64Array>(
  source: T,
  target: T,
): T {
  target.set(source)
  return target
}
