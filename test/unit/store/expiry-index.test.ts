/*
 * Checks the expiry index against a model while its table grows, splits, merges, shrinks and is relocated.
 */
import assert from 'node:assert/strict'
import { ExpiryIndex } from '../../../src/store/index/expiry-index.ts'
import { HashIndex } from '../../../src/store/index/hash-index.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { Arena } from '../../../src/store/memory/arena.ts'
import { Prng } from '../../support/prng.ts'
import { seeded } from '../../support/seeded.ts'

class Model {
  readonly tables = new HashIndex(new Arena(), SLOT_COUNT)
  readonly index = new ExpiryIndex(this.tables)
  readonly root = this.tables.createTable()
  readonly pairs = new Map<number, { readonly hash: number; expiryMs: number }>()
  lastRef = 0

  expiryOf(ref: number): number {
    return this.pairs.get(ref)!.expiryMs
  }

  insert(hash: number, expiryMs: number): void {
    this.pairs.set(++this.lastRef, { hash, expiryMs: 0 })
    this.tables.insert(this.root, hash, this.lastRef)
    this.setExpiry(this.lastRef, expiryMs)
    if (this.lastRef % 50 === 0) this.index.refresh(this.root, hash, this)
  }

  setExpiry(ref: number, expiryMs: number): void {
    const pair = this.pairs.get(ref)
    if (pair === undefined) return
    if (expiryMs !== 0 && (pair.expiryMs === 0 || expiryMs < pair.expiryMs))
      this.index.add(this.root, pair.hash, expiryMs)
    pair.expiryMs = expiryMs
  }

  remove(ref: number): void {
    this.tables.locate(this.root, this.pairs.get(ref)!.hash, ref)
    this.tables.removeFound()
    this.pairs.delete(ref)
  }

  expireAndCheck(nowMs: number): void {
    while (this.index.boundOf(this.root) <= nowMs) {
      const expired: number[] = []
      this.index.scanEarliest(this.root, this, nowMs, expired)
      assert.ok(expired.every((ref) => this.expiryOf(ref) !== 0 && this.expiryOf(ref) <= nowMs))
      for (const ref of expired) this.remove(ref)
    }
    const boundMs = this.index.boundOf(this.root)
    for (const { expiryMs } of this.pairs.values())
      if (expiryMs !== 0 && expiryMs < boundMs)
        assert.fail(`expiry ${expiryMs} is below the bound ${boundMs}`)
  }
}

const HASHES: Readonly<Record<string, (random: Prng) => number>> = {
  uniform: (random) => random.bits() | 0,
  skewed: (random) => random.bits() >>> random.below(6),
  // Long probe sequences that wrap around the end of the region.
  clustered: (random) => random.bits() | (random.chance(0.02) ? 0xffc : 0),
}

for (const [name, hashOf] of Object.entries(HASHES)) {
  seeded(`the expiry index misses nothing and leaks nothing with ${name} hashes`, [1, 2], (seed) => {
    const random = new Prng(seed)
    const model = new Model()
    const { pairs, tables } = model
    tables.arena.needsRelocation = () => true
    let nowMs = 1000
    const ttlShare = seed % 2 === 0 ? 0.9 : 0.01
    const anyExpiry = (): number => (random.chance(ttlShare) ? nowMs + random.between(1, 400) : 0)
    for (const size of [10, 9000, 300, 5000, 2, 100, 0]) {
      for (let round = 0; round < 20; round++) {
        const change = Math.ceil(Math.abs(size - pairs.size) / 4)
        if (pairs.size < size) for (let i = 0; i < change; i++) model.insert(hashOf(random) || 1, anyExpiry())
        else for (const ref of [...pairs.keys()].slice(0, change)) model.remove(ref)
        for (let i = 0; i < 100; i++) model.setExpiry(model.lastRef - random.below(pairs.size), anyExpiry())
        tables.vacate(model.root + random.below(8))
        nowMs += random.between(-10, 25)
        model.expireAndCheck(nowMs)
      }
    }
    assert.deepEqual([pairs.size, tables.arena.usedBytes], [0, 0])
  })
}

seeded('the expiry index covers an oversized region of colliding hashes', [1], (seed) => {
  const random = new Prng(seed)
  const model = new Model()
  for (let i = 0; i < 3200; i++) model.insert(0x1000 + random.below(4096), random.between(1, 10))
  for (let nowMs = 1; nowMs <= 10; nowMs++) model.expireAndCheck(nowMs)
  assert.equal(model.tables.arena.usedBytes, 0)
})
