// Tests decoding of out-of-range geo scores, which only ZADD can create. Redis's results depend on the CPU
// architecture, so the conformance tests cannot cover them.

import assert from 'node:assert/strict'
import test from 'node:test'
import { GeoPoint, LATITUDE_MAX } from '../../../../src/redis/commands/geo/geohash.ts'

const [WEST, SOUTH] = [-179.99999731779099, -85.05112751263943]

test('an out-of-range score decodes to the same position as in Redis on x86-64', () => {
  const rows: [scores: number[], longitude: number, latitude: number][] = [
    [[-1, -1.5, -1000, -1e18, 1e19], 180, LATITUDE_MAX],
    [[-1e19, -Infinity], 180, SOUTH],
    [[-0.5, 2e19, Infinity], WEST, SOUTH],
  ]
  for (const [scores, ...expected] of rows) {
    for (const score of scores) {
      const { latitude, longitude } = new GeoPoint().setScore(score)
      assert.deepEqual([longitude, latitude], expected, `${score}`)
    }
  }
})
