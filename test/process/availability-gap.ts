/*
 * Measures how long a failed node's keys are unwritable, as seen by clients of another node.
 *
 * Clients increment counters continuously. The gap is the longest interval between two successes on any key whose
 * primary failed, so it reflects the last key to recover rather than the first.
 */
import assert from 'node:assert/strict'
import type { MeshMember, MeshProcesses } from '../support/mesh-processes.ts'
import { Counting } from './mesh-counting.ts'
import { keysActedForBy } from './primaries.ts'

const COUNTERS = 60
/** Increments on each key, before and after the failure. */
const SUCCESSES = 20

export interface Gap {
  readonly gapMs: number
  readonly failedShare: number
  readonly story: string
}

/** Fails the first counter's primary and verifies that every acknowledged increment survives. */
export async function gapAfter(
  mesh: MeshProcesses,
  accident: (victim: MeshMember) => void | Promise<void>,
): Promise<Gap> {
  const [victim, target] = await mesh.primaryAndReplicas('counter:0')
  const counting = new Counting(target, COUNTERS, 1)
  await counting.progress(SUCCESSES)
  const its = await keysActedForBy(victim, counting.keys, target)
  assert.ok(its.length > 0, 'some counters live with the victim')
  const sinceMs = performance.now()
  await accident(victim)
  await counting.progress(SUCCESSES)
  await counting.stop()
  await counting.assertAllCounted(target)
  const { failedShare } = counting
  return { gapMs: counting.longestGapMs(sinceMs, its), failedShare, story: counting.describe() }
}
