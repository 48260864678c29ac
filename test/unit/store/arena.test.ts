import assert from 'node:assert/strict'
import test from 'node:test'
import { AssertionFailure } from '../../../src/runtime/assertion.ts'
import {
  Arena,
  CELL_BYTES_MAX,
  CLASS_UNITS,
  classOf,
  PAGE_BYTES,
  SEGMENT_MASK,
  SEGMENT_SHIFT,
  UNIT_BYTES,
} from '../../../src/store/memory/arena.ts'
import { Prng } from '../../support/prng.ts'

test('every size from 1 to 32768 bytes uses the smallest size class that fits', () => {
  let smallest = 0
  for (let byteCount = 1; byteCount <= CELL_BYTES_MAX; byteCount++) {
    while (CLASS_UNITS[smallest]! * UNIT_BYTES < byteCount) smallest++
    assert.equal(classOf(byteCount), smallest)
  }
  assert.equal(smallest, CLASS_UNITS.length - 1)
  assert.equal(CLASS_UNITS[smallest]! * UNIT_BYTES, CELL_BYTES_MAX)
})

test('a class wastes at most an eighth of a cell above 512 bytes', () => {
  for (let at = 33; at < CLASS_UNITS.length; at++) {
    assert.ok(CLASS_UNITS[at]! - CLASS_UNITS[at - 1]! <= CLASS_UNITS[at - 1]! / 8)
  }
})

interface Cell {
  readonly ref: number
  readonly bytes: number
  readonly mark: number
}

function fill(arena: Arena, cell: Cell): void {
  const start = (cell.ref & SEGMENT_MASK) * UNIT_BYTES
  arena.bytes[cell.ref >>> SEGMENT_SHIFT]!.fill(cell.mark, start, start + cell.bytes)
}

function checkContent(arena: Arena, cell: Cell): void {
  const start = (cell.ref & SEGMENT_MASK) * UNIT_BYTES
  const bytes = arena.bytes[cell.ref >>> SEGMENT_SHIFT]!
  for (let at = start; at < start + cell.bytes; at++) {
    if (bytes[at] !== cell.mark) assert.fail(`byte ${at - start} of a cell of ${cell.bytes} was overwritten`)
  }
}

test('cells never overlap, and usedBytes is the sum of their capacities', () => {
  const prng = new Prng(1)
  const arena = new Arena()
  const cells: Cell[] = []
  let used = 0
  for (let step = 0; step < 30_000; step++) {
    const isGrowing = Math.floor(step / 5000) % 2 === 0
    if (cells.length === 0 || prng.chance(isGrowing ? 0.6 : 0.35)) {
      const bytes = prng.chance(0.05) ? prng.between(1, CELL_BYTES_MAX) : prng.between(1, 300)
      const cell = { ref: arena.allocate(bytes), bytes, mark: prng.below(256) }
      assert.notEqual(cell.ref, 0)
      assert.ok(arena.capacityOf(cell.ref) >= bytes)
      used += arena.capacityOf(cell.ref)
      fill(arena, cell)
      cells.push(cell)
    } else {
      const at = prng.below(cells.length)
      const cell = cells[at]!
      checkContent(arena, cell)
      used -= arena.capacityOf(cell.ref)
      arena.free(cell.ref)
      cells[at] = cells.at(-1)!
      cells.pop()
    }
    assert.equal(arena.usedBytes, used)
  }
  const ranges = cells.map(({ ref }) => [ref, ref + arena.capacityOf(ref) / UNIT_BYTES] as const)
  ranges.sort((a, b) => a[0] - b[0])
  for (let i = 1; i < ranges.length; i++) assert.ok(ranges[i]![0] >= ranges[i - 1]![1])
  for (const cell of cells) {
    checkContent(arena, cell)
    arena.free(cell.ref)
  }
  assert.equal(arena.usedBytes, 0)
  assert.equal(arena.pagesInUse, 0)
})

