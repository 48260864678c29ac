/*
 * An edge node that is 80 ms from its mesh, and reaches it only through a TCP load balancer. All times are virtual.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { meshKeyOf } from '../../../../src/transport/mesh-keys.ts'
import { checkHistory } from '../../../simulation/checkers/check-history.ts'
import { formatOperation, type Operation } from '../../../simulation/checkers/history.ts'
import { DataClient } from '../../../simulation/harness/data-client.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import {
  BALANCER_POLICIES,
  type BalancerPolicy,
  LoadBalancer,
} from '../../../simulation/harness/load-balancer.ts'

const FAR = { latencyMsMin: 39, latencyMsMax: 41 }
const [PRIMARY, REPLICA] = [0, 1]

class Fixture {
  readonly lines: string[] = []
  readonly history: Operation[] = []
  readonly mesh: DataMesh
  readonly edges: EdgeNodes
  readonly balancer: LoadBalancer

  constructor(policy: BalancerPolicy, excluded: readonly number[] = [], size = 3, directives = {}) {
    this.mesh = new DataMesh({
      seed: Number(process.env.SEED ?? 1),
      size,
      replicationFactor: 3,
      areDatagramsBlocked: false,
      directivesOf: () => directives,
      onLine: (_node, line) => void this.lines.push(line),
    })
    runUntilStable(this.mesh)
    this.lines.length = 0
    this.edges = new EdgeNodes(this.mesh, 0)
    this.balancer = new LoadBalancer(this.mesh, policy)
    for (const number of excluded) this.balancer.excluded.add(number)
  }

  get edge() {
    return this.edges.nodes[0]!.mesh
  }

  get relayedCount(): number {
    return this.edge.pool.describe().filter(({ via }) => via.length > 0).length
  }

  addEdge(firewall: 'drop' | 'reject' = 'drop'): void {
    const { balancer, edges, mesh } = this
    const { address } = edges.start(edges.nodes.length, [balancer.address])
    balancer.confine(address, firewall)
    mesh.world.setLink(address, balancer.address, FAR)
    mesh.world.setLink(balancer.address, address, FAR)
  }

  /** Starts an edge node with a client that writes continuously. */
  start(limitMs = 3000, firewall?: 'drop' | 'reject'): this {
    this.addEdge(firewall)
    this.addClient(['INCR', 'c0'], this.history)
    this.assertWritesWithin(limitMs)
    return this
  }

  addClient(request: string[], history: Operation[]): void {
    new DataClient(this.mesh.world, this.mesh.wires, history, {
      name: request[0]!,
      addresses: [this.edges.nodes[0]!.address],
      readLevel: 'quorum',
      thinkMsMin: 0,
      thinkMsMax: 10,
      pipeline: 1,
      next: () => request,
    })
  }

  assertWritesWithin(limitMs: number): void {
    const { history, mesh } = this
    const [from, startMs] = [history.length, mesh.world.nowMs]
    runUntil(mesh, 'a new write', () => history.slice(from).some(({ outcome }) => outcome === 'done'), 10)
    const elapsedMs = mesh.world.nowMs - startMs
    assert.ok(elapsedMs <= limitMs, `the first write took ${elapsedMs} ms`)
    assert.deepEqual(this.edges.faults, [])
  }

  assertNoErrors(run: () => void): void {
    const from = this.history.length
    run()
    const operations = this.history.slice(from)
    this.mesh.world.runFor(300)
    assert.ok(operations.length > 0)
    assert.deepEqual(operations.filter(({ outcome }) => outcome !== 'done').map(formatOperation), [])
    assert.deepEqual(checkHistory(this.history).violations, [])
  }

  fail(number: number, fault: string): void {
    if (fault === 'freezes') this.mesh.world.pause(this.mesh.addresses[number]!)
    else this.mesh.crash(number, false)
  }
}

for (const policy of BALANCER_POLICIES) {
  for (const firewall of ['drop', 'reject'] as const) {
    test(`an edge node starts through a ${policy} balancer if the advertised addresses ${firewall} its dials`, () => {
      const fixture = new Fixture(policy).start(policy === 'round-robin' ? 800 : 1500, firewall)
      fixture.assertNoErrors(() => fixture.mesh.world.runFor(3000))
      assert.ok(fixture.edges.areStable)
      assert.deepEqual(
        fixture.lines.filter((line) => line.includes('"warning"')),
        [],
      )
    })
  }
}

