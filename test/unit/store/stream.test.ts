/*
 * Streams and their tables of pending entries, compared with plain arrays of BigInt ids.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../resp/index.ts'
import { Arena } from '../../../src/store/memory/arena.ts'
import { IdTable } from '../../../src/store/streams/id-table.ts'
import { Stream, StreamCursor } from '../../../src/store/streams/stream.ts'
import { LOWEST_ID, StreamId } from '../../../src/store/streams/stream-id.ts'
import { TrimRequest } from '../../../src/store/streams/stream-layout.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'
import { seeded } from '../../support/seeded.ts'

const WORD = 2n ** 64n
const LOW = 10n ** 15n

/** An id is one number of 128 bits here. */
function idOf(number: bigint): StreamId {
  const [ms, sequence] = [number / WORD, number % WORD]
  return new StreamId().set(
    Number(ms / LOW),
    Number(ms % LOW),
    Number(sequence / LOW),
    Number(sequence % LOW),
  )
}
const textOf = (number: bigint): string => `${number / WORD}-${number % WORD}`

test('IDs increment and decrement across every carry boundary', () => {
  const edges = [0n, 9n, 9999n, LOW - 1n, LOW, 2n ** 53n, WORD - 2n, WORD - 1n]
  for (const number of edges.flatMap((ms) => edges.map((sequence) => ms * WORD + sequence))) {
    const [up, down] = [idOf(number), idOf(number)]
    assert.equal(up.increment() && up.toString(), number + 1n < WORD * WORD && textOf(number + 1n))
    assert.equal(down.decrement() && down.toString(), number > 0n && textOf(number - 1n))
  }
})

seeded('a stream holds the same entries as an array', [seedOfRun()], (seed) => {
  const random = new Prng(seed)
  const stream = new Stream(new Arena())
  const { nodes } = stream
  const emptyBytes = stream.bytes
  const cursor = new StreamCursor()
  const trimming = new TrimRequest()
  trimming.strategy = 'minid'
  let model: { id: bigint; words: string[] }[] = []
  let last = 0n
  const word = (): string =>
    random.pick(['7', 'x', '-1.', '\xff']).repeat(random.chance(0.003) ? 40_000 : random.below(50))
  for (let step = 0; step < 6000; step++) {
    const near = (random.pick(model)?.id ?? 1n) + BigInt(random.between(-1, 1))
    if (random.chance(0.6)) {
      last += random.pick([1n, 300n, LOW, WORD - 1n, WORD, (WORD * LOW) / 3n])
      const args = random.chance(0.7) ? ['f', word(), '42', word()] : [word(), word()]
      stream.append(idOf(last), Args.from(...args), 0, random.chance(0.1))
      model.push({ id: last, words: args })
    } else if (random.chance(0.98)) {
      assert.equal(
        stream.delete(idOf(near)),
        model.some(({ id }) => id === near),
      )
      model = model.filter(({ id }) => id !== near)
    } else {
      trimming.minId.copy(idOf(near))
      if (trimming.plan(stream)) stream.trim(trimming.nodeCount, trimming.entryCount)
      model = model.filter(({ id }) => id >= near)
    }
    assert.deepEqual([stream.length, stream.topId.toString()], [model.length, textOf(model.at(-1)?.id ?? 0n)])
    const isUp = random.chance(0.5)
    const expected = isUp
      ? model.filter(({ id }) => id >= near)
      : model.filter(({ id }) => id <= near).reverse()
    let has = isUp ? cursor.seekUp(nodes, idOf(near)) : cursor.seekDown(nodes, idOf(near))
    for (const { id, words: args } of expected.slice(0, 5)) {
      assert.equal(has && cursor.id.toString(), textOf(id))
      assert.deepEqual(
        Array.from({ length: cursor.openPairs() * 2 }, (_, i) =>
          cursor.readerAt(i).readString().toString('latin1'),
        ),
        args,
      )
      has = isUp ? cursor.next(nodes) : cursor.previous(nodes)
    }
    assert.equal(has, expected.length > 5)
    assert.equal(stream.arenaBytes, stream.arena.usedBytes)
  }
  stream.release()
  assert.deepEqual([stream.arena.usedBytes, stream.bytes], [0, emptyBytes])
})

seeded('an id table holds the same rows as a map while it grows and shrinks', [seedOfRun()], (seed) => {
  const random = new Prng(seed)
  const memory = new Stream(new Arena())
  const table = new IdTable(memory, 1)
  const model = new Map<bigint, number>()
  for (const insertChance of [0.9, 0.1, 0.6, 0.02, 1, 0]) {
    for (let step = 0; step < 8000; step++) {
      const number = BigInt(random.below(2000)) * ((WORD * WORD) / 2001n)
      assert.equal(table.find(idOf(number)) ? table.get(0) : undefined, model.get(number))
      if (random.chance(insertChance)) {
        assert.equal(table.insert(idOf(number)), !model.has(number))
        table.set(0, step)
        model.set(number, step)
      } else if (model.delete(number)) table.remove()
    }
    const ids: string[] = []
    for (let has = table.seek(LOWEST_ID); has; has = table.next())
      ids.push(table.readId(new StreamId()).toString())
    assert.deepEqual(ids, [...model.keys()].sort((a, b) => (a < b ? -1 : 1)).map(textOf))
    assert.ok(table.blockCount <= 2 + table.size / 16, 'sparse blocks are joined')
    assert.equal(memory.arenaBytes, memory.arena.usedBytes)
  }
})

test('a million pending entries take under 80 bytes each, and are freed in steps', () => {
  const stream = new Stream(new Arena())
  const group = stream.setGroup('g', LOWEST_ID, 0)
  const consumers = ['a', 'b'].map((name) => group.touchConsumer(name, 0))
  const id = new StreamId()
  for (let i = 0; i < 1_000_000; i++) group.assign(id.set(0, i, 0, 1), consumers[i % 2]!, i, 1)
  assert.ok(stream.bytes + stream.arenaBytes < 80_000_000)
  assert.equal(group.pending.find(id.set(0, 777_777, 0, 1)) && group.owner.name, 'b')
  assert.equal(stream.release(1024), false)
  while (!stream.release(1024));
  assert.equal(stream.arena.usedBytes, 0)
})
