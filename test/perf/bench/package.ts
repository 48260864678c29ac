/**
 * `npm run bench -- --only package [--nodes PATH,PATH]`: startup time and idle memory of the installed package under each Node.js
 * executable, with a warm and a cold compile cache.
 */
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { pack } from '../../support/packed.ts'
import { idleResidentBytes, measureAlternating, median, type Starter, startMs } from './measures.ts'
import type { Report } from './report.ts'
import { startNode } from './sides.ts'

const MEASURES = [
  ['start to first PONG', 'ms', startMs],
  ['idle resident memory', 'MB', async (start: Starter) => (await idleResidentBytes(start)) / 1e6],
] as const

export async function measurePackage(
  report: Report,
  rounds: number,
  nodes = [process.execPath],
): Promise<void> {
  const packed = pack()
  const install = (): string => join(packed.install(), 'node_modules/hypercache-mesh/dist/src/main.js')
  try {
    const [warm, cold] = [install(), install()]
    for (const node of nodes) {
      const version = execFileSync(node, ['--version'], { encoding: 'utf8' }).trim()
      for (const [what, unit, measure] of MEASURES) {
        const results = await measureAlternating(rounds, warm, cold, (program) => {
          rmSync(join(cold, '../../compile-cache'), { recursive: true, force: true })
          return measure(() => startNode(program, [], node))
        })
        report.add({
          what: `${version}: ${what}`,
          unit,
          ours: median(results.ours),
          theirs: median(results.theirs),
          isRate: false,
          against: 'the first start',
        })
      }
    }
  } finally {
    packed.remove()
  }
}