for (const fault of ['is killed', 'freezes']) {
  test(`an edge node starts although the first choice of the balancer ${fault}`, () => {
    const fixture = new Fixture('round-robin')
    fixture.fail(PRIMARY, fault)
    fixture.mesh.world.runFor(5000)
    fixture.start(1500)
  })

  test(`writes continue without an error when a replica ${fault} and returns`, () => {
    const fixture = new Fixture('round-robin').start()
    fixture.assertNoErrors(() => {
      fixture.fail(REPLICA, fault)
      for (let count = 0; count < 30; count++) fixture.assertWritesWithin(300)
      // The health check lags behind, so the link needs a relay.
      fixture.balancer.excluded.add(REPLICA)
      if (fault === 'freezes') fixture.mesh.world.resume(fixture.mesh.addresses[REPLICA]!)
      else fixture.mesh.start(REPLICA)
      // Allows for a retry while the owners change, but not for the handshakes of a relayed link.
      for (let count = 0; count < 30; count++) fixture.assertWritesWithin(500)
      assert.ok(fixture.edges.areStable)
    })
  })

  test(`writes resume before the link times out when the primary ${fault}`, () => {
    const fixture = new Fixture('round-robin').start()
    fixture.mesh.world.runFor(2000)
    fixture.fail(PRIMARY, fault)
    fixture.assertWritesWithin(1200)
    fixture.assertNoErrors(() => fixture.mesh.world.runFor(3000))
  })

  test(`writes resume when the node that relays all links ${fault}`, () => {
    const fixture = new Fixture('sticky', [PRIMARY]).start()
    assert.equal(fixture.relayedCount, 2)
    fixture.fail(REPLICA, fault)
    fixture.balancer.excluded.add(REPLICA)
    fixture.assertWritesWithin(fault === 'is killed' ? 1500 : 3600)
    fixture.assertNoErrors(() => fixture.mesh.world.runFor(3000))
  })
}

test('any node behind the balancer relays the links to those that are not behind it', () => {
  const fixture = new Fixture('round-robin', [PRIMARY], 5).start(1500)
  const { edge, mesh } = fixture
  const relay = mesh.up.findIndex((node) => node.mesh.pool.relays.splicesCount === 1)
  assert.deepEqual(edge.pool.viaOf(mesh.up[PRIMARY]!.mesh.settings.id), [mesh.up[relay]!.mesh.settings.id])
  mesh.world.runFor(2000)
  // The balancer keeps sending connections to the frozen node, starting with the next one.
  fixture.fail(relay, 'freezes')
  runUntil(mesh, 'the relayed link is down', () => fixture.relayedCount === 0, 10)
  fixture.balancer.policy = 'sticky'
  for (let number = 0; number < relay; number++) fixture.balancer.excluded.add(number)
  mesh.world.runFor(300)
  fixture.balancer.excluded.add(relay)
  fixture.balancer.excluded.delete(relay === 1 ? 2 : 1)
  fixture.assertWritesWithin(2500)
})

test('relayed links become direct without an error, and then nothing is dialed', () => {
  const fixture = new Fixture('sticky', [PRIMARY]).start()
  const { balancer, mesh } = fixture
  balancer.excluded.clear()
  balancer.policy = 'round-robin'
  fixture.assertNoErrors(() => mesh.world.runFor(4000))
  assert.equal(fixture.relayedCount, 0)
  const { dials } = fixture.edge.pool.counters
  mesh.world.runFor(5000)
  assert.equal(fixture.edge.pool.counters.dials, dials)
})

test('a balancer that always chooses the same node is rarely dialed', () => {
  const fixture = new Fixture('sticky')
  fixture.addEdge()
  fixture.mesh.world.runFor(65_000)
  const before = fixture.balancer.connectionsCount
  fixture.mesh.world.runFor(60_000)
  assert.ok(fixture.edges.areStable)
  assert.ok(fixture.balancer.connectionsCount - before <= 6)
})

for (const policy of ['round-robin', 'sticky'] as const) {
  test(`links through a ${policy} balancer move to a new secret without an error`, () => {
    const fixture = new Fixture(policy, [], 3, { 'mesh-secret': 'the first secret of this mesh' }).start()
    const { edges, mesh } = fixture
    fixture.assertNoErrors(() => {
      for (const node of [...mesh.up, ...edges.nodes])
        node.mesh.settings.keys.replace([meshKeyOf(Buffer.alloc(32, 7))])
      mesh.world.runFor(5000)
    })
  })

  test(`an edge node returns through a ${policy} balancer after a freeze and after a restart of the mesh`, () => {
    const fixture = new Fixture(policy).start()
    const { edges, mesh } = fixture
    edges.freeze()
    mesh.world.runFor(6000)
    edges.thaw()
    fixture.assertWritesWithin(1500)
    for (const number of [0, 1, 2]) mesh.crash(number, false)
    mesh.world.runFor(5000)
    for (const number of [0, 1, 2]) mesh.start(number)
    for (const node of mesh.up) node.mesh.membership.useSeeds(mesh.addresses)
    runUntilStable(mesh)
    fixture.assertWritesWithin(4000)
  })
}

test('100 edge nodes connect at once, although the data nodes see a single source address', () => {
  const fixture = new Fixture('round-robin')
  for (let count = 0; count < 100; count++) fixture.addEdge()
  assert.ok(fixture.mesh.world.runUntil(() => fixture.edges.areStable, 10_000, 250))
})

test('a retried read does not wait for a dial to the address of a killed primary', () => {
  const fixture = new Fixture('round-robin').start()
  const { addresses, world } = fixture.mesh
  const reads: Operation[] = []
  fixture.addClient(['GET', 'c0'], reads)
  world.runFor(1000)
  fixture.fail(PRIMARY, 'is killed')
  // On a busy machine, the edge node redials before the replicas have reported the failure.
  for (const address of addresses.slice(1)) world.pause(address)
  world.runFor(250)
  for (const address of addresses.slice(1)) world.resume(address)
  const interrupted = reads.at(-1)!
  world.runFor(1000)
  assert.equal(interrupted.outcome, 'done')
})