test('an empty page can be used for another size', () => {
  const arena = new Arena()
  const refs: number[] = []
  for (let i = 0; i < 4096; i++) refs.push(arena.allocate(1024))
  const pages = arena.pagesInUse
  const highest = Math.max(...refs)
  for (const ref of refs) arena.free(ref)
  assert.equal(arena.pagesInUse, 0)
  const others: number[] = []
  for (let i = 0; i < 65_536; i++) others.push(arena.allocate(64))
  assert.equal(arena.pagesInUse, pages)
  assert.ok(others.every((ref) => ref < highest + PAGE_BYTES / UNIT_BYTES))
})

test('a freed cell is the next one of its size to be allocated', () => {
  const arena = new Arena()
  const refs = Array.from({ length: 10_000 }, () => arena.allocate(48))
  arena.free(refs[5000]!)
  assert.equal(arena.allocate(48), refs[5000])
})

test('a new segment is allocated when the others are full, refs can address it, and a reset frees it', () => {
  const arena = new Arena()
  const cellsPerSegment = ((SEGMENT_MASK + 1) * UNIT_BYTES) / CELL_BYTES_MAX
  let last = 0
  for (let i = 0; i < cellsPerSegment + 16; i++) last = arena.allocate(CELL_BYTES_MAX)
  assert.equal(last >>> SEGMENT_SHIFT, 2)
  for (const views of [arena.bytes, arena.u32, arena.f64])
    assert.deepEqual([views.length, views[2]!.length > 0], [3, true])
  arena.reset()
  for (const views of [arena.bytes, arena.u32, arena.f64]) assert.equal(views[2]!.length, 0)
  assert.equal(arena.usedBytes, 0)
  assert.equal(arena.allocate(CELL_BYTES_MAX) >>> SEGMENT_SHIFT, 0)
})

test('a reset keeps segments that were hardly used, and reuses them', () => {
  const arena = new Arena()
  const take = (): number[] => Array.from({ length: 50 }, () => arena.allocate(CELL_BYTES_MAX))
  const first = take()
  const segments = [...arena.bytes]
  assert.equal(segments.length, 2)
  for (let i = 0; i < 3; i++) {
    arena.reset()
    assert.deepEqual(take(), first)
    assert.ok(arena.bytes.length === 2 && arena.bytes.every((bytes, at) => bytes === segments[at]))
  }
})

test('a run of pages is inside one segment, overlaps nothing and becomes ordinary pages when freed', () => {
  const prng = new Prng(2)
  const arena = new Arena()
  const small: Cell[] = []
  const runs: Cell[] = []
  for (let i = 0; i < 60; i++) {
    const bytes = prng.pick([65_536, PAGE_BYTES, PAGE_BYTES + 1, 9 * PAGE_BYTES, 200 * PAGE_BYTES])
    const ref = arena.allocateRun(bytes)
    const lastRef = ref + Math.ceil(bytes / UNIT_BYTES) - 1
    assert.equal(ref >>> SEGMENT_SHIFT, lastRef >>> SEGMENT_SHIFT)
    runs.push({ ref, bytes, mark: i })
    small.push({ ref: arena.allocate(100), bytes: 100, mark: 200 })
  }
  assert.ok(arena.bytes.length > 1)
  // Only the ends of runs are written: writing whole runs would commit a gigabyte.
  const ends = runs.flatMap(({ ref, bytes, mark }) => [
    { ref, bytes: 16, mark },
    { ref: ref + bytes / 16 - (bytes % 16) / 16, bytes: bytes % 16, mark },
  ])
  for (const cell of [...ends, ...small]) fill(arena, cell)
  for (const cell of [...ends, ...small]) checkContent(arena, cell)
  for (const { ref, bytes } of runs) arena.freeRun(ref, bytes)
  for (const { ref } of small) arena.free(ref)
  assert.equal(arena.usedBytes, 0)
  assert.equal(arena.pagesInUse, 0)
  const segments = arena.bytes.length
  for (let i = 0; i < 4000; i++) arena.allocate(CELL_BYTES_MAX)
  assert.equal(arena.bytes.length, segments)
})

