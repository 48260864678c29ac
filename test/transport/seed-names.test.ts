/*
 * Tests seed hostname resolution: the resulting addresses, when names are re-resolved, and that a failed lookup never
 * removes a seed.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { SeedNames } from '../../src/transport/seed-names.ts'
import { Clock } from './mesh-world.ts'

function stageOf(...words: string[]) {
  const clock = new Clock()
  const book: Record<string, string[]> = {}
  const requests: string[] = []
  const said: string[] = []
  const seeds = new SeedNames(words, 16379, {
    monotonicMs: () => clock.nowMs,
    after: (ms, run) => clock.after(ms, run),
    resolve: (name, callback) => {
      requests.push(name)
      clock.after(5, () => callback(book[name] ?? [], 'ENOTFOUND'))
    },
    onTrouble: (name, why) => said.push(`${name}: ${why}`),
    onRelief: (name, addresses) => said.push(`${name} is ${addresses.join()}`),
  })
  const reported: string[] = []
  const stage = { clock, book, requests, said, seeds, reported, alive: 1 }
  const follow = () =>
    seeds.follow(
      () => stage.alive,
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
  return Object.assign(stage, { begin })
}

test('addresses are used as they are, without a lookup', () => {
  const { requests, begin, clock, seeds } = stageOf('10.0.0.1:1', '[fe80::1]:2', '10.0.0.1:1')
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
  const stage = stageOf('one:7', 'dns://many:8', 'dns://many')
  stage.book.one = ['10.0.0.9', '10.0.0.8']
  stage.book.many = ['10.0.0.3', 'fe80::2', '10.0.0.1']
  assert.deepEqual(stage.begin(), [
    '10.0.0.9:7',
    ...['10.0.0.1:8', '10.0.0.3:8', '[fe80::2]:8'],
    ...['10.0.0.1:16379', '10.0.0.3:16379', '[fe80::2]:16379'],
  ])
})

test('an unresolved name still counts as a seed, so the node does not bootstrap a mesh meanwhile', () => {
  const stage = stageOf('dns://many')
  assert.deepEqual(stage.begin(), ['many:16379'])
  assert.deepEqual(stage.said, ['many: ENOTFOUND'])
  stage.clock.run(20_000)
  assert.deepEqual(stage.said, ['many: ENOTFOUND'], 'said once')
  stage.book.many = ['10.0.0.1']
  stage.clock.run(40_000)
  assert.deepEqual(stage.reported, ['10.0.0.1:16379'])
  assert.deepEqual(stage.said.at(-1), 'many is 10.0.0.1')
})

test('without peers names are resolved again with backoff, and rarely once there are peers', () => {
  const stage = stageOf('dns://many')
  stage.begin()
  stage.clock.run(10_000)
  assert.ok(stage.requests.length >= 3 && stage.requests.length <= 5, `${stage.requests.length}`)
  stage.clock.run(200_000)
  const rare = stage.requests.length
  stage.clock.run(300_000)
  assert.ok(stage.requests.length - rare <= 11, `${stage.requests.length - rare} in five minutes`)
  stage.alive = 3
  stage.clock.run(40_000)
  stage.requests.length = 0
  stage.clock.run(1_200_000)
  assert.ok(
    stage.requests.length >= 19 && stage.requests.length <= 20,
    `${stage.requests.length} in twenty minutes`,
  )
})

test('after losing a peer, names are resolved immediately, then more often for a while', () => {
  const stage = stageOf('dns://many')
  stage.book.many = ['10.0.0.1', '10.0.0.2']
  stage.begin()
  stage.alive = 3
  stage.clock.run(5000)
  stage.requests.length = 0
  stage.alive = 2
  stage.book.many = ['10.0.0.1', '10.0.0.7']
  stage.clock.run(1100)
  assert.deepEqual(stage.requests, ['many'])
  assert.deepEqual(stage.reported, ['10.0.0.1:16379,10.0.0.7:16379'])
  stage.clock.run(100_000)
  assert.ok(stage.requests.length >= 3 && stage.requests.length <= 5, `${stage.requests.length}`)
  stage.clock.run(900_000)
  stage.requests.length = 0
  stage.clock.run(900_000)
  assert.ok(stage.requests.length <= 15, `${stage.requests.length} in a quarter of an hour`)
})

test('a failed lookup keeps the known addresses', () => {
  const stage = stageOf('dns://many')
  stage.book.many = ['10.0.0.1']
  stage.begin()
  delete stage.book.many
  stage.clock.run(100_000)
  assert.deepEqual(stage.seeds.addresses, ['10.0.0.1:16379'])
  assert.deepEqual(stage.reported, [])
})

test('there is one lookup at a time, and none reports after a stop', () => {
  const clock = new Clock()
  const answers: ((addresses: string[]) => void)[] = []
  const seeds = new SeedNames(['dns://many'], 1, {
    monotonicMs: () => clock.nowMs,
    after: (ms, run) => clock.after(ms, run),
    resolve: (_name, callback) => answers.push(callback),
    onTrouble: () => {},
    onRelief: () => {},
  })
  const reported: string[] = []
  seeds.follow(
    () => 1,
    (addresses) => reported.push(addresses.join()),
  )
  clock.run(500_000)
  assert.equal(answers.length, 1)
  seeds.stop()
  answers[0]!(['10.0.0.1'])
  assert.deepEqual(reported, [])
})
