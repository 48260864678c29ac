// Tests that one bad request cannot take down a mesh: it gets an error, and all nodes keep running.

import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../../src/redis/commands/call.ts'
import { AssertionFailure } from '../../../../src/runtime/assertion.ts'
import { slotOf } from '../../../../src/store/index/hash-slot.ts'
import { stallFailover } from '../../fixtures/failover-helpers.ts'
import {
  keyAt,
  repeat,
  replyOf,
  runUntil,
  runUntilStable,
  SHARDED,
  send,
  threeNodes,
} from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'

/** Until the test ends, the command calls `run` first. All nodes of a process share their commands. */
function before(t: TestContext, mesh: DataMesh, name: string, run: (call: Call) => void): void {
  const row = mesh.up[0]!.node.table.find(Args.from(name))!
  const { handler } = row
  t.mock.method(row, 'handler', (call: Call) => {
    run(call)
    handler(call)
  })
}

function runOutOfMemory({ reply }: Call): never {
  reply.array(2)
  throw new RangeError('Array buffer allocation failed')
}

/** The errors that nodes have caught and reported. Those that would end a process are the `faults` of the mesh. */
function reportsOf(mesh: DataMesh): unknown[] {
  const reports: unknown[] = []
  for (const { node } of mesh.up) node.state.onError = (_what, error) => void reports.push(error)
  return reports
}

test('an exception in a forwarded command or in the scratch store fails only that request', (t) => {
  const mesh = threeNodes(SHARDED)
  const reports = reportsOf(mesh)
  const [key, other] = [keyAt(mesh, 1), keyAt(mesh, 2)]
  for (const name of ['STRLEN', 'SUNION']) before(t, mesh, name, runOutOfMemory)
  send(mesh, 0, `SADD ${key} a`)
  const clients = [`STRLEN ${key}`, `SCARD ${key}`].map((request) => repeat(mesh, 0, request, 1))
  runUntil(mesh, 'both have replies', () => clients.every(({ isDone }) => isDone), 1)
  assert.deepEqual(
    clients.map(({ history }) => history[0]!.reply!.value),
    ['ERR internal error', '1'],
  )
  assert.equal(send(mesh, 0, `SUNION ${key} ${other}`), '-ERR')
  send(mesh, 0, `DEL ${key}`)
  send(mesh, 0, `SADD ${other} a`)
  assert.equal(send(mesh, 0, `SINTERCARD 2 ${key} ${other}`), '0', 'the scratch store is empty again')
  assert.equal(reports.length, 2)
})

test('an exception after waiting for a slot, a pause or an element fails only that request', (t) => {
  const mesh = threeNodes(SHARDED)
  const reports = reportsOf(mesh)
  const key = keyAt(mesh, 1)
  const primary = mesh.nodes[1]!
  before(t, mesh, 'STRLEN', runOutOfMemory)
  before(t, mesh, 'BLPOP', (call) => call.node.waiters.isWaking && runOutOfMemory(call))
  send(mesh, 1, 'CLIENT PAUSE 200')
  assert.equal(send(mesh, 0, `STRLEN ${key}`), '-ERR')
  const waiter = repeat(mesh, 0, `BLPOP ${key} 0`, 1)
  runUntil(mesh, 'it waits', () => primary.node.state.waiters.count === 1, 1)
  assert.equal(send(mesh, 2, `RPUSH ${key} a`), '1')
  runUntil(mesh, 'it has a reply', () => waiter.isDone, 1)
  assert.deepEqual([replyOf(waiter.history[0]!), reports.length], ['-ERR', 2])
  const resume = stallFailover(mesh, 1, 0, slotOf(Buffer.from(key), 0, key.length))
  const parked = repeat(mesh, 0, `STRLEN ${key}`, 1)
  runUntil(mesh, 'it is parked', () => mesh.nodes[0]!.mesh.routing.parking.count === 1, 1)
  resume()
  runUntil(mesh, 'it has a reply', () => parked.isDone, 1)
  assert.deepEqual([replyOf(parked.history[0]!), reports.length], ['-ERR', 3])
})

test('a failed assertion in a forwarded command still stops the node', (t) => {
  const mesh = threeNodes(SHARDED)
  const reports = reportsOf(mesh)
  const failure = new AssertionFailure('A test says so.')
  before(t, mesh, 'INCR', () => {
    throw failure
  })
  repeat(mesh, 0, `INCR ${keyAt(mesh, 1)}`, 1)
  assert.throws(() => mesh.world.runUntil(() => false, 1000), failure)
  assert.deepEqual(reports, [])
})

/**
 * Kills each node that runs the command on key `k` before it can reply. Returns the reply and the number of nodes
 * killed.
 */
function sendPoisonRequest(
  t: TestContext,
  mesh: DataMesh,
  request: string,
  deathsMax = Infinity,
): [string, number] {
  const owners = mesh.up[0]!.mesh.roles.ownersOf(slotOf(Buffer.from('k'), 0, 1))
  const coordinator = mesh.nodes.findIndex((node) => node!.mesh.settings.id === owners.at(-1))
  let deaths = 0
  before(t, mesh, request.split(' ')[0]!, ({ args, node }) => {
    if (deaths === deathsMax || !args.bytes.subarray(args.requestStart, args.requestEnd).includes('\nk\r'))
      return
    deaths++
    mesh.crash(
      mesh.nodes.findIndex((one) => one?.node.state === node),
      false,
    )
  })
  const client = repeat(mesh, coordinator, request, 1)
  runUntil(mesh, 'it has a reply', () => client.isDone, 10)
  return [replyOf(client.history[0]!), deaths]
}

test('a plain read survives the crash of its primary', (t) => {
  const mesh = threeNodes()
  send(mesh, 0, 'SET k v')
  assert.deepEqual(sendPoisonRequest(t, mesh, 'GET k', 1), ['v', 1])
})

for (const request of ['EVAL_RO return(1) 1 k', 'SORT_RO k', 'SUNION k {k}2'])
  test(`a potentially expensive read does not crash a second node: ${request}`, (t) => {
    assert.deepEqual(sendPoisonRequest(t, threeNodes(), request), ['-TIMEOUT', 1])
  })

test('a read that has failed over gets no large reply, even as part of a split request', (t) => {
  const mesh = threeNodes(SHARDED)
  send(mesh, 0, 'SETRANGE k 1000000 v')
  const other = [0, 1, 2].map((number) => keyAt(mesh, number)).join(' ')
  assert.deepEqual(sendPoisonRequest(t, mesh, `MGET ${other}${' k'.repeat(140)}`, 1), ['-TIMEOUT', 1])
})

test('no read is sent to a third primary', (t) => {
  const mesh = new DataMesh({ seed: 1, size: 5, replicationFactor: 5, areDatagramsBlocked: false })
  runUntilStable(mesh)
  // Until all nodes know that they are voters, the coordinator could be the successor.
  mesh.world.runFor(1000)
  assert.deepEqual(sendPoisonRequest(t, mesh, 'GET k'), ['-TIMEOUT', 2])
})
