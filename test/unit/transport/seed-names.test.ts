/*
 * Tests seed hostname resolution: the resulting addresses, when names are re-resolved, and that a failed lookup never
 * removes a seed.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SeedNames } from '../../../src/transport/seed-names.ts'
import { Clock } from './transport-harness.ts'

function createHarness(...args: string[]) {
  const clock = new Clock()
  const ruleSet: Record<string, string[]> = {}
  const requests: string[] = []
  const output: string[] = []
  const seeds = new SeedNames(args, 16379, {
    monotonicMs: () => clock.nowMs,
    after: (ms, run) => clock.after(ms, run),
    resolve: (name, callback) => {
      requests.push(name)
      clock.after(5, () => callback(ruleSet[name] ?? [], 'ENOTFOUND'))
    },
    onResolveFailed: (name, why) => output.push(`${name}: ${why}`),
    onResolveRecovered: (name, addresses) => output.push(`${name} is ${addresses.join()}`),
  })
  const reported: string[] = []
  const harness = { clock, ruleSet, requests, output, seeds, reported, alive: 1 }
  const follow = () =>
    seeds.watch(
      () => harness.alive,
      (addresses) => reported.push(addresses.join()),
    )
  const begin = (): string[] => {
    seeds.lookUp(() => reported.push('ready'))
    clock.run(10)
    follow()
    reported.length = 0
    requests.length = 0
    return seeds.addresses
  }
  return Object.assign(harness, { begin })
}

test('addresses are used as they are, without a lookup', () => {
  const { requests, begin, clock, seeds } = createHarness('10.0.0.1:1', '[fe80::1]:2', '10.0.0.1:1')
  let isDone = false
  seeds.lookUp(() => {
    isDone = true
  })
  assert.ok(isDone, 'there is nothing to wait for')
  assert.deepEqual(begin(), ['10.0.0.1:1', '[fe80::1]:2'])
  clock.run(100_000)
  assert.deepEqual(requests, [])
})

test('a name resolves to its first address, and a dns:// name to all addresses in a fixed order', () => {
  const harness = createHarness('one:7', 'dns://many:8', 'dns://many')
  harness.ruleSet.one = ['10.0.0.9', '10.0.0.8']
  harness.ruleSet.many = ['10.0.0.3', 'fe80::2', '10.0.0.1']
  assert.deepEqual(harness.begin(), [
    '10.0.0.9:7',
    ...['10.0.0.1:8', '10.0.0.3:8', '[fe80::2]:8'],
    ...['10.0.0.1:16379', '10.0.0.3:16379', '[fe80::2]:16379'],
  ])
})

test('an unresolved name still counts as a seed, so the node does not bootstrap a mesh meanwhile', () => {
  const harness = createHarness('dns://many')
  assert.deepEqual(harness.begin(), ['many:16379'])
  assert.deepEqual(harness.output, ['many: ENOTFOUND'])
  harness.clock.run(20_000)
  assert.deepEqual(harness.output, ['many: ENOTFOUND'], 'said once')
  harness.ruleSet.many = ['10.0.0.1']
  harness.clock.run(40_000)
  assert.deepEqual(harness.reported, ['10.0.0.1:16379'])
  assert.deepEqual(harness.output.at(-1), 'many is 10.0.0.1')
})

test('without peers names are resolved again with backoff, and rarely once there are peers', () => {
  const harness = createHarness('dns://many')
  harness.begin()
  harness.clock.run(10_000)
  assert.ok(harness.requests.length >= 3 && harness.requests.length <= 5, `${harness.requests.length}`)
  harness.clock.run(200_000)
  const rare = harness.requests.length
  harness.clock.run(300_000)
  assert.ok(harness.requests.length - rare <= 11, `${harness.requests.length - rare} in five minutes`)
  harness.alive = 3
  harness.clock.run(40_000)
  harness.requests.length = 0
  harness.clock.run(1_200_000)
  assert.ok(
    harness.requests.length >= 19 && harness.requests.length <= 20,
    `${harness.requests.length} in twenty minutes`,
  )
})

test('after losing a peer, names are resolved immediately, then more often for a while', () => {
  const harness = createHarness('dns://many')
  harness.ruleSet.many = ['10.0.0.1', '10.0.0.2']
  harness.begin()
  harness.alive = 3
  harness.clock.run(5000)
  harness.requests.length = 0
  harness.alive = 2
  harness.ruleSet.many = ['10.0.0.1', '10.0.0.7']
  harness.clock.run(1100)
  assert.deepEqual(harness.requests, ['many'])
  assert.deepEqual(harness.reported, ['10.0.0.1:16379,10.0.0.7:16379'])
  harness.clock.run(100_000)
  assert.ok(harness.requests.length >= 3 && harness.requests.length <= 5, `${harness.requests.length}`)
  harness.clock.run(900_000)
  harness.requests.length = 0
  harness.clock.run(900_000)
  assert.ok(harness.requests.length <= 15, `${harness.requests.length} in a quarter of an hour`)
})

test('a failed lookup keeps the known addresses', () => {
  const harness = createHarness('dns://many')
  harness.ruleSet.many = ['10.0.0.1']
  harness.begin()
  delete harness.ruleSet.many
  harness.clock.run(100_000)
  assert.deepEqual(harness.seeds.addresses, ['10.0.0.1:16379'])
  assert.deepEqual(harness.reported, [])
})

test('there is one lookup at a time, and none reports after a stop', () => {
  const clock = new Clock()
  const replies: ((addresses: string[]) => void)[] = []
  const seeds = new SeedNames(['dns://many'], 1, {
    monotonicMs: () => clock.nowMs,
    after: (ms, run) => clock.after(ms, run),
    resolve: (_name, callback) => replies.push(callback),
    onResolveFailed: () => {},
    onResolveRecovered: () => {},
  })
  const reported: string[] = []
  seeds.watch(
    () => 1,
    (addresses) => reported.push(addresses.join()),
  )
  clock.run(500_000)
  assert.equal(replies.length, 1)
  seeds.stop()
  replies[0]!(['10.0.0.1'])
  assert.deepEqual(reported, [])
})
