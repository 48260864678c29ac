// Ranges of slots with the same owners end exactly where the owners change, although blocks of slots are skipped.
import assert from 'node:assert/strict'
import test from 'node:test'
import { rangeEnd } from '../../../../src/mesh/placement/placement.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'

test('a single slot with a different owner ends a range, at any offset in a block', () => {
  const places = [...Array(600).keys()].flatMap((i) => [1 + i, SLOT_COUNT - 1 - i])
  for (const copies of [1, 3]) {
    for (const slot of places) {
      const table = { copies, owners: new Uint16Array(SLOT_COUNT * copies) }
      table.owners[slot * copies + (slot % copies)] = 256
      const ends = [
        rangeEnd(table, 0),
        rangeEnd(table, slot),
        rangeEnd(table, slot + 1),
        rangeEnd(table, 0, 300),
      ]
      assert.deepEqual(ends, [slot, slot + 1, SLOT_COUNT, Math.min(slot, 300)])
    }
  }
})
