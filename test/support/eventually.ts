/*
 * Polls until a condition holds.
 *
 * The interval backs off, because each check costs the nodes CPU time and parallel tests share two cores.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'

const PAUSE_MS_MIN = 5
const PAUSE_MS_MAX = 250
/** The interval is this fraction of the elapsed time, so a wait overshoots by at most 20%. */
const PAUSE_SHARE = 0.2

/** `what` describes the condition in the timeout error. Pass a function to include the result of the last check. */
export async function eventually(
  what: string | (() => string),
  condition: () => boolean | Promise<boolean>,
  deadlineMs = 30_000,
): Promise<void> {
  const startMs = Date.now()
  while (!(await condition())) {
    const waitedMs = Date.now() - startMs
    if (waitedMs > deadlineMs)
      assert.fail(`not within ${deadlineMs} ms: ${typeof what === 'string' ? what : what()}`)
    await sleep(Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, waitedMs * PAUSE_SHARE)))
  }
}
