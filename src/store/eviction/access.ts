/**
 * The 24-bit access word that eviction uses to rank entries. As in Redis, it holds either a clock in seconds (LRU), or
 * the minute of the last decay (16 bits) and a logarithmic counter (8 bits) for LFU.
 */
const LRU_CLOCK_MAX = 0xffffff
const LFU_INITIAL = 5

export function lruClock(nowMs: number): number {
  return Math.floor(nowMs / 1000) & LRU_CLOCK_MAX
}

export function idleSeconds(access: number, clock: number): number {
  return (clock - access) & LRU_CLOCK_MAX
}

function minutesOf(nowMs: number): number {
  return Math.floor(nowMs / 60_000) & 0xffff
}

/** Returns the LFU counter, decremented once for every `decayMinutes` since the last access. */
export function lfuCounter(access: number, nowMs: number, decayMinutes: number): number {
  const counter = access & 0xff
  if (decayMinutes === 0) return counter
  const elapsed = (minutesOf(nowMs) - (access >>> 8)) & 0xffff
  const steps = Math.floor(elapsed / decayMinutes)
  return steps > counter ? 0 : counter - steps
}

export function lfuWord(counter: number, nowMs: number): number {
  return (minutesOf(nowMs) << 8) | counter
}

/**
 * Returns the access word after one more access (Morris counter). `access` is -1 for a new entry; `random` is 32
 * uniform bits.
 */
export function lfuTouched(
  access: number,
  nowMs: number,
  decayMinutes: number,
  logFactor: number,
  random: number,
): number {
  if (access === -1) return lfuWord(LFU_INITIAL, nowMs)
  let counter = lfuCounter(access, nowMs, decayMinutes)
  if (counter < 255) {
    const base = Math.max(counter - LFU_INITIAL, 0)
    if ((random >>> 0) / 4294967296 < 1 / (base * logFactor + 1)) counter++
  }
  return lfuWord(counter, nowMs)
}
