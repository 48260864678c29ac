/*
 * Translates a request and its reply into the checker's transactions. This is where consistency levels are interpreted:
 * the checker is told only what the levels of the connection guarantee.
 *
 * - A refusal is binding at every level.
 * - A write at ONE may be lost although it was acknowledged, so its outcome counts as unknown. What it read is ignored.
 * - A read at ONE may be stale or see a write that is later refused, so it is ignored.
 * - A committed write vouches for everything that the same request read, whatever the read level.
 */
import { type Reply, show } from '../../../support/reply.ts'
import type { Operation } from '../../checkers/history.ts'
import type { Read, Transaction, Write } from '../../checkers/isolation/transaction.ts'
import type { Level } from '../../harness/data-client.ts'
import {
  CONTENTS_PREFIX,
  changesData,
  describePlan,
  NO_SUCH_KEY,
  type Plan,
  type Step,
  SWAPPED_DATABASES,
} from './plan.ts'

export interface Levels {
  readonly readLevel: Level
  readonly writeLevel: Level
}

/** A plan that was sent. */
export interface Attempt extends Levels {
  readonly plan: Plan
  readonly operation: Operation
  /** The WATCH before a MULTI, and the reads between the two. */
  readonly watch?: { readonly operation: Operation; readonly reads: readonly Attempt[] } | undefined
}

export function transactionsOf(attempt: Attempt): Transaction[] {
  const { operation, plan, writeLevel } = attempt
  const { invokedMs, outcome, reply, returnedMs } = operation
  const base = { description: describe(attempt), invokedMs, returnedMs }
  const planned = plan.steps.flatMap((step) => writesOf(plan, step))
  const refused: Transaction = { ...base, outcome: 'refused', reads: [], writes: planned }
  if (outcome === 'failed' || (outcome === 'done' && plan.form === 'multi' && reply!.type === 'nil-array'))
    return [refused]

  const unknown: Transaction = {
    ...base,
    outcome: 'unknown',
    returnedMs: Number.POSITIVE_INFINITY,
    // A blocked request waits at the primary, and no deadline limits when it is served.
    fencedMs: plan.steps[0]!.type === 'blocking pop' ? undefined : operation.fencedMs,
    reads: writeLevel === 'one' ? [] : conditionsOf(attempt),
    writes: planned,
  }
  if (outcome === 'open') return planned.length > 0 ? [unknown] : []

  const replies = repliesOf(attempt)
  const reads = replies.flatMap((each, at) => readsOf(plan, plan.steps[at]!, each))
  const hasFailedGuard = replies.length < plan.steps.length
  const writes = hasFailedGuard ? [] : plan.steps.flatMap((step, at) => writesOf(plan, step, replies[at]))
  if (writes.length > 0 && writeLevel === 'one') return [unknown]
  if (writes.length > 0)
    return [{ ...base, outcome: 'committed', reads: [...watchedIn(attempt), ...reads], writes }]
  const readOnly: Transaction[] = isConfirmed(attempt)
    ? [{ ...base, outcome: 'committed', reads, writes }]
    : []
  return hasFailedGuard ? [refused, ...readOnly] : readOnly
}

/** Whether a quorum has confirmed the reply to a request that changed nothing. */
function isConfirmed({ plan, readLevel, writeLevel }: Attempt): boolean {
  const isPlainRead = plan.form !== 'script' && plan.steps.every(({ type }) => type === 'read')
  return readLevel !== 'one' && (isPlainRead || writeLevel !== 'one')
}

/** What the request must have seen if it changed anything. */
function conditionsOf(attempt: Attempt): Read[] {
  const { database, steps } = attempt.plan
  const guards = steps.filter((step) => step.type === 'guard')
  return [...guards.map(({ elements, key }) => ({ database, key, elements })), ...watchedIn(attempt)]
}

function watchedIn({ watch }: Attempt): Read[] {
  if (watch?.operation.outcome !== 'done') return []
  return watch.reads.flatMap(transactionsOf).flatMap(({ reads }) => reads)
}

/** One reply for each step that ran. */
function repliesOf({ operation, plan }: Attempt): readonly Reply[] {
  const reply = operation.reply!
  if (plan.form === 'command' || plan.steps[0]!.type === 'raise') return [reply]
  if (typeof reply.value === 'string' || reply.value.some(({ type }) => type === 'error'))
    throw new Error(`${describePlan(plan)} was answered with ${show(reply)}`)
  return reply.value
}

function readsOf({ database }: Plan, step: Step, { type, value }: Reply): Read[] {
  if (!('key' in step)) return []
  const read = (elements: readonly string[]): Read[] => [{ database, key: step.key, elements }]
  switch (step.type) {
    case 'read':
    case 'guard':
      return read((value as Reply[]).map((element) => element.value as string))
    case 'raise':
      return read((value as string).slice(CONTENTS_PREFIX.length).match(/\d+/g) ?? [])
    case 'probe':
      return value === NO_SUCH_KEY ? read([]) : []
    // The nil of a blocking pop says less: its timeout can end while no primary is reachable.
    case 'pop':
      return type === 'nil' ? read([]) : []
    default:
      return []
  }
}

/** Without a reply, returns what the step may write. */
function writesOf({ database, id }: Plan, step: Step, reply?: Reply): Write[] {
  if (!changesData(step)) return []
  if (!('key' in step)) {
    if (step.type === 'swapdb') return [{ type: 'swap', databases: SWAPPED_DATABASES }]
    return [{ type: 'flush', database: step.type === 'flushall' ? 'all' : database }]
  }
  const { key, type } = step
  if (type === 'append') return [{ type, database, key, element: id }]
  if (type === 'delete') return [{ type, database, key }]
  const pop = { type: 'pop', database, key, isBlocking: type === 'blocking pop' } as const
  if (reply === undefined) return [pop]
  if (reply.type === 'nil' || reply.type === 'nil-array') return []
  const element = pop.isBlocking ? (reply.value as Reply[])[1]! : reply
  return [{ ...pop, element: element.value as string }]
}

function describe({ operation, plan, readLevel, writeLevel }: Attempt): string {
  const { client, node, reply } = operation
  const connection = `${client} at ${node}, db ${plan.database}, read ${readLevel}, write ${writeLevel}`
  return `${connection}: ${describePlan(plan)} -> ${reply === undefined ? 'no reply' : show(reply, 160)}`
}
