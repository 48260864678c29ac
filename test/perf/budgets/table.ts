/*
 * Reads, writes and checks the table of budgets, whose only copy is in the documentation.
 */
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { ROOT, readText } from '../../support/repository.ts'
import { type Costs, MEASURES, type Measure } from './count.ts'
import { NODES } from './probed-mesh.ts'
import { requestsPerTick, type Workload } from './workloads.ts'

const PAGE = 'docs/internals/request-budgets.md'
/** The replicas share a budget, because either can be the faster one. */
const HOLDERS = ['the primary', 'the replicas', 'the edge node'] as const
const HEADROOM = 1.2
/** A budget must be lowered once the cost is below this share of it. */
const STALE_SHARE = 0.7
/** Added to the headroom. A node that has no part in a request only has its periodic work, which varies more. */
const SLACK_PER_TICK: Record<Measure, number> = { calls: 4000, bytes: 80_000, frames: 10, writes: 10 }

/** Amounts per request, for each of `HOLDERS`. */
export type Budget = Record<Measure, readonly number[]>

function byHolder([primary, replica, otherReplica, edge]: readonly number[]): number[] {
  return [primary!, replica! + otherReplica!, edge!]
}

export function formatAmount(amount: number): string {
  return amount.toLocaleString('en-US', { maximumFractionDigits: amount < 10 ? 2 : 0 })
}

const rowPattern = ({ name }: Workload): RegExp => new RegExp(`^\\| ${name} \\|(.*)\\|$`, 'm')

export function readBudget(workload: Workload): Budget {
  const cells = rowPattern(workload).exec(readText(PAGE))?.[1]?.split('|')
  if (cells === undefined) throw new Error(`${PAGE} has no row "${workload.name}". Add one with empty cells.`)
  const amountsOf = (cell: string): number[] => cell.replaceAll(',', '').split('/').map(Number)
  return Object.fromEntries(
    MEASURES.map((measure, at) => [measure, amountsOf(cells[at]!)]),
  ) as unknown as Budget
}

export function writeBudget(workload: Workload, costs: Costs): void {
  const cells = MEASURES.map((measure) => byHolder(costs[measure]).map(formatAmount).join(' / '))
  const row = `| ${workload.name} | ${cells.join(' | ')} |`
  writeFileSync(path.join(ROOT, PAGE), readText(PAGE).replace(rowPattern(workload), row))
}

/** Describes each cost that is above its budget, or far below it. */
export function deviationsOf(workload: Workload, costs: Costs, budget: Budget): string[] {
  const { name } = workload
  return MEASURES.flatMap((measure) =>
    byHolder(costs[measure]).flatMap((cost, at) => {
      const allowed = budget[measure][at] ?? 0
      const slack = SLACK_PER_TICK[measure] / requestsPerTick(workload)
      const fact = `${name}: ${formatAmount(cost)} ${measure} on ${HOLDERS[at]}, with a budget of ${formatAmount(allowed)}.`
      const option = measure === 'bytes' ? '--allocations' : '--functions'
      if (cost > allowed * HEADROOM + slack)
        return [`${fact} Find the cause: npm run budgets -- --only '^${name}' ${option}`]
      if (cost < allowed * STALE_SHARE - slack) return [`${fact} Lower it: npm run budgets -- --write`]
      return []
    }),
  )
}

export const COSTS_LEGEND = `Per request, on each node: ${NODES.join(' / ')}`

export function describeCosts({ name }: Workload, costs: Costs): string {
  const parts = MEASURES.map((measure) => `${measure} ${costs[measure].map(formatAmount).join(' / ')}`)
  return [name, ...parts]
    .map((part) => part.padEnd(35))
    .join(' ')
    .trimEnd()
}
