/*
 * Tests multi-key writes on three simulated nodes, with faults injected at chosen frames. After every event, the bank
 * invariant is checked against the state that each owner would expose.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import type { Operation } from '../../../simulation/checkers/history.ts'
import { stallFailover } from '../../../simulation/fixtures/failover-helpers.ts'
import { DataClient } from '../../../simulation/harness/data-client.ts'
import { ignoreMessages } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { Bank, violationIn } from '../../../simulation/workloads/bank.ts'
import type { Accounts } from '../../../simulation/workloads/bank-accounts.ts'
import type { Request } from '../../../simulation/workloads/workload.ts'
import { Prng } from '../../../support/prng.ts'

class Scenario {
  readonly mesh: DataMesh
  readonly bank: Bank
  readonly accounts: Accounts
  readonly history: Operation[] = []
  readonly slot: number
  readonly #random = new Prng(1)

  constructor(isSinglePrimary = false) {
    this.bank = new Bank({ isSinglePrimary, hasSmallFrames: true })
    this.accounts = this.bank.branches[1]!
    const directivesOf = () => ({
      ...this.bank.directives,
      placement: isSinglePrimary ? 'single-primary' : 'sharded',
    })
    this.mesh = new DataMesh({
      seed: 1,
      size: 3,
      replicationFactor: 3,
      areDatagramsBlocked: false,
      directivesOf,
    })
    this.until(() => this.mesh.isStable)
    const key = Buffer.from(this.accounts.keys[0]!)
    this.slot = this.mesh.up[0]!.node.space.groups.slotOf(key, 0, key.length)
    this.request(this.primary, this.bank.firstRequests, 500)
    this.bank.watch(this.mesh)
  }

  get primary(): DataNode {
    return this.mesh.up.find(({ mesh }) => mesh.roles.roles[this.slot] === SERVING)!
  }

  get replicas(): DataNode[] {
    return this.mesh.up.filter((node) => node !== this.primary)
  }

  until(isSo: () => boolean): void {
    assert.ok(this.mesh.world.runUntil(isSo, 120_000, 250), this.mesh.describe())
  }

  /** A new client sends the requests one after the other. Returns those that it has sent within the time. */
  request({ address }: DataNode, requests: readonly Request[], forMs = 30, isReadonly = false): Operation[] {
    const name = `c${this.history.length}`
    const left = [...requests]
    const client: DataClient = new DataClient(this.mesh.world, this.mesh.wires, this.history, {
      ...{ name, addresses: [address], thinkMsMin: 0, thinkMsMax: 1, pipeline: 1, isReadonly },
      readLevel: isReadonly ? 'one' : 'quorum',
      next: () => {
        client.isStopped = left.length === 1
        return left.shift()!
      },
    })
    this.mesh.world.runFor(forMs)
    return this.history.filter((operation) => operation.client === name)
  }

  transfer(node: DataNode, from: string, to: string, forMs?: number): Operation {
    const draw = (): number => (this.#random.bits() >>> 0) / 2 ** 32
    return this.request(node, [this.accounts.transfer(from, to, draw)], forMs)[0]!
  }

  /** Both replicas miss a transfer. */
  loseTransfer(from: string, to: string): void {
    const resumers = this.replicas.map((node) => ignoreMessages(node, ({ type }) => type === 'append'))
    this.transfer(this.primary, from, to, 20)
    for (const resume of resumers) resume()
  }

  /**
   * Another node takes over from a partitioned one and writes, then the network heals. Returns the violated guarantee,
   * if any.
   */
  failOver(old: DataNode): string | undefined {
    const { mesh } = this
    const next = () => mesh.up.find((node) => node !== old && node.mesh.roles.roles[this.slot] === SERVING)
    this.until(() => next() !== undefined)
    assert.equal(this.transfer(next()!, 's0', 's3', 200).outcome, 'done')
    mesh.world.heal()
    this.until(() => mesh.isStable && mesh.slotsThatDiffer().length === 0)
    this.request(old, [this.accounts.audit], 500)
    assert.deepEqual(mesh.faults, [])
    return this.bank.monitors[1]!.violation ?? violationIn(this.history)
  }
}

