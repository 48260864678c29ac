/**
 * Operator-facing reports of the scrub, which compares the values of each key across its owners: mismatch messages, and
 * the progress and result of an on-demand run (`repair --deep`).
 */
import { quoteToken } from '../../config/tokens.ts'
import { MISMATCH_RESULTS, type Mismatch } from '../../mesh/replication/scrub/scrub-pass.ts'
import type { DeepRun } from '../../mesh/replication/scrub/scrubber.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { formatList } from '../../runtime/log/operator-log.ts'
import { count, flag, listOf, object, oneOf, orNull, text, type ValueOf } from './schema.ts'

const KEY_BYTES_SHOWN = 128

const MISMATCH = object({
  key: text(`Quoted as for redis-cli, and truncated after ${KEY_BYTES_SHOWN} bytes.`),
  database: count(),
  result: oneOf(MISMATCH_RESULTS),
  nodes: listOf(text(), 'The owners that were outvoted; without a majority, all that voted.'),
  savedAs: text('The key that holds the DUMP of the former value of a replaced primary; else empty.'),
  refusal: text('Why a repair was not possible; else empty.'),
})

export const SCRUB_RUN_ID = text('Differs between runs, also across restarts.')

export const SCRUB_STATUS = object({
  run: orNull(
    object({
      id: SCRUB_RUN_ID,
      isDone: flag(),
      isInterrupted: flag('Primaries have changed during the run, so keys may have been skipped.'),
      slots: count('Slots that the node has covered as their primary.'),
      bytes: count('The work so far. A key counts as at least 1 KiB.'),
      equal: count('Keys whose values are equal on all owners, repaired keys included.'),
      skipped: count('Keys that an owner did not compare, because it was absent or had another version.'),
      replicasReplaced: count(),
      primariesReplaced: count(),
      unresolved: count('Keys whose copies still differ.'),
      mismatches: listOf(MISMATCH, 'The first 100, when the run is done.'),
    }),
    'The latest deep repair; null: there was none since the node started.',
  ),
})

export type MismatchReport = ValueOf<typeof MISMATCH>
export type ScrubRunReport = NonNullable<ValueOf<typeof SCRUB_STATUS>['run']>

export function runIdOf(node: NodeState, run: DeepRun): string {
  return `${node.runId}-${run.number}`
}

export function runReportOf(node: NodeState, run: DeepRun): ScrubRunReport {
  const { counts, isInterrupted, mismatches, pass, walk } = run
  return {
    id: runIdOf(node, run),
    isDone: pass.isDone,
    isInterrupted,
    slots: walk.slotCount,
    bytes: pass.costBytes,
    equal: counts.equal,
    skipped: counts.skipped,
    replicasReplaced: counts['replica-replaced'],
    primariesReplaced: counts['primary-replaced'],
    unresolved: counts['primary-outvoted'] + counts['no-majority'] + counts['repair-failed'],
    mismatches: pass.isDone ? mismatches.map((mismatch) => mismatchReportOf(node, mismatch)) : [],
  }
}

function mismatchReportOf(node: NodeState, mismatch: Mismatch): MismatchReport {
  const { name, nodeIds, refusal = '', result, savedAs } = mismatch
  const members = node.mesh.nodes()
  return {
    key: shownKey(name.key),
    database: node.space.logicalDatabase(name.database),
    result,
    nodes: nodeIds.map((id) => members.find((member) => member.id === id)?.name ?? id),
    savedAs: savedAs === undefined ? '' : shownKey(savedAs),
    refusal,
  }
}

function shownKey(key: Buffer): string {
  return quoteToken(key.toString('latin1', 0, KEY_BYTES_SHOWN)) + (key.length > KEY_BYTES_SHOWN ? '...' : '')
}

export function mismatchText({ database, key, nodes, refusal, result, savedAs }: MismatchReport): string {
  const subject = `key ${key}${database === 0 ? '' : ` in database ${database}`}`
  const owners = formatList(nodes)
  const outvoted = `${subject}: the primary ${owners} differed from the majority`
  switch (result) {
    case 'replica-replaced':
      return `${subject}: the copy at ${owners} differed from the majority, and was replaced`
    case 'primary-replaced':
      return `${outvoted}, and was replaced. Its value is saved for 7 days as ${savedAs}`
    case 'primary-outvoted':
      return `${outvoted}, and was not replaced: ${refusal || 'check the value, then run hypercache repair --deep'}`
    case 'no-majority':
      return `${subject}: the copies at ${owners} differ, and no value has a majority: write or delete the key`
    case 'repair-failed':
      return `${subject}: the copies differ, and were not repaired: ${refusal}`
  }
}

/** Logged directly rather than as a mesh event, because users who can read events may not be allowed to see key names. */
export function logMismatch(node: NodeState, mismatch: Mismatch): void {
  const report = mismatchReportOf(node, mismatch)
  const fields = { result: report.result, slot: mismatch.name.slot, nodes: report.nodes }
  node.log.report('warning', 'scrub-mismatch', `scrub: ${mismatchText(report)}`, fields)
}
