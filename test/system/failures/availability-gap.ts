/*
 * Measures how long a failed node's keys are unwritable, as seen by clients of another node.
 *
 * Clients increment counters continuously. The gap is the longest interval between two successes on any key whose
 * primary failed, so it reflects the last key to recover rather than the first.
 */
import assert from 'node:assert/strict'
import type { MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { CounterClients } from '../mesh/mesh-counting.ts'
import { keysWithPrimary } from '../mesh/primaries.ts'

const COUNTERS = 60
/** Increments on each key, before and after the failure. */
const SUCCESSES = 20

export interface Gap {
  readonly gapMs: number
  readonly failureRate: number
  readonly summary: string
}

/** Fails the first counter's primary and verifies that every acknowledged increment survives. */
export async function gapAfter(
  mesh: MeshProcesses,
  injectFault: (victim: MeshMember) => void | Promise<void>,
): Promise<Gap> {
  const [victim, target] = await mesh.primaryAndReplicas('counter:0')
  const clients = new CounterClients(target, COUNTERS, 1)
  await clients.progress(SUCCESSES)
  const victimKeys = await keysWithPrimary(victim, clients.keys, target)
  assert.ok(victimKeys.length > 0, 'some counters live with the victim')
  const sinceMs = performance.now()
  await injectFault(victim)
  await clients.progress(SUCCESSES)
  await clients.stop()
  await clients.assertAllCounted(target)
  const { failureRate } = clients
  return { gapMs: clients.longestGapMs(sinceMs, victimKeys), failureRate, summary: clients.describe() }
}
