/*
 * Tests multi-key writes on three simulated nodes, with faults injected at chosen frames. After every event, the bank
 * invariant is checked against the state that each owner would expose.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { SERVING } from '../../src/replication/ownership/slot-roles.ts'
import { writeKeyState } from '../../src/replication/writes/entry-transfer.ts'
import { ByteWriter } from '../../src/store/byte-writer.ts'
import { KeyState } from '../../src/store/key-state.ts'
import type { IncomingFrame } from '../../src/transport/link-ports.ts'
import { Verbs } from '../../src/transport/verb-handlers.ts'
import { verbs } from '../../src/transport/verbs.ts'
import { Prng } from '../support/prng.ts'
import { Bank, violationIn } from './bank.ts'
import type { Accounts } from './bank-accounts.ts'
import { DataClient, transactionOf } from './data-client.ts'
import { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'
import type { Operation } from './history.ts'
import type { Request } from './workload.ts'

class Scenario {
  readonly mesh: DataMesh
  readonly bank: Bank
  readonly accounts: Accounts
  readonly history: Operation[] = []
  readonly slot: number
  /** Decides whether to drop a frame that a node is about to handle. */
  isDropped: (verb: number, arrival: IncomingFrame) => boolean = () => false
  readonly #random = new Prng(1)

  constructor(t: TestContext, isSinglePrimary = false) {
    const { handlerOf } = Verbs.prototype
    const isDropped = (verb: number, arrival: IncomingFrame): boolean => this.isDropped(verb, arrival)
    Verbs.prototype.handlerOf = function (this: Verbs, verb) {
      const handler = handlerOf.call(this, verb)
      return handler && ((...args) => (isDropped(verb, args[1]) ? undefined : handler(...args)))
    }
    t.after(() => Object.assign(Verbs.prototype, { handlerOf }))
    this.bank = new Bank({ isSinglePrimary: isSinglePrimary, hasSmallFrames: true })
    this.accounts = this.bank.branches[1]!
    const directivesOf = () => ({ ...this.bank.directives, placement: isSinglePrimary ? 'auto' : 'sharded' })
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
    this.isDropped = isMarkedBatch
    this.transfer(this.primary, from, to, 20)
    this.isDropped = () => false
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

function transferWhileCutOff(scenario: Scenario): string | undefined {
  const { primary } = scenario
  scenario.mesh.world.partition([primary.address])
  scenario.transfer(primary, 's0', 's1')
  return scenario.failOver(primary)
}

for (const placement of ['sharded', 'single-primary']) {
  const isSinglePrimary = placement === 'single-primary'

  test(`no owner exposes a partial transfer, at whichever frame the primary's links are cut: ${placement}`, (t) => {
    const scenario = new Scenario(t, isSinglePrimary)
    let framesBeforeCut = 0
    for (let wasCut = true; wasCut; framesBeforeCut++) {
      const { primary } = scenario
      // After a lost batch the frames include those of repair.
      scenario.loseTransfer('s0', 's1')
      let left = framesBeforeCut
      scenario.isDropped = (verb) => {
        if (verb !== verbs.gossip.number && left-- === 0) scenario.mesh.world.partition([primary.address])
        return left < 0
      }
      scenario.transfer(primary, 's1', 's2', 50)
      wasCut = left < 0
      scenario.mesh.world.partition([primary.address])
      scenario.isDropped = () => false
      assert.equal(scenario.failOver(primary), undefined, `cut after ${framesBeforeCut} frames`)
    }
    assert.ok(framesBeforeCut > 10, `${framesBeforeCut} frames`)
    assert.ok(scenario.mesh.up.some(({ mesh }) => mesh.atomic.tails.counters.adopted > 0))
  })

  test(`a deposed primary rolls back a transfer that its successor never received: ${placement}`, (t) => {
    const scenario = new Scenario(t, isSinglePrimary)
    const { tails } = scenario.primary.mesh.atomic
    assert.equal(transferWhileCutOff(scenario), undefined)
    assert.equal(tails.counters.rolledBack, 1)
    for (const { mesh } of scenario.mesh.up) assert.equal(mesh.atomic.tails.keyCount, 0)
  })
}

test('over the uncommitted key limit a partial transfer can persist, and the invariant checks detect it', (t) => {
  const scenario = new Scenario(t)
  const { tails } = scenario.primary.mesh.atomic
  tails.limits.keysMax = 2
  assert.match(transferWhileCutOff(scenario) ?? '', /shows half/)
  assert.match(violationIn(scenario.history) ?? '', /a reader sees that s0 \+ s1/)
  assert.deepEqual([tails.counters.givenUp, tails.keyCount], [1, 0])
})

test('the bank checker detects a lost acknowledged transfer and an applied refused one', (t) => {
  const scenario = new Scenario(t)
  const { accounts, primary } = scenario
  const [before] = scenario.request(primary, [accounts.audit])
  const transfer = scenario.transfer(primary, 'h0', 't0')
  const [after] = scenario.request(primary, [accounts.audit])
  assert.equal(violationIn([before!, transfer, after!]), undefined)
  assert.match(violationIn([transfer, { ...after!, reply: before!.reply }])!, /is lost/)
  assert.match(violationIn([{ ...transfer, outcome: 'failed' }, after!])!, /was refused, and made/)
})

test('writes still commit when a tail is too large for a frame or too many batches are pending', (t) => {
  const scenario = new Scenario(t)
  const { primary, replicas } = scenario
  const { tails } = primary.mesh.atomic
  for (const { mesh } of replicas) mesh.atomic.incoming.limits.waitingBytesMax = 200
  tails.limits.bytesMax = 10
  scenario.loseTransfer('s0', 's1')
  scenario.isDropped = (verb) => verb === verbs.tails.number
  for (let count = 0; count < 4; count++) scenario.transfer(primary, 's1', 's2')
  scenario.isDropped = () => false
  scenario.until(() => scenario.history.every(({ outcome }) => outcome === 'done'))
  assert.ok(tails.counters.givenUp > 0)
  assert.ok(replicas.some(({ mesh }) => mesh.atomic.incoming.counters.lost > 0))
})

test('a replica reads several keys for a READONLY client only while its copy is consistent', (t) => {
  const scenario = new Scenario(t)
  const replica = scenario.replicas[0]!
  const isForwarded = (request: Request): boolean => {
    const { counters } = replica.mesh.forwards
    const { forwarded } = counters
    assert.equal(scenario.request(replica, [request], 100, true)[0]!.outcome, 'done')
    return counters.forwarded > forwarded
  }
  const read = ['MGET', ...scenario.accounts.keys.slice(0, 4)]
  assert.deepEqual([['GET', read[1]!], read, read].map(isForwarded), [false, true, false])
  scenario.transfer(scenario.primary, 's0', 's1')
  assert.equal(isForwarded(read), false)
  assert.ok(scenario.bank.monitors[1]!.checks.replica > 0)
  scenario.loseTransfer('s0', 's1')
  scenario.transfer(scenario.primary, 's1', 's2', 500)
  assert.deepEqual([read, read].map(isForwarded), [true, false])
})

test('a READONLY read that needs votes changes no version at the replica', (t) => {
  const scenario = new Scenario(t)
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

/** The body of a batch has marks if it is longer than its effects. */
function isMarkedBatch(verb: number, { end, fields, start }: IncomingFrame): boolean {
  return verb === verbs.effects.number && end - start > (fields[4] as number)
}

test('single-key writes open no tail, and no batch waits in a healthy mesh', (t) => {
  const scenario = new Scenario(t)
  let marked = 0
  scenario.isDropped = (verb, arrival) => {
    if (isMarkedBatch(verb, arrival)) marked++
    return false
  }
  scenario.request(
    scenario.primary,
    [transactionOf(['INCR {a}1', 'PEXPIRE {a}1 5']), ['SET', '{a}2', 'x'.repeat(50_000)]],
    100,
  )
  assert.equal(marked, 0)
  const commands = [
    'RPUSH {a}1 x',
    'RENAME {a}2 {a}3',
    'RENAME {a}3 {a}4',
    'DEL {a}1',
    'SADD {a}1 x',
    'EXPIRE {a}4 9',
  ]
  scenario.request(scenario.primary, [transactionOf(commands)], 500)
  assert.equal(marked, 2)
  for (const { mesh } of scenario.mesh.up)
    assert.deepEqual([mesh.atomic.incoming.counters.waited, mesh.atomic.tails.byScope.size], [0, 0])
})

test('an EXEC that times out waiting for slot recovery ends its transaction', (t) => {
  const scenario = new Scenario(t)
  const { accounts, primary } = scenario
  scenario.isDropped = (verb) => verb === verbs.digests.number
  primary.mesh.roles.demote(scenario.slot)
  const [exec, ping] = scenario.request(primary, [accounts.opening, ['PING']], 4000)
  assert.deepEqual([exec!.outcome, ping!.reply!.value], ['failed', 'PONG'])
})

test('malformed frames about tails change nothing', (t) => {
  const scenario = new Scenario(t)
  const { primary, replicas } = scenario
  const { id } = primary.mesh.settings
  const { pool } = replicas[0]!.mesh
  const outcomes = new Set<string>()
  for (let length = 1; length < 100; length++) {
    const body = Buffer.alloc(length, length % 2 === 0 ? 0x80 : 0xff)
    pool.send(id, verbs.effects, [1, 1, 0, false, 0, 0], body)
    pool.request(id, verbs.transfer, [], body, 1000, () => {})
    pool.request(id, verbs.tails, [true], body, 1000, ({ kind }) => outcomes.add(kind))
    pool.request(id, verbs.collectTails, [], body, 1000, ({ kind }) => outcomes.add(kind))
  }
  assert.equal(scenario.transfer(primary, 's0', 's1', 500).outcome, 'done')
  assert.deepEqual(
    [[...outcomes], scenario.mesh.faults, scenario.mesh.slotsThatDiffer()],
    [['failed'], [], []],
  )
})

test('an importing replica accepts a tail even after a later claim, because the claimant may be waiting for its copy', (t) => {
  const scenario = new Scenario(t)
  const { primary, slot } = scenario
  const { atomic, replication } = scenario.replicas[0]!.mesh
  // This scenario has no claimant, so the primary must not see the higher term.
  scenario.isDropped = (verb, arrival) => isMarkedBatch(verb, arrival) || verb === verbs.stalePrimaries.number
  scenario.transfer(primary, 's0', 's1', 20)
  replication.claims.learn(slot, replication.claims.termOf(slot) + 1)
  replication.recovery.forgetAll()
  scenario.until(() => replication.recovery.missingCount === 0)
  assert.ok(primary.mesh.atomic.tails.byScope.has(slot))
  assert.deepEqual([atomic.hasLate(slot), replication.recovery.missingCount], [true, 0])
  scenario.isDropped = () => false
  scenario.until(() => scenario.mesh.isStable && scenario.mesh.slotsThatDiffer().length === 0)
  assert.deepEqual([atomic.tails.counters.rolledBack, scenario.bank.monitors[1]!.violation], [0, undefined])
})

/** The primary is cut off with an open tail, and its successor has recovered the slot. Then the third owner imports the tail. */
function importLateTail(scenario: Scenario): { old: DataNode; claimant: DataNode; importer: DataNode } {
  const { accounts, mesh, primary: old, replicas, slot } = scenario
  assert.equal(scenario.transfer(old, 's0', 's3', 500).outcome, 'done')
  mesh.world.partition([old.address])
  scenario.transfer(old, 's0', 's1')
  const serving = () => replicas.find((node) => node.mesh.roles.roles[slot] === SERVING)
  scenario.until(() => serving() !== undefined)
  const claimant = serving()!
  const importer = replicas.find((node) => node !== claimant)!
  const key = Buffer.from(accounts.keys[0]!)
  const keyState = new KeyState(old.node.space)
  const frame = new ByteWriter()
  keyState.load(0, key, 0, key.length)
  writeKeyState(old.node.space, keyState, 0, key, 0, key.length, frame)
  old.mesh.atomic.attach(frame)
  // Simulates a new owner that queried the others before the claimant started serving.
  const { recovery } = importer.mesh.replication
  recovery.isImporting = () => true
  importer.mesh.replica.onTransfer(frame.copy(), importer.mesh.clock.wallMs())
  recovery.isImporting = () => false
  return { old, claimant, importer }
}

for (const placement of ['sharded', 'single-primary']) {
  test(`a tail that arrives after a claim loses no committed value, even if the claimant dies: ${placement}`, (t) => {
    const scenario = new Scenario(t, placement === 'single-primary')
    const { accounts, mesh } = scenario
    const { claimant, importer } = importLateTail(scenario)
    // The importer learns of the new term, and can fetch nothing before the claimant dies.
    scenario.isDropped = (verb) => verb === verbs.read.number
    assert.equal(scenario.transfer(claimant, 's2', 's3', 100).outcome, 'done')
    mesh.crash(mesh.nodes.indexOf(claimant), true)
    scenario.isDropped = () => false
    mesh.world.heal()
    scenario.until(() => scenario.request(importer, [accounts.audit], 500)[0]!.outcome === 'done')
    assert.deepEqual([violationIn(scenario.history), mesh.faults], [undefined, []])
  })
}

for (const isClaimantLost of [true, false]) {
  const end = isClaimantLost
    ? 'is adopted by the next claimant'
    : 'ends by itself when a later primary serves'
  test(`a late tail ${end}`, (t) => {
    const scenario = new Scenario(t)
    const { mesh, slot } = scenario
    const { claimant, importer, old } = importLateTail(scenario)
    assert.ok(importer.mesh.atomic.hasLate(slot))
    if (isClaimantLost) {
      // Only the late tail is left of the transfer.
      const { tails } = old.mesh.atomic
      const tail = tails.byScope.get(slot)!
      tails.forget(tail)
      tails.discardKeys(tail)
      mesh.crash(mesh.nodes.indexOf(claimant), true)
      mesh.world.heal()
    }
    scenario.until(() => !importer.mesh.atomic.hasLate(slot))
    scenario.until(() => scenario.request(importer, [scenario.accounts.audit], 500)[0]!.outcome === 'done')
    assert.deepEqual([violationIn(scenario.history), mesh.faults], [undefined, []])
    const adopted = mesh.up.reduce((sum, node) => sum + node.mesh.atomic.tails.counters.adopted, 0)
    assert.equal(adopted > 0, isClaimantLost)
  })
}
