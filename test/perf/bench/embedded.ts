/**
 * Measures the startup time of nodes embedded in an application that has installed the package (`npm run bench --
 * --only embedded`). Wall-clock times are checked against fixed limits, so run it on an idle machine.
 */

import { pack } from '../../support/packed.ts'
import { consumerProject, VITEST } from '../../system/embedding/consumer-project.ts'
import { median } from './measures.ts'
import type { Report } from './report.ts'

const PROCESSES = 11

export function measureEmbedded(report: Report): void {
  const packed = pack()
  const add = (what: string, values: number[], limitMs: number): void =>
    report.add({
      what,
      unit: 'ms',
      ours: median(values),
      theirs: limitMs,
      isRate: false,
      against: 'the limit',
      target: 1,
    })
  try {
    const { run } = consumerProject(packed)
    const runs: { importMs: number; nodesMs: number[] }[] = Array.from({ length: PROCESSES }, () =>
      JSON.parse(run(['start-times.mjs'])),
    )
    add(
      'first startNode, which loads the node',
      runs.map(({ nodesMs }) => nodesMs[0]!),
      100,
    )
    add(
      'the same with the import of the package',
      runs.map(({ importMs, nodesMs }) => importMs + nodesMs[0]!),
      100,
    )
    add(
      'later startNode',
      runs.flatMap(({ nodesMs }) => nodesMs.slice(1)),
      20,
    )
    const startMs = performance.now()
    run([...VITEST, 'meshes'])
    add('vitest: 50 tests with a mesh of three each', [performance.now() - startMs], 30_000)
  } finally {
    packed.remove()
  }
}
