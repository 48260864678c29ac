/*
 * Fixture for bad disks: a persistent mesh whose clients increment counters, and the scenario of one bad disk.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { DiskFault } from '../support/simulated-disk.ts'
import { DataClient } from './data-client.ts'
import { runUntil, runUntilStable } from './data-helpers.ts'
import { DiskFixture } from './disk-fixture.ts'
import type { Operation } from './history.ts'

/** Enough for every node of a sharded mesh to be the primary of some. */
const KEYS = Array.from({ length: 12 }, (_, at) => `counter${at}`)
const WAIT_MS_MAX = 5000

export class BadDiskFixture extends DiskFixture {
  readonly #history: Operation[] = []

  get withdrawn(): number[] {
    return this.numbers.filter((number) => this.mesh.isUp(number) && this.diskOf(number).isWithdrawn)
  }

  get highestTerm(): number {
    return Math.max(...this.mesh.up.map(({ mesh }) => mesh.replication.replicaView.termOf(0)))
  }

  impair(fault: DiskFault, ...numbers: number[]): void {
    for (const number of numbers) this.mesh.disks[number]!.impair(fault)
  }

  recover(): void {
    for (const disk of this.mesh.disks) disk.recover()
  }

  /** Increments the counters through these nodes for a while, and returns the failed operations. */
  load(numbers: readonly number[], ms: number, keys = KEYS): Operation[] {
    const { addresses, wires, world } = this.mesh
    const history: Operation[] = []
    const clients = keys.map(
      (key, at) =>
        new DataClient(world, wires, history, {
          name: 'client',
          addresses: [addresses[numbers[at % numbers.length]!]!],
          readLevel: 'quorum',
          thinkMsMin: 100,
          thinkMsMax: 400,
          pipeline: 1,
          next: () => ['INCR', key],
        }),
    )
    this.runFor(ms)
    for (const client of clients) client.isStopped = true
    runUntil(this.mesh, 'all replies', () => clients.every(({ isDone }) => isDone))
    this.#history.push(...history)
    return history.filter(
      ({ invokedMs, outcome, returnedMs }) => outcome !== 'done' || returnedMs - invokedMs > WAIT_MS_MAX,
    )
  }

  assertServes(numbers: readonly number[], ms: number, keys = KEYS): void {
    assert.deepEqual(this.load(numbers, ms, keys).slice(0, 2), [], this.lines.slice(-20).join('\n'))
  }

  assertNothingLost(): void {
    const client = this.at(0)
    for (const key of KEYS) {
      const outcomes = this.#history
        .filter((operation) => operation.key === key)
        .map(({ outcome }) => outcome)
      const min = outcomes.filter((outcome) => outcome === 'done').length
      const max = outcomes.filter((outcome) => outcome !== 'failed').length
      const count = Number(client.call(`INCRBY ${key} 0`).slice(1))
      assert.ok(count >= min && count <= max, `${key} is ${count}, not ${min} to ${max}`)
    }
  }
}

export function testOneBadDisk(fault: DiskFault, role: string, appendfsync: string, placement: string): void {
  test(`a ${fault} disk at a ${role} costs at most one failover (${appendfsync}, ${placement})`, () => {
    const fixture = new BadDiskFixture({ directives: { appendfsync, placement } })
    const victim = role === 'primary' ? fixture.primary : fixture.replicas[0]!
    const healthy = fixture.numbers.filter((number) => number !== victim)
    fixture.assertServes(healthy, 1000)
    fixture.impair(fault, victim)
    const { world } = fixture.mesh
    const untilMs = world.nowMs + WAIT_MS_MAX
    if (role === 'replica' && placement === 'single-primary') fixture.assertServes(healthy, 3500)
    else fixture.load(healthy, 3500)
    assert.ok(world.nowMs < untilMs, 'a client waited too long')

    const { highestTerm } = fixture
    fixture.assertServes(healthy, 1000)
    const client = fixture.at(healthy[0]!)
    assert.equal(client.call('MESH CONSISTENCY WRITE ALL'), '+OK')
    assert.match(client.call('SET all 1'), /^-NOREPLICAS/)
    // A blocked process serves no client, and is removed after a while.
    if (fault !== 'frozen') fixture.assertServes(fixture.numbers, 8000)
    assert.equal(fixture.highestTerm, highestTerm)

    fixture.recover()
    fixture.assertServes(healthy, 13_000)
    assert.ok(fixture.mesh.isStable, fixture.mesh.describe())
    assert.equal(client.call('SET all 1'), '+OK')
    fixture.runFor(1000)
    assert.deepEqual(fixture.mesh.slotsThatDiffer(), [])
    fixture.losePower()
    fixture.mesh.disks[healthy[0]!]!.image = new Map()
    fixture.start()
    runUntilStable(fixture.mesh)
    fixture.assertNothingLost()
    assert.deepEqual(fixture.failures, [])
  })
}
