/*
 * Pages are complete, have one user at a time, and are allocated and freed with their segments.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Pages } from '../../../src/store/memory/pages.ts'
import { Prng } from '../../support/prng.ts'

const PAGE = 8192

test('runs of pages never overlap and stay intact, whatever segments are closed, reopened and freed', () => {
  const random = new Prng(1)
  const pages = new Pages(PAGE, 0)
  const runs: (readonly [page: number, count: number])[] = []
  const taken = new Set<number>()
  for (let step = 0; step < 20_000; step++) {
    const isGrowing = Math.floor(step / 4000) % 2 === 0
    if (runs.length === 0 || random.chance(isGrowing ? 0.7 : 0.35)) {
      const count = random.pick([1, 5, 60, 128])
      const page = pages.allocate(count)
      assert.equal(pages.viewOf(page, count).length, count * PAGE)
      for (let own = page; own < page + count; own++) {
        assert.ok(!taken.has(own), `page ${own} in step ${step}`)
        taken.add(own)
      }
      runs.push([page, count])
    } else {
      const at = random.below(runs.length)
      const [page, count] = runs[at]!
      runs[at] = runs.at(-1)!
      runs.pop()
      pages.free(page, count)
      for (let own = page; own < page + count; own++) taken.delete(own)
    }
    assert.equal(pages.allocatedCount, taken.size)
    if (step % 300 === 0) {
      pages.closeSparse([])
      pages.reopen()
      pages.dropIdle()
    }
  }
  for (const [page, count] of runs) pages.free(page, count)
  for (let look = 0; look < 2; look++) pages.dropIdle()
  assert.deepEqual([pages.allocatedCount, pages.touchedCount, pages.reservedBytes], [0, 0, 0])
})

test('a reopened segment allocates all of its pages, and no others', () => {
  const pages = new Pages(PAGE, 0)
  const first = pages.allocate(1)
  pages.allocate(100)
  pages.free(first + 1, 100)
  pages.closeSparse([])
  assert.equal(pages.isClosed(first), true)
  pages.reopen()
  const { reservedBytes } = pages
  for (let left = reservedBytes / PAGE - 1; left > 0; left--)
    assert.equal(pages.viewOf(pages.allocate(1), 1).length, PAGE)
  assert.equal(pages.reservedBytes, reservedBytes)
  pages.allocate(1)
  assert.equal(pages.reservedBytes, reservedBytes * 2)
})
