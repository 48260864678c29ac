/*
 * Records the size of every buffer that a function allocates with `Buffer.allocUnsafeSlow`.
 *
 * V8 counts off-heap memory toward its GC threshold, so allocating a buffer per request causes frequent full
 * collections.
 */
export function buffersMade(run: () => void): number[] {
  const lengths: number[] = []
  const make = Buffer.allocUnsafeSlow
  Buffer.allocUnsafeSlow = (length) => {
    lengths.push(length)
    return make(length)
  }
  try {
    run()
  } finally {
    Buffer.allocUnsafeSlow = make
  }
  return lengths
}