const pageOf = (ref: number): number => Math.floor(ref / (PAGE_BYTES / UNIT_BYTES))

test('the emptiest pages are set aside, as many as fit into the free cells of the others, and the fullest are filled first', () => {
  const arena = new Arena()
  const cellsPerPage = PAGE_BYTES / 64
  const pages = Array.from({ length: 8 }, () =>
    Array.from({ length: cellsPerPage }, () => arena.allocate(64)),
  )
  // Page i keeps i eighths of its cells; page 0 stays full.
  for (const [i, refs] of pages.entries())
    for (const ref of refs.splice(cellsPerPage * (1 - i / 8))) arena.free(ref)
  const sparse: number[] = []
  arena.markSparsePages(classOf(64), 100, sparse)
  assert.deepEqual(
    sparse,
    [7, 6, 5].map((i) => pageOf(pages[i]![0]!)),
  )
  assert.equal(pageOf(arena.allocate(64)), pageOf(pages[1]![0]!))
})

test('a page set aside gets no new cells, lists its live ones, and is released with the last of them', () => {
  const prng = new Prng(3)
  const arena = new Arena()
  const refs = Array.from({ length: 9000 }, () => arena.allocate(48))
  const live = new Set(refs)
  for (const ref of refs) if (prng.chance(0.5) && live.delete(ref)) arena.free(ref)
  const sparse: number[] = []
  arena.markSparsePages(classOf(48), 100, sparse)
  const page = sparse[0]!
  const within = (ref: number): boolean => pageOf(ref) === page
  assert.equal(arena.isEvacuating(page), true)
  for (let i = 0; i < 9000; i++) {
    const ref = arena.allocate(48)
    assert.ok(!sparse.includes(pageOf(ref)) && !live.has(ref))
    live.add(ref)
  }
  const cells = new Uint32Array(PAGE_BYTES / UNIT_BYTES)
  const count = arena.cellsOf(page, 0, cells)
  const expected = [...live].filter(within).sort((a, b) => a - b)
  assert.deepEqual([...cells.subarray(0, count)], expected)
  const fromSecond = arena.cellsOf(page, expected[1]!, new Uint32Array(PAGE_BYTES / UNIT_BYTES))
  assert.equal(fromSecond, count - 1)
  const pagesBefore = arena.pagesInUse
  for (const ref of cells.subarray(0, count)) {
    assert.ok(arena.needsRelocation(ref))
    arena.free(ref)
  }
  assert.equal(arena.isEvacuating(page), false)
  assert.equal(arena.pagesInUse, pagesBefore - 1)
  assert.equal(within(arena.allocate(1000)), true)
})

test('a page that was put back is used again, whether it is full or not', () => {
  const arena = new Arena()
  const refs = Array.from({ length: 512 }, () => arena.allocate(1024))
  for (const [i, ref] of refs.entries()) if (i % 4 !== 0) arena.free(ref)
  const sparse: number[] = []
  arena.markSparsePages(classOf(1024), 100, sparse)
  assert.equal(sparse.length, 3)
  arena.cancelEvacuation(sparse)
  assert.ok(sparse.every((page) => !arena.isEvacuating(page)))
  const pages = arena.pagesInUse
  for (let i = 0; i < 384; i++) arena.allocate(1024)
  assert.equal(arena.pagesInUse, pages)
})

test('the only page of a class with free cells is not set aside, because its cells would only move to a similar one', () => {
  const arena = new Arena()
  arena.allocate(64)
  const sparse: number[] = []
  arena.markSparsePages(classOf(64), 100, sparse)
  assert.deepEqual(sparse, [])
})

test('a cell is moved with its whole content, small and large', () => {
  const arena = new Arena()
  for (const bytes of [16, 200, 300, CELL_BYTES_MAX]) {
    const cell = { ref: arena.allocate(bytes), bytes, mark: 7 }
    fill(arena, cell)
    const moved = arena.move(cell.ref)
    assert.notEqual(moved, cell.ref)
    checkContent(arena, { ...cell, ref: moved })
    assert.equal(arena.allocate(bytes), cell.ref)
  }
})

