// Tests the map keyed by sequence number against a plain Map.

import assert from 'node:assert/strict'
import test from 'node:test'
import { SequenceMap } from '../../../src/transport/sequence-map.ts'
import { Prng } from '../../support/prng.ts'

test('values keep their sequence numbers and order, even if they outlive many later ones', () => {
  const random = new Prng(1)
  const [numbered, expected] = [new SequenceMap<string>(), new Map<number, string>()]
  for (let number = 0; number < 3000; number++) {
    numbered.add(number, `v${number}`)
    expected.set(number, `v${number}`)
    const earlier = number - ((random.bits() >>> 0) % 100)
    assert.equal(numbered.take(earlier), expected.get(earlier))
    expected.delete(earlier)
    assert.deepEqual([numbered.size, numbered.has(earlier)], [expected.size, false])
  }
  assert.deepEqual(numbered.values(), [...expected.values()])
})
