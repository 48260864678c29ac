import assert from 'node:assert/strict'
import test from 'node:test'
import { HashIndex } from '../../../src/store/index/hash-index.ts'
import { Arena } from '../../../src/store/memory/arena.ts'
import { Prng } from '../../support/prng.ts'
import { sized } from '../../support/thorough.ts'

/** A hash index, and a Map of refs and hashes as its model. */
class Pair {
  readonly index = new HashIndex(new Arena(), 4)
  readonly table: number
  readonly model = new Map<number, number>()

  constructor(table = 1) {
    this.table = table
  }

  insert(hash: number, ref: number): void {
    this.index.insert(this.table, hash, ref)
    this.model.set(ref, hash)
  }

  remove(ref: number): void {
    this.index.locate(this.table, this.model.get(ref)!, ref)
    this.index.removeFound()
    this.model.delete(ref)
  }

  /** Every ref is found under its hash, and no others exist. */
  check(): void {
    assert.equal(this.index.countOf(this.table), this.model.size)
    const refsOfHash = new Map<number, Set<number>>()
    for (const [ref, hash] of this.model) {
      refsOfHash.set(hash, (refsOfHash.get(hash) ?? new Set()).add(ref))
    }
    for (const [hash, refs] of refsOfHash) {
      const found: number[] = []
      for (let ref = this.index.seek(this.table, hash); ref !== 0; ref = this.index.seekNext())
        found.push(ref)
      assert.deepEqual(new Set(found), refs)
      assert.equal(found.length, refs.size)
    }
    let visits = 0
    this.index.each(this.table, (hash, ref) => {
      visits++
      assert.equal(this.model.get(ref), hash)
    })
    assert.equal(visits, this.model.size)
  }

  walkAll(count: number, betweenCalls: () => void = () => {}): Map<number, number> {
    const seen = new Map<number, number>()
    let from = 0
    do {
      const refs: number[] = []
      const next = this.index.walk(this.table, from, count, refs)
      let last = 0
      for (const ref of refs) {
        const hash = this.model.get(ref)!
        assert.ok(hash >= from && hash >= last, 'ascending, and never below the cursor')
        assert.ok(next === 0 || hash < next, 'pairs of equal hash are never torn apart')
        last = hash
        seen.set(ref, (seen.get(ref) ?? 0) + 1)
      }
      from = next
      betweenCalls()
    } while (from !== 0)
    return seen
  }
}

const anyHash = (prng: Prng): number => prng.bits() || 1

test('random inserts, moves and removals agree with a Map while the index grows and shrinks, and all memory is freed', () => {
  const prng = new Prng(1)
  const pair = new Pair()
  const emptyBytes = pair.index.arena.usedBytes
  let nextRef = 1
  for (const target of [40, 5, 3000, 20_000, 900, 12_000, 0]) {
    while (pair.model.size !== target) {
      const isGrowing = pair.model.size < target ? prng.chance(0.9) : prng.chance(0.1)
      if (isGrowing) pair.insert(anyHash(prng), nextRef++)
      else if (pair.model.size > 0) {
        // A ref inserted some time ago: the first one of a Map is its oldest.
        pair.remove(pair.model.keys().next().value!)
      }
    }
    pair.check()
  }
  assert.equal(pair.index.arena.usedBytes, emptyBytes)
})

test('pairs whose hashes collide completely or in their low bits are distinguished by their refs', () => {
  const prng = new Prng(2)
  const pair = new Pair()
  const hashes = [1, 9, 0x80000001, 0xffffffff, 4097, 8193]
  const refs: number[] = []
  for (let ref = 1; ref <= 600; ref++) {
    pair.insert(prng.pick(hashes), ref)
    refs.push(ref)
  }
  pair.check()
  while (refs.length > 0) {
    pair.remove(refs.splice(prng.below(refs.length), 1)[0]!)
    if (refs.length % 50 === 0) pair.check()
  }
  assert.equal(pair.index.arena.usedBytes, 0)
})

test('thousands of pairs with the same hash, which no split can separate, are kept and freed', () => {
  const pair = new Pair()
  const crowded = 0xabcdef01
  for (let ref = 1; ref <= 5000; ref++) pair.insert(crowded, ref)
  for (let ref = 5001; ref <= 6000; ref++) pair.insert((crowded ^ (ref << 4)) >>> 0, ref)
  assert.equal(pair.index.countOf(pair.table), 6000)
  pair.check()
  const seen = pair.walkAll(10)
  assert.equal(seen.size, 6000)
  for (let ref = 1; ref <= 6000; ref++) pair.remove(ref)
  assert.equal(pair.index.arena.usedBytes, 0)
})

test('a found pair can get another ref, in a small table and in a large one', () => {
  const prng = new Prng(3)
  for (const count of [5, 9000]) {
    const pair = new Pair()
    for (let ref = 1; ref <= count; ref++) pair.insert(anyHash(prng), ref)
    for (let ref = 1; ref <= count; ref += 3) {
      const hash = pair.model.get(ref)!
      pair.index.locate(pair.table, hash, ref)
      pair.index.moveFound(ref + 1_000_000)
      pair.model.delete(ref)
      pair.model.set(ref + 1_000_000, hash)
    }
    pair.check()
  }
})

