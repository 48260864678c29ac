import assert from 'node:assert/strict'
import test from 'node:test'
import { HOT_KEYS_MAX, HotKeys } from '../../../../src/redis/stats/hot-keys.ts'

const useOf = (key: string) => ({ database: 0, key, keyBytes: key.length, command: 'get' })

function watched(opsPerSecond: number): HotKeys {
  let state = 1
  const hotKeys = new HotKeys(() => (state = (state * 48271) % 0x7fffffff) - 2 ** 30)
  hotKeys.poll(0, opsPerSecond, 0)
  return hotKeys
}

test("1,000 samples per second estimate a key's share of traffic, even with a periodic command pattern", () => {
  const hotKeys = watched(100_000)
  let samples = 0
  for (let call = 0; call < 500_000; call++) {
    if (!hotKeys.shouldSample()) continue
    hotKeys.add(useOf(call % 10 === 0 ? 'hot' : `cold:${call}`), 0)
    samples++
  }
  const [first, ...others] = hotKeys.poll(5000, 100_000, 20)
  assert.deepEqual([first!.key, others], ['hot', []])
  assert.ok(Math.abs(first!.callsPerSecond - 10_000) < 1500, `${first!.callsPerSecond}`)
  assert.ok(Math.abs(samples - 5000) < 250, `${samples}`)
})

test('above the limit the colder half of the keys is dropped', () => {
  const hotKeys = watched(0)
  hotKeys.add(useOf('slow'), 50_000)
  for (let i = 0; i < 10 * HOT_KEYS_MAX; i++) hotKeys.add(useOf(`${i}`), 0)
  const all = hotKeys.poll(1000, 0, Number.POSITIVE_INFINITY)
  assert.ok(all.length <= HOT_KEYS_MAX)
  assert.deepEqual([all[0]!.key, all[0]!.slowMsPerSecond], ['slow', 50])
})

test('sampling stops when the results are no longer polled', () => {
  const hotKeys = watched(0)
  hotKeys.add(useOf('old'), 0)
  hotKeys.onCycle(10_000, 0)
  assert.equal(hotKeys.isOn, false)
  assert.deepEqual(hotKeys.poll(11_000, 0, 20), [])
})
