/*
 * Tests out-of-line values: they never overlap, stay intact when moved, and are freed completely.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { OutOfLineValues } from '../../../src/store/memory/out-of-line-values.ts'
import { Prng } from '../../support/prng.ts'

const MEGABYTE = 2 ** 20
const stats = { moved: 0, pages: 0, stuck: 0 }

interface Value {
  readonly handle: number
  readonly mark: number
  readonly length: number
}

class Fixture {
  readonly apart = new OutOfLineValues()
  values: Value[] = []
  #count = 0

  add(length: number): void {
    const handle = this.apart.allocate(length)
    const mark = this.#count++ % 251
    this.apart.bufferOf(handle).fill(mark, 0, length)
    this.values.push({ handle, length, mark })
  }

  /** Frees all values except every `step`-th. */
  thin(step: number): void {
    const isKept = (_: Value, i: number): boolean => i % step === 0
    for (const [i, value] of this.values.entries()) if (!isKept(value, i)) this.apart.free(value.handle)
    this.values = this.values.filter(isKept)
  }

  evacuate(): void {
    for (let look = 0; look < 2; look++) this.apart.pages.dropIdle()
    while (this.apart.evacuate(stats));
    this.apart.endEvacuation()
  }

  check(): void {
    for (const { handle, length, mark } of this.values) {
      assert.equal(this.apart.lengthOf(handle), length)
      const bytes = this.apart.bufferOf(handle).subarray(0, length)
      assert.ok(bytes[0] === mark && bytes[length - 1] === mark)
      assert.ok(bytes.equals(Buffer.alloc(length, mark)))
    }
  }
}

test('values of all lengths never overlap, and are intact after they were moved', () => {
  const random = new Prng(1)
  const fixture = new Fixture()
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 400; i++)
      fixture.add(random.chance(0.01) ? 5 * MEGABYTE : random.between(30_000, random.pick([40_000, 900_000])))
    fixture.thin(round % 2 === 0 ? 9 : 3)
    const { moved } = stats
    fixture.evacuate()
    assert.ok(stats.moved > moved, `round ${round}: something moves`)
    fixture.check()
  }
  for (const { handle } of fixture.values) fixture.apart.free(handle)
  assert.equal(fixture.apart.pages.allocatedCount, 0)
})

test('a resized value keeps the bytes that fit', () => {
  const fixture = new Fixture()
  fixture.add(100_000)
  const [{ handle, mark }] = fixture.values as [Value]
  for (const length of [5 * MEGABYTE, 60_000, 300_000]) {
    fixture.apart.reallocate(handle, length)
    fixture.apart.setLength(handle, length)
    assert.ok(fixture.apart.bufferOf(handle).length >= length)
    assert.ok(fixture.apart.bufferOf(handle).subarray(0, 60_000).equals(Buffer.alloc(60_000, mark)))
  }
})

test('sparsely used memory is freed, as is all free memory that stays idle between two checks', () => {
  const fixture = new Fixture()
  const { pages } = fixture.apart
  for (let i = 0; i < 1000; i++) fixture.add(250_000)
  const full = pages.reservedBytes
  fixture.thin(20)
  fixture.evacuate()
  assert.ok(pages.reservedBytes <= full / 3, `${pages.reservedBytes} of ${full}`)
  fixture.check()
  for (const { handle } of fixture.values) fixture.apart.free(handle)
  pages.dropIdle()
  assert.notEqual(pages.reservedBytes, 0)
  // Allocated and freed: the memory counts as used.
  fixture.apart.free(fixture.apart.allocate(50_000))
  pages.dropIdle()
  assert.notEqual(pages.reservedBytes, 0)
  pages.dropIdle()
  assert.equal(pages.reservedBytes, 0)
})