test('locating a missing pair throws', () => {
  const pair = new Pair()
  pair.insert(77, 1)
  assert.throws(() => pair.index.locate(pair.table, 77, 2), /not in its table/)
})

test('a scan visits every pair once in ascending hash order, for any batch size', () => {
  const prng = new Prng(4)
  for (const count of [0, 1, 7, 300, 3072, 3073, 15_000]) {
    const pair = new Pair()
    // Few distinct hashes, so that many pairs share one.
    for (let ref = 1; ref <= count; ref++)
      pair.insert(Math.imul(prng.below(count) + 1, 0x9e3779b1) >>> 0 || 1, ref)
    for (const batch of [1, 10, 100, 5000, 1_000_000]) {
      if (batch === 1 && count > 3073) continue
      const seen = pair.walkAll(batch)
      assert.equal(seen.size, count)
      assert.ok([...seen.values()].every((times) => times === 1))
    }
  }
})

test('a batch has the requested size, plus pairs that share the last hash', () => {
  const prng = new Prng(5)
  const pair = new Pair()
  for (let ref = 1; ref <= 9000; ref++) pair.insert(anyHash(prng), ref)
  let from = 0
  do {
    const refs: number[] = []
    from = pair.index.walk(pair.table, from, 10, refs)
    assert.ok(from === 0 || refs.length >= 10)
    assert.ok(refs.length <= 12)
  } while (from !== 0)
})

test('a scan returns each remaining pair exactly once while the table grows from a few pairs to a directory', () => {
  const prng = new Prng(6)
  const pair = new Pair()
  for (let ref = 1; ref <= 1500; ref++) pair.insert(anyHash(prng), ref)
  let nextRef = 1_000_000
  const seen = pair.walkAll(20, () => {
    for (let i = 0; i < sized(100, 150); i++) pair.insert(anyHash(prng), nextRef++)
  })
  assert.ok(pair.model.size > 10_000)
  for (let ref = 1; ref <= 1500; ref++) assert.equal(seen.get(ref), 1)
})

test('a scan returns each remaining pair exactly once while the table shrinks from a directory to a few pairs', () => {
  const prng = new Prng(7)
  const pair = new Pair()
  const doomed: number[] = []
  for (let ref = 1; ref <= 20_000; ref++) {
    pair.insert(anyHash(prng), ref)
    if (ref > 200) doomed.push(ref)
  }
  const stays = new Map(pair.model)
  const seen = pair.walkAll(40, () => {
    for (let i = 0; i < 120 && doomed.length > 0; i++)
      pair.remove(doomed.splice(prng.below(doomed.length), 1)[0]!)
  })
  assert.ok(pair.model.size < 2000)
  for (const ref of stays.keys()) {
    if (ref <= 200) assert.equal(seen.get(ref), 1)
    else assert.ok((seen.get(ref) ?? 0) <= 1)
  }
  pair.check()
})

test('a table that was large takes no more memory than a small one once it is small again', () => {
  const prng = new Prng(8)
  const grown = new Pair()
  const small = new Pair()
  for (let ref = 1; ref <= 50_000; ref++) grown.insert(anyHash(prng), ref)
  for (let ref = 301; ref <= 50_000; ref++) grown.remove(ref)
  for (const [ref, hash] of grown.model) small.insert(hash, ref)
  assert.ok(grown.index.arena.usedBytes <= small.index.arena.usedBytes * 4)
})

/**
 * Samples many times and returns Pearson's chi-squared statistic divided by its expectation (about 1 if sampling is
 * uniform).
 */
function reducedChiSquared(pair: Pair, prng: Prng, drawsPerPair: number): number {
  const times = new Map<number, number>()
  for (let i = 0; i < pair.model.size * drawsPerPair; i++) {
    const ref = pair.index.sample(pair.table, prng.bits())
    times.set(ref, (times.get(ref) ?? 0) + 1)
  }
  let sum = 0
  for (const ref of pair.model.keys()) sum += ((times.get(ref) ?? 0) - drawsPerPair) ** 2 / drawsPerPair
  for (const ref of times.keys()) assert.ok(pair.model.has(ref))
  return sum / Math.max(pair.model.size - 1, 1)
}

test('sampling returns every pair with about the same probability, in small, large and shrunk tables', () => {
  const prng = new Prng(9)
  for (const count of [1, 2, 7, 100, 2000]) {
    const pair = new Pair()
    for (let ref = 1; ref <= count; ref++) pair.insert(anyHash(prng), ref)
    assert.ok(reducedChiSquared(pair, prng, 100) < (count > 50 ? 1.3 : 2.5))
  }
  const large = new Pair()
  for (let ref = 1; ref <= 30_000; ref++) large.insert(anyHash(prng), ref)
  assert.ok(reducedChiSquared(large, prng, 20) < 1.5)
  for (let ref = 31; ref <= 30_000; ref++) large.remove(ref)
  assert.ok(reducedChiSquared(large, prng, 200) < 2.5)
})

