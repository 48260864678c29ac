/**
 * Key finder for requests of the form `numkeys key [key ...]`.
 */
import type { Call } from './call.ts'

/** Appends the indices of the keys that follow `numkeys` at argument `at`. Appends nothing if `numkeys` is invalid. */
export function keysAfterCount(call: Call, at: number, into: number[]): void {
  const keyCount = call.integer(at)
  if (!(keyCount >= 1) || at + keyCount >= call.args.count) return
  for (let i = at + 1; i <= at + keyCount; i++) into.push(i)
}
