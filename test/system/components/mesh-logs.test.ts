/*
 * Checks that node logs in a simulated mesh show an operator what failed and what the consequences were.
 *
 * The nodes are assembled as in production. The test compares the message of each line, ignoring times.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { IDLE_CYCLE_MS } from '../../../src/runtime/scheduling/timings.ts'
import { DataMesh } from '../../simulation/harness/data-mesh.ts'

const NOTICE = 30
const STABLE_MS = 60_000

class Night {
  readonly #lines = new Map<string, string[]>()
  readonly mesh: DataMesh

  constructor(size: number) {
    const onLine = (node: string, line: string): void => {
      const { level, msg } = JSON.parse(line) as { level: number; msg: string }
      const message = msg.replace(/\b[\d.]+ (?:s|min)\b/g, '_ s')
      if (level >= NOTICE) this.#lines.set(node, [...(this.#lines.get(node) ?? []), message])
    }
    this.mesh = new DataMesh({ seed: 1, size, replicationFactor: 3, areDatagramsBlocked: false, onLine })
    this.calm()
  }

  /** The number of the node that is the primary. */
  get primary(): number {
    return this.mesh.nodes.findIndex((node) => node?.mesh.roles.roles[0] === SERVING)
  }

  pass(ms: number): void {
    this.mesh.world.runFor(ms)
  }

  /** Runs until the mesh has settled, and for a while longer. */
  calm(): void {
    assert.ok(this.mesh.world.runUntil(() => this.mesh.isStable, STABLE_MS, 250))
    this.pass(5000)
  }

  /** The messages of each node since the last call. */
  read(): Record<string, string[]> {
    const logged = Object.fromEntries([...this.#lines].sort(([a], [b]) => (a < b ? -1 : 1)))
    this.#lines.clear()
    return logged
  }
}

function waitingFor(one: string, other: string): string {
  const advice =
    'Start the missing nodes, or fix the network. If a node is powered off and will not return, run:'
  return `this node is not serving: the mesh is waiting for ${one} and ${other}. ${advice} hypercache forget ${one}; hypercache forget ${other}`
}

test('a starting mesh logs its nodes, and nothing more afterwards', () => {
  const night = new Night(3)
  const logged = Object.values(night.read()).flat()
  assert.ok(logged.length >= 3 && logged.length <= 9, logged.join('\n'))
  for (const line of logged)
    assert.match(
      line,
      /^discovering the nodes|^this node has (?:bootstrapped|joined n)|joined the mesh: \d nodes$/,
    )
  night.pass(10 * STABLE_MS)
  assert.deepEqual(night.read(), {})
})

test('a killed, partitioned or frozen node, or a lost majority, produces only a few lines per node', () => {
  const night = new Night(3)
  const { mesh } = night
  const { addresses, world } = mesh
  night.read()

  mesh.crash(2, false)
  night.pass(3000)
  mesh.start(2)
  night.calm()
  const started = ['discovering the nodes of the mesh', 'this node has joined n0 and n1']
  const killed = ['n2 does not respond', 'n2 is back after _ s']
  assert.deepEqual(night.read(), { n0: killed, n1: killed, n2: started })

  for (const other of addresses.slice(1)) {
    world.cut(addresses[0]!, other)
    world.cut(other, addresses[0]!)
  }
  night.pass(STABLE_MS)
  world.heal()
  night.calm()
  const successor = night.primary
  const cutOff = [
    `n0 does not respond: failing over to n${successor}`,
    'n0 was removed from the mesh after _ s without a response, as decided by n1: 2 nodes remain',
    'n0 is back after _ s',
  ]
  assert.deepEqual(night.read(), {
    n0: [
      'n1 and n2 do not respond: 2 of 3 nodes are unreachable, no reads or writes until at least one returns',
      waitingFor('n1', 'n2'),
      'this node has reconnected to n1 and n2 after _ s',
    ],
    n1: cutOff,
    n2: cutOff,
  })

  world.pause(addresses[successor]!)
  night.pass(5000)
  world.resume(addresses[successor]!)
  night.calm()
  const frozen = [
    `n${successor} does not respond: failing over to n${night.primary}`,
    `n${successor} is back after _ s`,
  ]
  const stoodStill = 'this node was paused for _ s: its process was stopped, or got no CPU time'
  assert.deepEqual(night.read(), { n0: frozen, n1: frozen, n2: frozen, [`n${successor}`]: [stoodStill] })

  for (const number of [0, 1]) mesh.crash(number, false)
  night.pass(10_000)
  for (const number of [0, 1]) mesh.start(number)
  night.calm()
  assert.deepEqual(night.read().n2, [
    'n0 and n1 do not respond: 2 of 3 nodes are unreachable, no reads or writes until at least one returns',
    waitingFor('n0', 'n1'),
    'most copies of the data are gone, so the mesh continues from the best remaining one, on n2: acknowledged writes may have been lost',
    'n0 and n1 are back after _ s: all keys can be read and written again',
  ])
  assert.deepEqual(mesh.faults, [])
})

test('a node that has logged its departure does not warn about the nodes that stop with it', () => {
  const night = new Night(3)
  night.read()
  night.mesh.nodes[2]!.mesh.eventLog.logDeparture(0)
  for (const number of [0, 1]) night.mesh.crash(number, false)
  night.pass(10_000)
  assert.deepEqual(night.read().n2, ['nothing to hand over, shutting down'])
})

test('losing a third of a larger mesh produces only a few lines', () => {
  const night = new Night(12)
  night.read()
  for (let number = 0; number < 4; number++) night.mesh.crash(number, false)
  night.pass(STABLE_MS)
  const logged = night.read()
  assert.equal(Object.keys(logged).length, 8)
  for (const lines of Object.values(logged)) assert.ok(lines.length <= 4, lines.join('\n'))
})

test('an idle node logs a pause of three seconds, whenever it begins', () => {
  const night = new Night(3)
  const { addresses, nodes, world } = night.mesh
  for (let offsetMs = 0; offsetMs < IDLE_CYCLE_MS; offsetMs += 1000) {
    assert.ok(world.runUntil(() => nodes[2]!.node.state.idleMode.isOn, STABLE_MS, 50))
    night.pass(offsetMs)
    night.read()
    world.pause(addresses[2]!)
    night.pass(3000)
    world.resume(addresses[2]!)
    night.calm()
    assert.match(night.read().n2?.join('\n') ?? '', /this node was paused/, `after ${offsetMs} ms`)
  }
})
