/*
 * Defragmentation of a whole keyspace with a simulated clock: what is moved, what must not change, and when it runs.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { countElements } from '../../../src/store/collections/elements.ts'
import { EffectLog } from '../../../src/store/effects/effect-log.ts'
import { STORAGE_OBJECT, STORAGE_OUT_OF_LINE, TYPE_HASH } from '../../../src/store/entry.ts'
import { Eviction } from '../../../src/store/eviction/eviction.ts'
import { ExpiryCycle } from '../../../src/store/eviction/expiry.ts'
import { hashGet, hashPut } from '../../../src/store/hashes/hash.ts'
import { hashSecret, SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../src/store/keyspace.ts'
import { PAGE_BYTES } from '../../../src/store/memory/arena.ts'
import { Defragmentation } from '../../../src/store/memory/defragmentation.ts'
import { Span } from '../../../src/store/span.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'

const START_MS = 1_800_000_000_000
const EVER_US = 1e9
const span = new Span()
const outcome = { isNew: false, element: 0 }

class Fixture {
  readonly prng: Prng
  readonly space: Keyspace
  readonly defragmentation: Defragmentation
  readonly eviction: Eviction
  readonly expiry: ExpiryCycle
  nowUs = 0
  /** How far the clock advances with each reading. */
  usPerReading = 0

  constructor(seed: number) {
    this.prng = new Prng(seed)
    this.space = new Keyspace(hashSecret(() => this.prng.bits()))
    this.eviction = new Eviction(this.space, new EffectLog(this.space), () => this.prng.bits())
    this.eviction.settings.policy = 'allkeys-lru'
    this.eviction.refresh(START_MS)
    this.expiry = new ExpiryCycle(this.space, () => 0)
    this.defragmentation = new Defragmentation(this.space, () => (this.nowUs += this.usPerReading))
    this.defragmentation.settings.isOn = true
    this.space.nowMs = START_MS
  }

  set(key: string, value: string, expiryMs = 0): void {
    const bytes = Buffer.from(key, 'latin1')
    const content = Buffer.from(value, 'latin1')
    const ref = this.space.setString(0, bytes, 0, bytes.length, content, 0, content.length, false)
    if (expiryMs !== 0) this.space.setExpiry(ref, expiryMs)
  }

  setAll(keys: readonly string[], value: string): readonly string[] {
    for (const key of keys) this.set(key, value)
    return keys
  }

  /** Adds a field to a hash. */
  putField(key: string, field: string, value: string): void {
    const bytes = Buffer.from(key, 'latin1')
    const [name, content] = [Buffer.from(field, 'latin1'), Buffer.from(value, 'latin1')]
    const ref = this.refOf(key) || this.space.create(0, TYPE_HASH, bytes, 0, bytes.length, 0)
    this.space.changed(hashPut(this.space, ref, name, 0, name.length, content, 0, content.length, outcome))
  }

  field(key: string, field: string): string | undefined {
    const name = Buffer.from(field, 'latin1')
    if (!hashGet(this.space, this.refOf(key), name, 0, name.length, span)) return undefined
    return span.copy().toString('latin1')
  }

  refOf(key: string): number {
    const bytes = Buffer.from(key, 'latin1')
    return this.space.peek(0, bytes, 0, bytes.length)
  }

  remove(key: string): void {
    const ref = this.refOf(key)
    if (ref !== 0) this.space.remove(ref)
  }

  value(key: string): string | undefined {
    const ref = this.refOf(key)
    if (ref === 0) return undefined
    const { entries } = this.space
    const start = entries.valueStart(ref)
    return entries.valueBuffer(ref).toString('latin1', start, start + entries.valueLength(ref))
  }

  /** All properties of an entry except its position. */
  properties(key: string): unknown[] {
    const { entries } = this.space
    const ref = this.refOf(key)
    if (ref === 0) return []
    const args = [entries.metaOf(ref), entries.versionOf(ref), entries.expiryOf(ref), entries.termOf(ref)]
    const content = entries.storageOf(ref) === STORAGE_OBJECT ? entries.objectOf(ref) : this.value(key)
    return [...args, entries.accessOf(ref), content]
  }

  /** Removes all of these keys except one in `step`; returns the remaining ones. */
  thin(keys: readonly string[], step: number): string[] {
    for (let i = 0; i < keys.length; i++) if (i % step !== 0) this.remove(keys[i]!)
    return keys.filter((_, i) => i % step === 0)
  }

  /** Runs until defragmentation has nothing to do. */
  defragment(): void {
    this.nowUs += EVER_US
    for (let runs = 0; runs === 0 || this.defragmentation.effortPercent !== 0; runs++) {
      assert.ok(runs < 100_000, 'it comes to an end')
      this.nowUs += 10_000
      this.defragmentation.run()
    }
  }

  /** All refs in the index, which must be distinct. */
  allRefs(): Set<number> {
    const refs: number[] = []
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.space.index.each(slot, (_, ref) => refs.push(ref))
    const distinct = new Set(refs)
    assert.equal(distinct.size, refs.length)
    return distinct
  }
}