test('sparse segments are emptied and freed, whether their pages are full, half empty or runs', () => {
  const prng = new Prng(4)
  const arena = new Arena()
  const runBytes = 3 * PAGE_BYTES
  let cells: Cell[] = []
  let runs: Cell[] = []
  for (let i = 0; i < 60_000; i++) {
    const bytes = prng.pick([1000, 3000, 5000])
    cells.push({ ref: arena.allocate(bytes), bytes, mark: i % 251 })
    if (i % 1000 === 0) runs.push({ ref: arena.allocateRun(runBytes), bytes: runBytes, mark: i % 251 })
  }
  for (const cell of [...cells, ...runs]) fill(arena, cell)
  const reserved = arena.pages.reservedBytes
  // Adjacent cells stay, so that pages are full while segments are sparse.
  const isKept = (_: Cell, i: number): boolean => Math.floor(i / 200) % 8 === 0
  for (const [i, { ref }] of cells.entries()) if (!isKept(cells[i]!, i)) arena.free(ref)
  for (const [i, { bytes, ref }] of runs.entries()) if (i % 8 !== 0) arena.freeRun(ref, bytes)
  cells = cells.filter(isKept)
  runs = runs.filter((_, i) => i % 8 === 0)
  const aside: number[] = []
  arena.markSparseSegments(aside)
  assert.ok(aside.length > 0)
  cells = cells.map((cell) =>
    arena.needsRelocation(cell.ref) ? { ...cell, ref: arena.move(cell.ref) } : cell,
  )
  runs = runs.map((run) => {
    if (!arena.needsRelocation(run.ref)) return run
    const moved = { ...run, ref: arena.allocateRun(run.bytes) }
    fill(arena, moved)
    arena.freeRun(run.ref, run.bytes)
    return moved
  })
  assert.ok(aside.every((page) => !arena.isEvacuating(page)))
  assert.ok(arena.pages.reservedBytes < reserved / 3, `${arena.pages.reservedBytes} of ${reserved}`)
  for (const cell of [...cells, ...runs]) checkContent(arena, cell)
  for (const { ref } of cells) arena.free(ref)
  for (const { bytes, ref } of runs) arena.freeRun(ref, bytes)
  assert.deepEqual([arena.usedBytes, arena.pagesInUse], [0, 0])
})

test('a double free fails an assertion at any position in the free list', () => {
  const arena = new Arena()
  const [kept, ...refs] = Array.from({ length: 4 }, () => arena.allocate(48))
  for (const ref of refs) arena.free(ref)
  for (const ref of refs) assert.throws(() => arena.free(ref), /A cell is freed only once/)
  arena.free(kept!)
  assert.throws(() => arena.free(kept!), AssertionFailure, 'its page is closed')
})

test('a live cell may hold data that looks like a link, and a free cell must not be written', () => {
  const arena = new Arena()
  const [ref, other] = [arena.allocate(48), arena.allocate(48)]
  const write = (word: number): void => {
    arena.u32[ref >>> SEGMENT_SHIFT]![(ref & SEGMENT_MASK) << 2] = word
  }
  write(other)
  arena.free(ref)
  write(7)
  assert.throws(() => arena.allocate(48), /Nothing writes to a free cell/)
})

test('invalid sizes and invalid frees of page runs fail an assertion', () => {
  const arena = new Arena()
  for (const bytes of [0, CELL_BYTES_MAX + 1]) assert.throws(() => arena.allocate(bytes), AssertionFailure)
  assert.throws(() => arena.allocateRun(512 * PAGE_BYTES), AssertionFailure)
  assert.throws(() => arena.freeRun(arena.allocate(48), PAGE_BYTES), AssertionFailure)
  const run = arena.allocateRun(PAGE_BYTES)
  assert.throws(() => arena.free(run), AssertionFailure)
  arena.freeRun(run, PAGE_BYTES)
  assert.throws(() => arena.freeRun(run, PAGE_BYTES), AssertionFailure)
})