test('every pair is in exactly one part of its table, and the parts are of similar size', () => {
  const prng = new Prng(10)
  for (const count of [0, 1, 7, 100, 3000, 14_000]) {
    const pair = new Pair()
    for (let ref = 1; ref <= count; ref++) pair.insert(anyHash(prng), ref)
    for (const partCount of [1, 3, 7, Math.ceil(count / 5) + 1]) {
      const visited: [ref: number, hash: number][] = []
      for (let part = 0; part < partCount; part++) {
        const before = visited.length
        pair.index.eachInPart(pair.table, part, partCount, (_, hash, ref) => visited.push([ref, hash >>> 0]))
        assert.ok(visited.length - before <= (1.5 * count) / partCount + 12)
      }
      assert.equal(visited.length, count)
      assert.deepEqual(new Map(visited), pair.model)
    }
  }
})

test('an empty table returns nothing for sample, seek and scan', () => {
  const pair = new Pair()
  assert.equal(pair.index.sample(pair.table, 12345), 0)
  assert.equal(pair.index.seek(pair.table, 12345), 0)
  assert.equal(pair.walkAll(10).size, 0)
})

test('clearing and dropping tables frees every byte, and table numbers are reused', () => {
  const prng = new Prng(10)
  const index = new HashIndex(new Arena(), 4)
  const tables = Array.from({ length: 40 }, () => index.createTable())
  assert.equal(new Set(tables).size, 40)
  for (const table of tables) {
    const count = prng.pick([0, 3, 500, 8000])
    for (let ref = 1; ref <= count; ref++) index.insert(table, anyHash(prng), ref)
  }
  const survivor = tables.pop()!
  index.insert(survivor, 99, 7)
  for (const table of tables) index.dropTable(table)
  assert.equal(index.seek(survivor, 99), 7)
  const reused = Array.from({ length: 39 }, () => index.createTable())
  assert.equal(new Set([...reused, survivor]).size, 40)
  for (const table of reused) assert.equal(index.countOf(table), 0)
  index.clear(survivor)
  assert.equal(index.arena.usedBytes, 0)
  index.insert(survivor, 5, 6)
  assert.equal(index.seek(survivor, 5), 6)
})

test('reset drops all tables, which can then be filled again', () => {
  const prng = new Prng(11)
  const pair = new Pair()
  for (let round = 0; round < 3; round++) {
    for (let ref = 1; ref <= 9000; ref++) pair.insert(anyHash(prng), ref)
    pair.check()
    pair.index.reset()
    pair.model.clear()
    pair.check()
    assert.equal(pair.index.arena.usedBytes, 0)
  }
})

test('incrementally draining a table yields each ref once, even if its regions move meanwhile', () => {
  const pair = new Pair()
  const { index, table } = pair
  const prng = new Prng(5)
  for (let ref = 1; ref <= 20_000; ref++) pair.insert(prng.bits() | 0 || 1, ref)
  index.arena.needsRelocation = () => true
  const visit = (ref: number): void => assert.ok(pair.model.delete(ref))
  while (pair.model.size > 0) {
    const expected = Math.min(700, pair.model.size)
    assert.equal(index.drain(table, 700, visit), expected)
    assert.equal(index.countOf(table), pair.model.size)
    for (let moved = 0; index.vacate(moved); moved++);
  }
  index.dropTable(table)
  assert.equal(index.arena.usedBytes, 0)
})

test('occupied tables and ranks are found after inserts, removals, clears and resets', () => {
  const tableCount = 300
  const index = new HashIndex(new Arena(), tableCount)
  const prng = new Prng(3)
  const hashOf = (ref: number): number => Math.imul(ref, 0x9e3779b1)
  for (let round = 0; round < 20; round++) {
    const collection = index.createTable()
    const tables = [collection, ...Array.from({ length: 5 }, () => prng.below(tableCount))]
    // The first round is large enough for directories.
    const pairs = Array.from({ length: round === 0 ? 30_000 : 12 }, (_, i) => ({
      table: tables[i % 6]!,
      ref: i + 1,
    }))
    for (const { ref, table } of pairs) index.insert(table, hashOf(ref), ref)
    const kept = pairs.filter(({ ref, table }) => {
      if (table !== tables[2] && prng.below(2) === 0) return table !== collection && table !== tables[1]
      index.locate(table, hashOf(ref), ref)
      index.removeFound()
      return false
    })
    index.clear(tables[1]!)
    const byRank = kept.map(({ table }) => table).sort((a, b) => a - b)
    assert.deepEqual(
      byRank.map((_, rank) => index.tableOfRank(rank)),
      byRank,
    )
    for (let from = 0; from <= tableCount; from++)
      assert.equal(index.nextOccupied(from), byRank.find((table) => table >= from) ?? tableCount)
    index.reset()
    for (const { ref, table } of pairs) assert.equal(index.seek(table, hashOf(ref)), 0)
  }
})
