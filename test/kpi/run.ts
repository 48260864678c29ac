/**
 * Checks whether the mesh meets its KPI targets on this machine.
 *
 *   npm run kpi [-- --only name,...] [--except name,...] [--placement together|spread|both]
 *               [--quick] [--seed n] [--list] [--write]
 *
 * Without --placement, each KPI uses the default placement if it supports it. Prints one line per KPI, then a table,
 * then one line of JSON. Exits with 1 if any target is missed. --write updates docs/inside/figures.md. --list lists the
 * KPIs without running them.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { parseArgs } from 'node:util'
import { PLACEMENTS, type Placement } from '../support/mesh-processes.ts'
import { lineOf, type Measured, pageWith, recordOf, tableOf } from './report.ts'
import type { Finding, Row } from './row.ts'
import { allRows } from './table.ts'

const PAGE = new URL('../../docs/inside/figures.md', import.meta.url)

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    except: { type: 'string', default: '' },
    placement: { type: 'string' },
    quick: { type: 'boolean', default: false },
    seed: { type: 'string', default: '1' },
    list: { type: 'boolean', default: false },
    write: { type: 'boolean', default: false },
  },
})
process.env.HYPERCACHE_NODE ??= 'dist'

const rows = await allRows()
const namesIn = (list: string): string[] => list.split(',').filter((name) => name !== '')
const [only, except] = [namesIn(flags.only), namesIn(flags.except)]
const strangers = [...only, ...except].filter((name) => rows.every((row) => row.name !== name))
if (strangers.length > 0) {
  console.error(`no row ${strangers.join(', ')}; there are ${rows.map(({ name }) => name).join(', ')}`)
  process.exit(2)
}

if (flags.placement !== undefined && ![...PLACEMENTS, 'both'].includes(flags.placement)) {
  console.error(`--placement must be together, spread or both, not ${flags.placement}`)
  process.exit(2)
}

function placementsOf({ placements }: Row): readonly Placement[] {
  if (flags.placement === undefined) return placements.slice(0, 1)
  return placements.filter((placement) => flags.placement === 'both' || flags.placement === placement)
}

async function measured(row: Row, placement: Placement): Promise<Measured> {
  const startMs = performance.now()
  const say = (line: string): void => console.error(`  ${row.name} (${placement}): ${line}`)
  const finding = await row
    .measure({ isQuick: flags.quick, placement, seed: Number(flags.seed), say })
    .catch((error: Error): Finding => {
      console.error(error)
      return { values: {}, holds: false, note: `it broke: ${error.message.split('\n', 1)[0]}` }
    })
  return { row, placement, finding, seconds: (performance.now() - startMs) / 1000 }
}

async function measuredOf(wanted: readonly Row[]): Promise<readonly Measured[]> {
  const done: Measured[] = []
  for (const row of wanted) {
    if (placementsOf(row).length === 0)
      console.log(`skipped  ${row.name}: it cannot measure ${flags.placement}`)
    for (const placement of placementsOf(row)) {
      done.push(await measured(row, placement))
      console.log(lineOf(done.at(-1)!))
    }
  }
  return done
}

const isWanted = ({ name }: Row): boolean =>
  (only.length === 0 || only.includes(name)) && !except.includes(name)
const wanted = flags.list ? [] : rows.filter(isWanted)
const done = await measuredOf(wanted)
if (flags.list) for (const { name, question, target } of rows) console.log(`${name}: ${question} (${target})`)
else {
  console.log(`\n${tableOf(done)}\n`)
  const machine = { node: process.version, cores: cpus().length, seed: Number(flags.seed) }
  console.log(JSON.stringify({ ...machine, isQuick: flags.quick, rows: done.map(recordOf) }))
}
if (flags.write && !flags.quick) writeFileSync(PAGE, pageWith(readFileSync(PAGE, 'utf8'), rows, done))
// Exit explicitly: a failed KPI may have leaked sockets or timers that keep the process alive.
process.exit(done.every(({ finding }) => finding.holds) ? 0 : 1)