for (const placement of ['sharded', 'single-primary']) {
  const isSinglePrimary = placement === 'single-primary'

  test(`no owner exposes a partial transfer, at whichever frame the primary's links are cut: ${placement}`, () => {
    const scenario = new Scenario(isSinglePrimary)
    let framesBeforeCut = 0
    for (let wasCut = true; wasCut; framesBeforeCut++) {
      const { mesh, primary } = scenario
      // After a lost append the frames include those of its retry.
      scenario.loseTransfer('s0', 's1')
      let left = framesBeforeCut
      const resumers = mesh.up.map((node) =>
        ignoreMessages(node, () => {
          if (left-- === 0) mesh.world.partition([primary.address])
          return left < 0
        }),
      )
      scenario.transfer(primary, 's1', 's2', 50)
      wasCut = left < 0
      mesh.world.partition([primary.address])
      for (const resume of resumers) resume()
      assert.equal(scenario.failOver(primary), undefined, `cut after ${framesBeforeCut} frames`)
    }
    assert.ok(framesBeforeCut > 4, `${framesBeforeCut} frames`)
  })

  test(`a deposed primary rolls back a transfer that its successor never received: ${placement}`, () => {
    const scenario = new Scenario(isSinglePrimary)
    const { primary } = scenario
    scenario.mesh.world.partition([primary.address])
    scenario.transfer(primary, 's0', 's1')
    assert.equal(scenario.failOver(primary), undefined)
    assert.ok(primary.mesh.replication.keysReceived > 0)
  })
}

test('the invariant checks detect a partial transfer', () => {
  const scenario = new Scenario()
  const { accounts, bank, primary } = scenario
  scenario.request(primary, [['INCR', accounts.keys[0]!], accounts.audit])
  assert.match(bank.monitors[1]!.violation ?? '', /shows half/)
  assert.match(violationIn(scenario.history.slice(-1)) ?? '', /a reader sees that s0 \+ s1/)
})

test('the bank checker detects a lost acknowledged transfer and an applied refused one', () => {
  const scenario = new Scenario()
  const { accounts, primary } = scenario
  const [before] = scenario.request(primary, [accounts.audit])
  const transfer = scenario.transfer(primary, 'h0', 't0')
  const [after] = scenario.request(primary, [accounts.audit])
  assert.equal(violationIn([before!, transfer, after!]), undefined)
  assert.match(violationIn([transfer, { ...after!, reply: before!.reply }])!, /is lost/)
  assert.match(violationIn([{ ...transfer, outcome: 'failed' }, after!])!, /was refused, and made/)
})

test('a replica reads several keys for a READONLY client only while its copy is consistent', () => {
  const scenario = new Scenario()
  const replica = scenario.replicas[0]!
  const isForwarded = (request: Request): boolean => {
    const { counters } = replica.mesh.forwards
    const { forwarded } = counters
    assert.equal(scenario.request(replica, [request], 100, true)[0]!.outcome, 'done')
    return counters.forwarded > forwarded
  }
  const read = ['MGET', ...scenario.accounts.keys.slice(0, 4)]
  scenario.transfer(scenario.primary, 's0', 's1')
  assert.equal(isForwarded(read), false)
  // A copy that lags is still the result of whole entries.
  scenario.loseTransfer('s0', 's1')
  assert.equal(isForwarded(read), false)
  const resume = ignoreMessages(replica, ({ type }) => type === 'sync')
  replica.mesh.replication.host.shards.at(scenario.slot)!.state.isWhole = false
  assert.equal(isForwarded(read), true)
  resume()
  scenario.until(() => replica.mesh.replication.replicaView.isReadable(scenario.slot))
  assert.equal(isForwarded(read), false)
  const { checks, violation } = scenario.bank.monitors[1]!
  assert.deepEqual([checks.replica > 0, violation], [true, undefined])
})

test('a READONLY read that needs votes changes no version at the replica', () => {
  const scenario = new Scenario()
  scenario.transfer(scenario.primary, 's0', 's1')
  const requests = [
    ['MESH', 'CONSISTENCY', 'READ', 'quorum'],
    ['GET', scenario.accounts.keys[0]!],
  ]
  const replica = scenario.replicas[0]!
  const { count } = replica.node.effects
  assert.equal(scenario.request(replica, requests, 100, true)[1]!.outcome, 'done')
  assert.deepEqual([replica.node.effects.count, scenario.mesh.slotsThatDiffer()], [count, []])
})

test('an EXEC that times out waiting for a primary ends its transaction', () => {
  const scenario = new Scenario()
  const { accounts, mesh, primary, replicas, slot } = scenario
  stallFailover(mesh, mesh.nodes.indexOf(primary), mesh.nodes.indexOf(replicas[0]), slot)
  const [exec, ping] = scenario.request(replicas[0]!, [accounts.opening, ['PING']], 4000)
  assert.deepEqual([exec!.outcome, ping!.reply!.value], ['failed', 'PONG'])
})
