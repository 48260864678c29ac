/*
 * Eventually: waits until a claim about other processes is true.
 *
 * The pause between two checks grows. A check costs the nodes processor time, and tests that run side by side share two cores.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'

const PAUSE_MS_MIN = 5
const PAUSE_MS_MAX = 250
/** A pause is this share of the time that has passed, so a wait ends at most a fifth late. */
const PAUSE_SHARE = 0.2

/** `what` may be a function, which then describes the last check. */
export async function eventually(
  what: string | (() => string),
  claim: () => boolean | Promise<boolean>,
  deadlineMs = 10_000,
): Promise<void> {
  const startMs = Date.now()
  while (!(await claim())) {
    const waitedMs = Date.now() - startMs
    if (waitedMs > deadlineMs)
      assert.fail(`not within ${deadlineMs} ms: ${typeof what === 'string' ? what : what()}`)
    await sleep(Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, waitedMs * PAUSE_SHARE)))
  }
}
