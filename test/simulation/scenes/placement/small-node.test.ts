/*
 * Tests a node that restarts with too little memory for its share of the keys.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { DataClient } from '../../harness/data-client.ts'
import { runUntil, runUntilStable, send } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'
import { status } from '../../harness/operator.ts'

const MB = 2 ** 20
const KEYS = 1000
const VALUE = 'v'.repeat(8000)
const MAXMEMORY = 2 * MB

function fill(mesh: DataMesh, prefix: string): void {
  let count = 0
  const client: DataClient = new DataClient(mesh.world, mesh.wires, [], {
    ...{
      name: 'client',
      addresses: [mesh.addresses[0]!],
      readLevel: 'quorum',
      thinkMsMin: 0,
      thinkMsMax: 0,
      pipeline: 1,
    },
    next: () => {
      client.isStopped = ++count === KEYS
      return ['SET', `${prefix}${count}`, VALUE]
    },
  })
  runUntil(mesh, 'the keys are written', () => client.isDone)
}

for (const [where, prefix] of Object.entries({ 'many slots': 'k', 'one slot': '{k}' })) {
  test(`a node too small for its share reports this once, stops fetching, and is not ready: ${where}`, () => {
    const warnings: string[] = []
    let maxmemory = '0'
    const mesh: DataMesh = new DataMesh({
      ...{ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
      directivesOf: () => ({ maxmemory }),
      onLine: (_, line) => {
        if (line.includes('this node cannot hold its share of the keys')) warnings.push(line)
      },
    })
    runUntilStable(mesh)
    fill(mesh, prefix)
    maxmemory = String(MAXMEMORY)
    mesh.crash(2, false)
    mesh.start(2)
    const { mesh: small, node } = mesh.nodes[2]!
    const { replication } = small
    mesh.world.runFor(15_000)
    // The memory ceiling plus the frames that were in flight.
    assert.ok(node.space.usedBytes() < 1.25 * MAXMEMORY + MB, `${node.space.usedBytes()} bytes`)
    assert.deepEqual([small.hasCaughtUp, warnings.length, replication.isTooSmall], [false, 1, true])
    assert.match(warnings[0]!, /maxmemory\D+2097152.*(needed|used)\D+\d{7}/)
    assert.match(status(mesh, 0).summary, /n2 cannot hold its share of the keys/)
    assert.equal(send(mesh, 0, `STRLEN ${prefix}1`), String(VALUE.length))
    const { advice } = status(mesh, 0).problems.find(({ text }) => text.includes('cannot hold'))!
    const advisedBytes = Number(/maxmemory to (\d+) MB/.exec(advice)?.[1]) * MB
    const dataBytes = mesh.nodes[0]!.node.space.usedBytes()
    assert.ok(advisedBytes > dataBytes && advisedBytes < 1.5 * dataBytes, `${advice} (${dataBytes} bytes)`)
    assert.equal(send(mesh, 2, `CONFIG SET maxmemory ${advisedBytes}`), 'OK')
    runUntilStable(mesh)
    assert.deepEqual([replication.isTooSmall, mesh.slotsThatDiffer()], [false, []])
    assert.equal(send(mesh, 2, `SET ${prefix}new v`), 'OK')
  })
}
