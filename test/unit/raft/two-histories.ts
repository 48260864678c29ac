/*
 * The last phase of a fuzzer run (fuzzer.ts). The cluster is partitioned, and one side forgets the other, or each does. Both go on
 * under load, and then meet again. Until a history is discarded, no acknowledged write may be erased, and at most one side may
 * serve a slot. Afterward the cluster must converge.
 */
import assert from 'node:assert/strict'
import type { NodeId } from '../../../src/raft/member.ts'
import { ALL_SLOT_NUMBERS, type Write } from './invariants.ts'
import type { CheckedRun } from './progress-checks.ts'
import type { ToyCluster } from './toy-cluster.ts'

const APART_MS_MAX = 6000
/** Several round trips at the longest latency. */
const MEETING_MS = 3000
const CONVERGE_MS_MAX = 600_000

/** Returns what has happened, for the coverage. */
export function checkTwoHistories(run: CheckedRun): string[] {
  const { cluster, liveIds, prng } = run
  if (liveIds.length < 2) return []
  const shuffled = prng.shuffled(liveIds)
  const leftCount = prng.between(1, liveIds.length - 1)
  const [left, right] = [shuffled.slice(0, leftCount), shuffled.slice(leftCount)]
  const isUnattended = prng.chance(0.3)
  run.trace?.(`${cluster.nowMs} FORGET ${right} AT ${left}`)
  cluster.invariants.allowsTwoHistories = true
  cluster.desire({ mayDiscardHistory: isUnattended })
  cluster.cut(left.join(''))
  goOnWithout(cluster, left, right)
  if (prng.chance(0.4)) goOnWithout(cluster, right, left)
  const writes: Write[] = []
  for (const endMs = cluster.nowMs + prng.between(0, APART_MS_MAX); cluster.nowMs < endMs; cluster.tick()) {
    const slot = prng.pick(ALL_SLOT_NUMBERS)
    const write = cluster.tryWrite(prng.pick(liveIds), [['add', `0:${slot}:k0`, 1]], slot)
    if (write !== null && prng.chance(0.3)) cluster.tick()
    if (write !== null) writes.push(write)
  }

  run.trace?.(`${cluster.nowMs} MEET\n${cluster.describe()}`)
  cluster.heal()
  cluster.runFor(MEETING_MS)
  cluster.desire({})
  const nodes = [...cluster.nodes.values()]
  const overruled = nodes.filter(({ table }) => table.isOverruled)
  const events =
    new Set(overruled.map(({ table }) => table.historyId)).size > 1 ? ['both sides overruled'] : []
  if (!isUnattended) {
    assertNothingErased(cluster, writes)
    assertOneSideServes(cluster)
  }
  for (let round = 0; !isUnattended && round < liveIds.length; round++) {
    const conflicting = [...cluster.nodes.values()].filter(({ table }) => table.conflicts.size > 0)
    if (conflicting.length === 0) break
    events.push('history discarded')
    cluster.discardHistoryOf(prng.pick(conflicting).id)
    cluster.runFor(MEETING_MS)
  }
  cluster.converge(CONVERGE_MS_MAX)
  return events
}

function goOnWithout(cluster: ToyCluster, side: readonly NodeId[], others: readonly NodeId[]): void {
  cluster.forget(side.join(''), others.join(''))
  const shards = cluster.plan.shards.map(({ slots }) => ({ slots, owners: side }))
  const plan = { ...cluster.plan, shards, unlisted: others, needsSecondCopy: side.length > 1 }
  for (const id of side) cluster.node(id).plan = plan
}

function assertNothingErased(cluster: ToyCluster, writes: readonly Write[]): void {
  for (const write of writes.filter(({ outcome }) => outcome === 'committed'))
    for (const slot of write.previous.keys())
      assert.ok(
        cluster.nodes.values().some((node) => cluster.invariants.hasWrite(node, slot, write)),
        `I9: write ${write.number} of ${write.node.self} was erased\n${cluster.describe()}`,
      )
}

function assertOneSideServes(cluster: ToyCluster): void {
  for (const slot of ALL_SLOT_NUMBERS) {
    const serving = [...cluster.nodes.values()].filter(
      (node) => node.shardOf(slot)?.primary?.readObstacle === null,
    )
    assert.ok(serving.length <= 1, `I5: two sides still serve slot ${slot}\n${cluster.describe()}`)
  }
}