const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}:${i}`)

test('after every second key was removed half of the pages are freed, and nothing else changes', () => {
  const fixture = new Fixture(1)
  const { space, defragmentation } = fixture
  const keys = names('key', 20_000)
  for (const [i, key] of keys.entries())
    fixture.set(key, `value of ${key}`, i % 3 === 0 ? START_MS + i + 1 : 0)
  const pagesBefore = space.arena.pagesInUse
  const kept = fixture.thin(keys, 2)
  assert.equal(space.arena.pagesInUse, pagesBefore)
  const facts = kept.map((key) => fixture.properties(key))
  const [sums, used] = [space.digest.sums.slice(), space.usedBytes()]
  fixture.defragment()
  assert.ok(space.arena.pagesInUse <= pagesBefore / 2 + 2, `${space.arena.pagesInUse} of ${pagesBefore}`)
  assert.ok(defragmentation.stats.pages >= pagesBefore - space.arena.pagesInUse)
  assert.ok(defragmentation.stats.moved <= kept.length / 2 + 4000, 'only what lies in emptied pages moves')
  assert.deepEqual(
    kept.map((key) => fixture.properties(key)),
    facts,
  )
  assert.deepEqual(space.digest.sums, sums)
  assert.equal(space.usedBytes(), used)
  assert.equal(fixture.allRefs().size, kept.length)
  assert.equal(fixture.expiry.run(START_MS + keys.length + 1, EVER_US), Math.ceil(kept.length / 3))
})

test('memory freed by one size class is reused by another', () => {
  const fixture = new Fixture(2)
  const short = names('short', 20_000)
  for (const key of short) fixture.set(key, 'v')
  const pages = fixture.space.arena.pagesInUse
  const kept = fixture.thin(short, 4)
  fixture.defragment()
  for (const key of names('longer', 5000)) fixture.set(key, 'v'.repeat(60))
  assert.ok(fixture.space.arena.pagesInUse <= pages, `${fixture.space.arena.pagesInUse} of ${pages}`)
  for (const key of kept) assert.equal(fixture.value(key), 'v')
})

test('out-of-line keys and values stay attached to their entries', () => {
  const fixture = new Fixture(3)
  const keys = names('x'.repeat(9000), 1500)
  const apart = names('apart', 1500)
  for (const key of keys) fixture.set(key, key.slice(-20).repeat(10))
  for (const key of apart) fixture.set(key, key.repeat(6000))
  const kept = [...fixture.thin(keys, 5), ...fixture.thin(apart, 5)]
  assert.equal(fixture.space.entries.storageOf(fixture.refOf(apart[0]!)), STORAGE_OUT_OF_LINE)
  const facts = kept.map((key) => fixture.properties(key))
  fixture.defragmentation.settings.ignoreBytes = 1
  fixture.defragment()
  assert.ok(fixture.defragmentation.stats.moved > 0)
  for (const [i, key] of kept.entries()) assert.deepEqual(fixture.properties(key), facts[i])
  for (const key of kept) fixture.remove(key)
  assert.equal(fixture.space.entries.outsideBytes, 0)
  assert.equal(fixture.space.arena.pagesInUse, 0)
})

test('packed collections and the entries of large ones are moved intact', () => {
  const fixture = new Fixture(4)
  const { space, defragmentation } = fixture
  const small = names('small', 6000)
  const large = names('large', 60)
  for (const [i, key] of small.entries()) {
    for (let field = 0; field < 4; field++) fixture.putField(key, `f${field}`, `${i}`)
    const owner = large[i % large.length]!
    for (let field = 0; field < 10; field++) fixture.putField(owner, `${i}.${field}`, `${key}.${field}`)
  }
  assert.ok(space.entries.isLarge(fixture.refOf(large[0]!)))
  const kept = fixture.thin(small, 3)
  const objects = large.map((key) => fixture.properties(key))
  fixture.defragment()
  assert.ok(defragmentation.stats.moved > 0)
  for (const [i, key] of large.entries()) {
    assert.deepEqual(fixture.properties(key), objects[i])
    assert.equal(countElements(space, fixture.refOf(key)), 1000)
  }
  for (const [i, key] of small.entries()) {
    assert.equal(fixture.field(large[i % large.length]!, `${i}.7`), `${key}.7`)
    if (i % 3 === 0) assert.equal(fixture.field(key, 'f3'), `${i}`)
  }
  for (const key of [...kept, ...large]) fixture.remove(key)
  while (space.entries.large.lazyFree.step());
  assert.equal(space.arena.usedBytes, 0)
  assert.equal(space.arena.pagesInUse, 0)
})

test('the cells of large collections are moved as well, and their pages are freed', () => {
  const fixture = new Fixture(5)
  const { arena } = fixture.space
  const owners = names('large', 20)
  for (let i = 0; i < 3000; i++)
    for (const owner of owners) fixture.putField(owner, `field ${i} of some length`, `${owner} ${i}`)
  const pagesBefore = arena.pagesInUse
  for (const owner of owners) if (!owner.endsWith('7')) fixture.remove(owner)
  while (fixture.space.entries.large.lazyFree.step());
  fixture.defragment()
  assert.ok(arena.pagesInUse < pagesBefore / 6, `${arena.pagesInUse} of ${pagesBefore}`)
  assert.equal(fixture.defragmentation.stats.stuck, 0)
  for (const owner of ['large:7', 'large:17'])
    for (let i = 0; i < 3000; i++)
      assert.equal(fixture.field(owner, `field ${i} of some length`), `${owner} ${i}`)
})

test('sparsely used segments go back to the system', () => {
  const fixture = new Fixture(11)
  const { arena, index } = fixture.space
  // Of these, seven of eight pages are emptied completely.
  const keys = fixture.setAll(names('key', 40_000), 'v'.repeat(2000))
  const reserved = arena.pages.reservedBytes
  for (const [i, key] of keys.entries()) if (Math.floor(i / 60) % 8 !== 0) fixture.remove(key)
  fixture.defragment()
  assert.ok(arena.pages.reservedBytes < reserved / 1.9, `${arena.pages.reservedBytes} of ${reserved}`)
  assert.ok(
    fixture.defragmentation.wasteBytes < arena.usedBytes / 4 + index.arena.pages.touchedCount * PAGE_BYTES,
  )
  for (const [i, key] of keys.entries())
    assert.equal(fixture.value(key), Math.floor(i / 60) % 8 === 0 ? 'v'.repeat(2000) : undefined)
})

test('nothing is moved below either threshold, or if defragmentation is off', () => {
  const fixture = new Fixture(6)
  const { settings, stats } = fixture.defragmentation
  fixture.thin(fixture.setAll(names('key', 20_000), 'value'), 2)
  const waste = fixture.defragmentation.wasteBytes
  assert.ok(waste > 3 * PAGE_BYTES)
  const wastePercent = (waste * 100) / fixture.space.arena.usedBytes
  settings.ignoreBytes = waste + 1
  fixture.defragment()
  settings.ignoreBytes = waste
  settings.thresholdLowerPercent = Math.ceil(wastePercent) + 1
  fixture.defragment()
  settings.thresholdLowerPercent = 10
  settings.isOn = false
  fixture.defragment()
  assert.equal(stats.moved, 0)
  settings.isOn = true
  fixture.defragment()
  assert.ok(stats.moved > 0)
})

test('a dense store is left unchanged', () => {
  const fixture = new Fixture(7)
  for (const key of names('key', 20_000)) fixture.set(key, 'value')
  fixture.defragmentation.settings.thresholdLowerPercent = 0
  const pages = fixture.space.arena.pagesInUse
  fixture.defragment()
  assert.equal(fixture.defragmentation.stats.moved, 0)
  assert.equal(fixture.space.arena.pagesInUse, pages)
})

test('a run takes a share of the time since the last one, and the share grows with the waste', () => {
  const fixture = new Fixture(8)
  const { defragmentation } = fixture
  fixture.usPerReading = 10
  defragmentation.settings.cycleMinPercent = 5
  defragmentation.settings.cycleMaxPercent = 50
  const kept = fixture.thin(fixture.setAll(names('key', 60_000), 'value'), 2)
  defragmentation.run()
  let startUs = fixture.usPerReading
  const spent = (waitUs: number): number => {
    startUs += waitUs
    fixture.nowUs = startUs - fixture.usPerReading
    defragmentation.run()
    return fixture.nowUs - startUs
  }
  const isNear = (us: number, wanted: number): boolean => us >= wanted && us <= wanted + fixture.usPerReading
  defragmentation.settings.thresholdUpperPercent = 50
  assert.ok(isNear(spent(2000), 1000))
  assert.equal(defragmentation.effortPercent, 50)
  defragmentation.settings.thresholdUpperPercent = 1000
  const less = spent(10_000)
  assert.ok(isNear(less, defragmentation.effortPercent * 100))
  assert.ok(defragmentation.effortPercent > 5 && defragmentation.effortPercent < 10)
  assert.ok(isNear(spent(EVER_US), defragmentation.effortPercent * 200), 'a long wait is not made up for')
  for (const key of kept) assert.equal(fixture.value(key), 'value')
})

test('defragmentation stops immediately when disabled, and cells are allocated as before', () => {
  const fixture = new Fixture(9)
  const { defragmentation, space } = fixture
  fixture.usPerReading = 10
  const kept = fixture.thin(fixture.setAll(names('key', 60_000), 'value'), 2)
  for (let runs = 0; runs < 5; runs++) {
    fixture.nowUs += 10_000
    defragmentation.run()
  }
  assert.ok(defragmentation.effortPercent > 0)
  defragmentation.settings.isOn = false
  fixture.defragment()
  assert.equal(defragmentation.effortPercent, 0)
  const more = names('more', 20_000)
  for (const key of more) fixture.set(key, 'value')
  assert.ok(space.arena.pagesInUse <= Math.ceil(space.arena.usedBytes / PAGE_BYTES) + 1, 'holes are filled')
  for (const key of [...kept, ...more]) assert.equal(fixture.value(key), 'value')
})

test('FLUSHALL during defragmentation leaves no memory behind', () => {
  const fixture = new Fixture(10)
  fixture.usPerReading = 10
  for (let round = 0; round < 3; round++) {
    fixture.thin(fixture.setAll(names('key', 60_000), 'value'), 2)
    fixture.nowUs += EVER_US
    for (let runs = 0; runs < 5; runs++) {
      fixture.nowUs += 10_000
      fixture.defragmentation.run()
    }
    assert.ok(fixture.defragmentation.effortPercent > 0)
    fixture.space.clear(-1)
    fixture.space.arena.allocateRun(3 * PAGE_BYTES)
    fixture.defragment()
    for (const key of names('again', 5000)) fixture.set(key, 'again')
    for (const key of names('again', 5000)) assert.equal(fixture.value(key), 'again')
    fixture.space.clear(-1)
    assert.equal(fixture.space.arena.pagesInUse, 0)
  }
})

test('the store matches the model, whatever is written, removed, evicted, expired and scanned between two runs', () => {
  const seed = seedOfRun()
  const fixture = new Fixture(seed)
  const { prng, space } = fixture
  const model = new Map<string, string>()
  fixture.usPerReading = 15
  Object.assign(fixture.defragmentation.settings, { thresholdLowerPercent: 0, cycleMinPercent: 20 })
  space.observer = {
    onCreated: null,
    onChanged() {},
    onRemoved(_, ref) {
      const start = space.entries.keyStart(ref)
      const key = space.entries.keyBuffer(ref).toString('latin1', start, start + space.entries.keyLength(ref))
      assert.ok(model.delete(key), `seed ${seed}`)
    },
  }
  const scanned: number[] = []
  let [scanSlot, scanHash] = [0, 0]
  for (let step = 0; step < 60_000; step++) {
    const phase = Math.floor(step / 10_000)
    const key = `key:${prng.below(8000)}`
    if (prng.chance(phase % 2 === 0 ? 0.8 : 0.3)) {
      const value = String(step).repeat(phase === 4 ? prng.between(1, 300) : 1 + phase * 3)
      fixture.set(key, value, prng.chance(0.1) ? space.nowMs + prng.between(1, 5000) : 0)
      model.set(key, value)
    } else if (prng.chance(0.9)) fixture.remove(key)
    if (step % 50 === 0) {
      fixture.nowUs += 10_000
      fixture.defragmentation.run()
    }
    if (step % 500 === 0) fixture.expiry.run((space.nowMs += 200), EVER_US)
    if (step % 3000 === 2999) {
      fixture.eviction.settings.maxmemoryBytes = space.usedBytes() - 5000
      assert.equal(fixture.eviction.reclaimMemory(), true)
      fixture.eviction.settings.maxmemoryBytes = 0
    }
    if (step % 7 === 0) {
      scanHash = space.index.walk(scanSlot, scanHash, 10, scanned)
      if (scanHash === 0) scanSlot = (scanSlot + 1) % SLOT_COUNT
      for (const ref of scanned) assert.notEqual(space.entries.versionOf(ref), 0, `seed ${seed}`)
      scanned.length = 0
    }
  }
  assert.ok(fixture.defragmentation.stats.moved > 1000, `${fixture.defragmentation.stats.moved} moved`)
  assert.ok(space.stats.expired > 0 && space.stats.evicted > 0)
  for (const [key, value] of [...model]) {
    const found = fixture.value(key)
    assert.equal(found, model.has(key) ? value : undefined, `seed ${seed}`)
  }
  assert.equal(fixture.allRefs().size, model.size)
  for (const key of [...model.keys()]) fixture.remove(key)
  assert.ok(space.digest.sums.every((sum) => sum === 0))
  assert.equal(space.arena.pagesInUse, 0, `seed ${seed}`)
})
