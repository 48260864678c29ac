import assert from 'node:assert/strict'
import test from 'node:test'
import { chartOf, type Point } from './chart.ts'

function dotsIn(svg: string, outcome: string): { x: number; y: number }[] {
  const path = new RegExp(`class="${outcome}".* d="(.*)"`).exec(svg)![1]!
  return [...path.matchAll(/M(\d+) (\d+)/g)].map(([, x, y]) => ({ x: Number(x), y: Number(y) }))
}

test('latency has a logarithmic scale, and each outcome has its own dots', () => {
  const points = [1, 10, 100].map((latencyMs): Point => ({ startMs: 0, latencyMs, outcome: 'committed' }))
  const svg = chartOf('', [...points, { startMs: 500, latencyMs: 5000, outcome: 'unknown' }], [])
  const [low, middle, high] = dotsIn(svg, 'committed').map(({ y }) => y) as [number, number, number]
  assert.ok(low > middle && Math.abs(low - middle - (middle - high)) <= 2, `${[low, middle, high]}`)
  assert.equal(dotsIn(svg, 'unknown').length, 1)
  assert.equal(dotsIn(svg, 'failed').length, 0)
})

test('a fault is a band that names its victim', () => {
  const svg = chartOf(
    '',
    [],
    [{ track: 'crash', kind: 'kill', target: 'node-2', startMs: 1000, endMs: 2500 }],
  )
  assert.match(svg, /<title>kill node-2, 1.0 to 2.5 s<\/title><rect/)
  assert.doesNotMatch(svg, /NaN|Infinity/)
})

test('the size of the chart does not grow with the number of transactions', () => {
  const points = Array.from(
    { length: 50_000 },
    (_, at): Point => ({ startMs: 5 * at, latencyMs: 1 + (at % 10), outcome: 'committed' }),
  )
  assert.ok(chartOf('', points, []).length < 100_000)
})
