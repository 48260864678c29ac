/**
 * Implements `hypercache repair --deep`: has every primary compare its values with its replicas, waits for them to
 * finish, and reports the results. It only succeeds if every key was compared on all its owners and no differences
 * remain.
 */

import { AGENT_REQUESTS } from '../../node/management/agent-requests.ts'
import { perNodeResults } from '../../node/management/reports.ts'
import { mismatchText, SCRUB_STATUS, type ScrubRunReport } from '../../node/management/scrub-reports.ts'
import { formatList, pluralize } from '../../runtime/log/operator-log.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'
import type { Invocation, Result } from './invocation.ts'
import { numberOrText, pollUntilDone, repair, sumOf } from './long-running.ts'

/** A busy node may miss some status requests. After this time it counts as lost. */
const NODE_TIMEOUT_MS = 15_000

export async function deepRepair(invocation: Invocation): Promise<Result> {
  // Values are compared only at equal versions, so the versions are repaired first.
  const versions = await repair(invocation)
  const values = await compareValues(invocation)
  return {
    json: { ...versions.json, deep: values.json },
    text: `${versions.text}\n${values.text}`,
    isOk: versions.isOk && values.isOk,
  }
}

async function compareValues({ api, flags, terminal }: Invocation): Promise<Result> {
  const slot = numberOrText(flags.get('slot'))
  const { nodes } = await api.request('/cluster/scrub', perNodeResults(AGENT_REQUESTS.scrub.output), {
    slot,
  })
  const missed = nodes.filter(({ result }) => result === null).map(({ name }) => name)
  const working = new Map(nodes.filter(({ result }) => result?.id).map((node) => [node, performance.now()]))
  const runs = new Map<string, ScrubRunReport>()
  return pollUntilDone(terminal.err, async () => {
    const statuses = await api.request('/cluster/scrub', perNodeResults(SCRUB_STATUS))
    for (const [node, lastSeenMs] of working) {
      const status = statuses.nodes.find(({ id }) => id === node.id)?.result
      if (!status && performance.now() - lastSeenMs < NODE_TIMEOUT_MS) continue
      // A different run id means that the node restarted, or that another command superseded this one.
      const run = status?.run?.id === node.result!.id ? status.run : undefined
      if (run === undefined) missed.push(node.name)
      else runs.set(node.id, run)
      if (run?.isDone === false) working.set(node, performance.now())
      else working.delete(node)
    }
    const reports = [...runs.values()]
    if (working.size === 0) return resultOf(reports, missed, slot === undefined ? SLOT_COUNT : 1)
    const keys = sumOf(reports, ({ equal, skipped }) => equal + skipped)
    const megabytes = Math.floor(sumOf(reports, ({ bytes }) => bytes) / 2 ** 20)
    return `comparing values: ${pluralize(keys, 'key')}, ${megabytes} MB`
  })
}

function resultOf(runs: readonly ScrubRunReport[], missed: readonly string[], slotCount: number): Result {
  const json = {
    equal: sumOf(runs, (run) => run.equal),
    skipped: sumOf(runs, (run) => run.skipped),
    replicasReplaced: sumOf(runs, (run) => run.replicasReplaced),
    primariesReplaced: sumOf(runs, (run) => run.primariesReplaced),
    unresolved: sumOf(runs, (run) => run.unresolved),
    mismatches: runs.flatMap((run) => run.mismatches),
    missed,
  }
  const repaired = json.replicasReplaced + json.primariesReplaced
  const problems: string[] = []
  if (json.unresolved > 0) problems.push(`The copies of ${pluralize(json.unresolved, 'key')} still differ.`)
  if (json.skipped > 0)
    problems.push(
      `${pluralize(json.skipped, 'key')} could not be compared on all owners. Repeat the repair when all nodes are serving.`,
    )
  if (missed.length > 0) problems.push(`No result from ${formatList(missed)}. Repeat the repair.`)
  else if (runs.length === 0) problems.push('Each key has only one copy, so there is nothing to compare.')
  else if (runs.some((run) => run.isInterrupted) || sumOf(runs, (run) => run.slots) !== slotCount)
    problems.push('Some slots had no primary, or changed it during the repair. Repeat the repair.')

  const isOk = problems.length === 0
  const lines = json.mismatches.map(mismatchText)
  const unlisted = repaired + json.unresolved - lines.length
  if (unlisted > 0) lines.push(`... and ${pluralize(unlisted, 'more key')}`)
  lines.push(
    `Deep repair is ${isOk ? 'complete' : 'incomplete'}: ${pluralize(json.equal, 'key')} equal on all owners, ${repaired} repaired.`,
  )
  return { json, isOk, text: [...lines, ...problems].join('\n') }
}
