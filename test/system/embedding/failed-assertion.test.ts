/*
 * Checks that a failed assertion stops its node from every event loop entry point, while the host application and other
 * nodes keep running.
 */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { assertionFailed as gossipAssertionFailed } from '../../../gossip/assertion.ts'
import { Membership } from '../../../gossip/index.ts'
import { connect } from '../../../resp/index.ts'
import { type EmbeddedNode, startMesh } from '../../../src/index.ts'
import { ShardHost } from '../../../src/mesh/replication/shard-host.ts'
import { Router } from '../../../src/mesh/routing/router.ts'
import { MeshNode } from '../../../src/node/wiring/mesh-node.ts'
import { Shard } from '../../../src/raft/shard.ts'
import { AssertionFailure, assertionFailed } from '../../../src/runtime/assertion.ts'
import { eventually } from '../../support/eventually.ts'
import { byRank } from './ranks.ts'

async function call({ host, port }: EmbeddedNode, ...args: string[]): Promise<string> {
  const client = await connect({ host, port, deadlineMs: 60_000 })
  try {
    return String((await client.pipeline([args]))[0])
  } finally {
    await client.close()
  }
}

type Trigger = (node: EmbeddedNode) => Promise<unknown>
const write: Trigger = (node) => call(node, 'SET', 'key', 'new')
const wait: Trigger = async () => {}

/** The method fails once, at the node that calls it first. The trigger is sent to the primary. */
type Entry = readonly [where: string, prototype: object, method: string, trigger: Trigger]

const ENTRIES: readonly Entry[] = [
  ['the request of a client', Router.prototype, 'onWritten', write],
  [
    'a REST request',
    Router.prototype,
    'onWritten',
    (node) => fetch(`${node.httpUrl}/set/key/new`, { method: 'POST' }),
  ],
  ['the frame of a peer', Shard.prototype, 'step', write],
  ['the end of a round', ShardHost.prototype, 'flush', write],
  ['a timer', ShardHost.prototype, 'onTick', wait],
  ['a datagram', MeshNode.prototype, 'onDatagram', wait],
]

for (const [where, prototype, method, trigger] of ENTRIES) {
  test(`an assertion that fails in ${where} closes one embedded node, which reports the error`, async (t) => {
    const lines: string[] = []
    const mesh = await startMesh({ placement: 'single-primary', log: (line) => void lines.push(line) })
    t.after(() => mesh.close())
    assert.equal(await call(mesh.nodes[0], 'SET', 'confirmed', 'yes'), 'OK')
    const [primary] = await byRank(mesh.nodes)
    const warned = once(process, 'warning')
    const fail = (): never => assertionFailed('The test wants this.', { term: 7 })
    t.mock.method(prototype as Record<string, () => void>, method, fail, { times: 1 })
    const reply = trigger(primary).catch(() => 'no reply')
    const failed = await Promise.race(mesh.nodes.map((node) => node.closed.then(() => node)))
    assert.ok(failed.error instanceof AssertionFailure)
    assert.match(String((await warned)[0]), /has stopped.*The test wants this/)
    assert.match(lines.find((line) => line.includes('node-failed'))!, /The test wants this.*term\\":7/)
    // The command has written its reply before the assertion, and no quorum has the write.
    if (prototype === Router.prototype) assert.equal(await reply, 'no reply')
    await reply
    assert.equal(mesh.urls.length, 2)
    const other = mesh.nodes.find((node) => node !== failed)!
    await eventually('the others serve', async () => (await call(other, 'GET', 'confirmed')) === 'yes')
  })
}

test('an assertion that fails in the gossip library closes its node', async (t) => {
  const mesh = await startMesh({ nodes: 2 })
  t.after(() => mesh.close())
  t.mock.method(Membership.prototype, 'onDatagram', () => gossipAssertionFailed('Injected by the test.'), {
    times: 1,
  })
  const failed = await Promise.race(mesh.nodes.map((node) => node.closed.then(() => node)))
  assert.match(String(failed.error), /AssertionFailure: Injected by the test/)
})

test('other exceptions in a forwarded request do not stop any node', async (t) => {
  const mesh = await startMesh({ nodes: 3, placement: 'single-primary' })
  t.after(() => mesh.close())
  const [, replica] = await byRank(mesh.nodes)
  t.mock.method(Router.prototype, 'onUnchanged', () => assert.fail('The test wants this.'), { times: 1 })
  assert.match(await call(replica, 'DEL', 'key'), /ERR internal error/)
  assert.deepEqual([await call(replica, 'DEL', 'key'), mesh.urls.length], ['0', 3])
})

test('on assertion failure, the process logs the invariant and its state, and exits with code 70', () => {
  const source = (path: string): string =>
    JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).href)
  const program = `
    const { assertionFailed } = await import(${source('runtime/assertion.ts')})
    const { MeshReadiness } = await import(${source('node/readiness/readiness.ts')})
    const { freePorts } = await import(${source('process/embedding/free-ports.ts')})
    const { runNode } = await import(${source('process/run-node.ts')})
    MeshReadiness.prototype.onTick = () => assertionFailed('The test wants this.', { slot: 5 })
    const [port, bus] = await freePorts(2)
    await runNode('start', ['--bind=127.0.0.1', '--http=no', '--port=' + port, '--bus-port=' + bus])`
  const cwd = fileURLToPath(new URL('../../../', import.meta.url))
  const argv = ['--import', 'tsx', '--input-type=module', '--eval', program]
  const { status, stderr, stdout } = spawnSync(process.execPath, argv, { cwd, encoding: 'utf8' })
  assert.equal(status, 70, stdout + stderr)
  assert.match(stdout, /node-failed.*The test wants this.*slot\\":5/)
})
