/*
 * Compares memory in the last third of a run with the middle third. The first third is the warm-up, in which V8 compiles
 * rarely used code and buffers reach their working size.
 */

export interface Reading {
  readonly atMs: number
  readonly bytes: number
}

export interface Period {
  readonly startMs: number
  readonly endMs: number
}

/** A third without readings is NaN. */
export interface Thirds {
  readonly middleBytes: number
  readonly lastBytes: number
}

/** `select` is `Math.max` for the peak of each third, or `Math.min` for its lowest reading. */
export function thirdsOf(
  readings: readonly Reading[],
  { startMs, endMs }: Period,
  select: (a: number, b: number) => number,
): Thirds {
  const thirdMs = (endMs - startMs) / 3
  const bytesFrom = (fromMs: number): number => {
    const within = readings.filter(({ atMs }) => atMs >= fromMs && atMs < fromMs + thirdMs)
    return within.reduce((selected, { bytes }) => select(selected, bytes), within[0]?.bytes ?? Number.NaN)
  }
  return { middleBytes: bytesFrom(startMs + thirdMs), lastBytes: bytesFrom(startMs + 2 * thirdMs) }
}

/** A fraction, which is negative if memory has shrunk. */
export function growthOf({ lastBytes, middleBytes }: Thirds): number {
  return (lastBytes - middleBytes) / middleBytes
}
