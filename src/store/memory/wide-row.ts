/**
 * Grows a typed array by copying it into a larger one.
 */
export function widened<Row extends Uint8Array | Uint16Array | Uint32Array | Float64Array>(
  narrow: Row,
  wide: Row,
): Row {
  wide.set(narrow)
  return wide
}
