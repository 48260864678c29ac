/**
 * Aligns periodic work to multiples of its interval. A process wakeup costs more than most periodic work, so tasks with
 * the same interval run together, within a process and across the mesh (clock.ts).
 */

/** A timer that fires this early belongs to the round that is about to begin. */
const EARLY_MS = 10

export function nextRoundMs(nowMs: number, intervalMs: number): number {
  return (Math.floor((nowMs + EARLY_MS) / intervalMs) + 1) * intervalMs
}
