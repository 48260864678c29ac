/*
 * Three hosts run six, two and two nodes, and the first is lost. Gossip then downs the others, which must go on serving.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { nodeOf } from '../../../../src/raft/member.ts'
import { SLOT_COUNT } from '../../../../src/store/index/hash-slot.ts'
import { connect, type Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { runUntil } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { status } from '../../../simulation/harness/operator.ts'
import { LocalConnection } from '../../../simulation/workloads/local-reads/connection.ts'
import type { Reply } from '../../../support/reply.ts'
import { sized } from '../../../support/thorough.ts'

/** The host of each node. Those on `d` are added later. */
const HOSTS = 'aaaaaabbccdd'
const [LOST, SURVIVORS] = [
  [0, 1, 2, 3, 4, 5],
  [6, 7, 8, 9],
]
const KEYS = Array.from({ length: 20 }, (_, at) => `key${at}`)
const FAILOVER_MS = 5000
/** From the loss until the others have a member list of their own, and three copies of every key. */
const RECOVERY_MS = 60_000

type Fault = 'power loss' | 'partition'
type Ending = 'returns' | 'returns empty' | 'is replaced'

class HostLoss {
  readonly scene: Scene
  readonly #edges: EdgeNodes
  #round = 0

  constructor(directives: Directives, isLoaded: boolean) {
    const scene = (this.scene = new Scene({
      size: LOST.length + SURVIVORS.length,
      directivesOf: (number) => ({ ...directives, roles: `host-${HOSTS[number]}` }),
    }))
    this.#edges = new EdgeNodes(scene.mesh, 2, undefined, { roles: '' })
    runUntil(scene.mesh, 'the edge nodes are ready', () => this.#edges.areStable)
    this.assertServing(scene.mesh.up)
    if (isLoaded) for (const number of [6, 9]) scene.startWriter(number)
    scene.runFor(3000)
  }

  get survivors(): DataNode[] {
    return SURVIVORS.map((number) => this.scene.nodeAt(number))
  }

  /** Everything that a client may need, on new connections. Each node must show what was changed through the one before it. */
  assertServing(dataNodes = this.survivors): void {
    // Only data nodes pass a change on at once, so no edge node follows another.
    for (const node of [this.#edges.nodes[0]!, ...dataNodes, this.#edges.nodes[1]!, dataNodes[0]!]) {
      const round = ++this.#round
      const client = connect(this.scene.mesh, node)
      const check = (request: string | string[], expected: RegExp): void => {
        const reply = client.call(request)
        assert.match(reply, expected, `${node.name} replies ${reply} to ${request}`)
      }
      assert.ok(node.mesh.readiness.isReady, `${node.name}: ${node.mesh.readiness.health.problem?.text}`)
      if (round > 1) check(`AUTH user${round - 1} secret`, /^\+OK/)
      check(`ACL SETUSER user${round} on >secret ~* &* +@all`, /^\+OK/)
      check(`CONFIG SET slowlog-max-len ${round}`, /^\+OK/)
      const library = `#!lua name=lib${round}\nredis.register_function('f${round}', function() return 1 end)`
      check(['FUNCTION', 'LOAD', library], /^"lib/)
      if (round > 1) check(`FCALL f${round - 1} 1 key`, /^:1/)
      const sha = JSON.parse(
        client.call(['SCRIPT', 'LOAD', `return redis.call('INCR', KEYS[1]) -- ${round}`]),
      )
      for (const key of KEYS) check(`EVALSHA ${sha} 1 ${key}`, new RegExp(`^:${round}$`))
      for (const key of KEYS) check(`GET ${key}`, new RegExp(`^"${round}"$`))
      check('CLUSTER INFO', /cluster_state:ok/)
      this.#assertRoutesTo(dataNodes, node)
      client.close()
    }
  }

  /** Cluster clients must be sent to one of these nodes for every slot. */
  #assertRoutesTo(dataNodes: readonly DataNode[], { address, name }: DataNode): void {
    const connection = new LocalConnection(this.scene.mesh, address)
    const itemsOf = (reply: Reply): Reply[] => reply.value as Reply[]
    let ranges: Reply[] | undefined
    this.scene.runUntil('a connection', () => connection.state === 'open')
    connection.send([[['CLUSTER', 'SLOTS'], (reply) => (ranges = itemsOf(reply))]])
    this.scene.runUntil('the slots', () => ranges !== undefined)
    connection.close()
    let slotCount = 0
    for (const [first, last, primary] of ranges!.map(itemsOf)) {
      const host = String(itemsOf(primary!)[0]!.value)
      if (dataNodes.some((node) => node.address.startsWith(`${host}:`)))
        slotCount += Number(last!.value) - Number(first!.value) + 1
    }
    assert.equal(slotCount, SLOT_COUNT, `the slots that ${name} assigns to running nodes`)
  }

  lose(fault: Fault): void {
    const { mesh } = this.scene
    for (const number of LOST) {
      if (fault === 'power loss') mesh.abandon(number)
      else
        for (const { address } of [...this.survivors, ...this.#edges.nodes]) {
          mesh.world.cut(mesh.addresses[number]!, address)
          mesh.world.cut(address, mesh.addresses[number]!)
        }
    }
  }

  /** Checks the service every second, until the lost nodes are neither members nor voters. */
  awaitRecovery(lostMs: number): void {
    const { scene } = this
    const ids = this.survivors.map(({ mesh }) => mesh.settings.id)
    const hasRecovered = ({ mesh: { replication, members } }: DataNode): boolean =>
      members.isUp &&
      members.agreed.size === ids.length &&
      replication.isSettled &&
      replication.host.shards.members.every((member) => ids.includes(nodeOf(member)))
    do {
      assert.ok(scene.mesh.world.nowMs < lostMs + RECOVERY_MS, `no recovery: ${scene.mesh.describe()}`)
      this.#restartEdge()
      this.assertServing()
      scene.runFor(1000)
    } while (!this.survivors.every(hasRecovered))
    for (const { mesh, name } of this.survivors)
      for (const { id, isAlive } of mesh.members.peerStatuses.all())
        assert.ok(!isAlive || ids.includes(id), `${name} takes a lost node for alive`)
  }

  restartSurvivor(): void {
    this.scene.restart(7)
    this.scene.awaitReady(7)
    this.scene.runFor(FAILOVER_MS)
  }

  #restartEdge(): void {
    const { mesh } = this.#edges.start(1, [this.scene.nodeAt(6).address])
    assert.ok(
      this.scene.mesh.world.runUntil(() => mesh.readiness.isReady, 2000, 10),
      'a new edge node is ready',
    )
  }

  end(fault: Fault, ending: Ending): void {
    const { mesh } = this.scene
    if (fault === 'partition') mesh.world.heal()
    else if (ending === 'is replaced') for (let count = 0; count < 2; count++) mesh.addNode()
    else
      for (const number of LOST) {
        if (ending === 'returns empty') delete mesh.disks[number]
        mesh.start(number)
      }
    this.scene.runFor(FAILOVER_MS)
    this.scene.assertHealed()
    runUntil(mesh, 'the edge nodes follow', () => this.#edges.areStable)
    this.assertServing(mesh.up)
    assert.equal(this.scene.hasReportedLoss, false)
    assert.deepEqual(this.#edges.faults, [])
    assert.equal(status(mesh, 6).faultTolerance[0]!.survivesLoss, true)
  }
}

const PERSISTENCE = {
  'without disks': { appendonly: 'no' },
  'with appendfsync always': { appendonly: 'yes', appendfsync: 'always' },
  'with appendfsync everysec': { appendonly: 'yes', appendfsync: 'everysec' },
}

type Case = readonly [placement: string, keyof typeof PERSISTENCE, Fault, Ending, 'idle' | 'under load']

/** Each takes about ten seconds, so only thorough runs go beyond the first five. */
const CASES: readonly Case[] = [
  ['sharded', 'without disks', 'power loss', 'returns', 'under load'],
  ['sharded', 'with appendfsync always', 'partition', 'returns', 'under load'],
  ['sharded', 'with appendfsync everysec', 'power loss', 'returns empty', 'idle'],
  ['single-primary', 'without disks', 'power loss', 'is replaced', 'idle'],
  ['single-primary', 'with appendfsync always', 'power loss', 'returns', 'idle'],
  ['sharded', 'without disks', 'power loss', 'is replaced', 'idle'],
  ['sharded', 'without disks', 'partition', 'returns', 'idle'],
  ['sharded', 'with appendfsync always', 'power loss', 'returns', 'idle'],
  ['sharded', 'with appendfsync always', 'power loss', 'is replaced', 'under load'],
  ['single-primary', 'without disks', 'power loss', 'returns', 'under load'],
  ['single-primary', 'without disks', 'partition', 'returns', 'idle'],
  ['single-primary', 'with appendfsync always', 'power loss', 'is replaced', 'under load'],
  ['single-primary', 'with appendfsync always', 'partition', 'returns', 'under load'],
  ['single-primary', 'with appendfsync everysec', 'power loss', 'returns empty', 'idle'],
]

for (const [placement, persistence, fault, ending, load] of CASES.slice(0, sized(5, CASES.length)))
  test(`the others serve without the host that has most nodes: ${fault}, and it ${ending} (${placement}, ${persistence}, ${load})`, () => {
    const loss = new HostLoss({ placement, ...PERSISTENCE[persistence] }, load === 'under load')
    const lostMs = loss.scene.mesh.world.nowMs
    loss.lose(fault)
    loss.scene.runFor(FAILOVER_MS)
    loss.awaitRecovery(lostMs)
    loss.restartSurvivor()
    loss.assertServing()
    loss.end(fault, ending)
  })

test('a removed node that returns is ready, although gossip cannot admit it while another host is down', () => {
  const scene = new Scene({
    size: 5,
    directivesOf: (number) => ({ placement: 'sharded', roles: `host-${'aabcd'[number]}` }),
  })
  const { addresses, world } = scene.mesh
  const { replication, members, readiness } = scene.nodeAt(4).mesh
  const voterIdsAt = (number: number) => scene.nodeAt(number).mesh.replication.host.shards.members.map(nodeOf)
  world.pause(addresses[4]!)
  scene.runUntil('the node is replaced', () => !voterIdsAt(2).includes(scene.nodeAt(4).mesh.settings.id))
  world.resume(addresses[4]!)
  scene.runUntil(
    'the node asks to join again',
    () => members.membership.generation.agreement.status === 'joining',
  )
  for (const number of [0, 1]) world.pause(addresses[number]!)
  scene.runFor(FAILOVER_MS)
  assert.deepEqual([members.isUp, replication.localCopies.isVoter, readiness.isReady], [false, false, true])
})
