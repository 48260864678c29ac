/*
 * Records the size of every buffer that a function allocates with `Buffer.allocUnsafeSlow`.
 *
 * V8 counts off-heap memory toward its GC threshold, so allocating a buffer per request causes frequent full
 * collections.
 */
export function recordAllocations(run: () => void): number[] {
  const lengths: number[] = []
  const allocate = Buffer.allocUnsafeSlow
  Buffer.allocUnsafeSlow = (length) => {
    lengths.push(length)
    return allocate(length)
  }
  try {
    run()
  } finally {
    Buffer.allocUnsafeSlow = allocate
  }
  return lengths
}
