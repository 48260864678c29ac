/*
 * Tests full nodes with edge keys, certificates and compressed links. Simulated sockets have no TLS; everything else is
 * as in production.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import zlib from 'node:zlib'
import { type VerbSpec, verbs } from '../../../../src/transport/verbs.ts'
import {
  keyAt,
  runUntil,
  runUntilStable,
  SHARDED,
  threeNodes,
} from '../../../simulation/harness/data-helpers.ts'
import type { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { CLIENTS_PORT, type DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'
import { encodeRequest, ReplyParser, show } from '../../../support/reply.ts'

const SECRET = { 'mesh-secret': 'of the simulated mesh' }
const LIBRARY = "#!lua name=lib\nredis.register_function('seven', function() return 7 end)"

/** Sends one request on a new connection. */
function call(mesh: DataMesh, { address }: DataNode, ...args: string[]): string {
  const parser = new ReplyParser()
  let reply: ReturnType<ReplyParser['next']>
  const wire = mesh.wires.wiresOf(mesh.world.processAt('client'), CLIENTS_PORT, true).dial(address, {
    ...{ onDrain() {}, onClosed() {} },
    onOpen: () => wire.write(encodeRequest(args)),
    onBytes(chunk) {
      parser.feed(Buffer.from(chunk))
      reply ??= parser.next()
    },
  })
  runUntil(mesh, `a reply to ${args[0]}`, () => reply !== undefined, 1)
  wire.close()
  return reply!.type === 'error' ? show(reply!, 200) : String(reply!.value)
}

function withEdge() {
  const mesh = threeNodes(SECRET)
  const edges = new EdgeNodes(mesh, 1, 'default')
  runUntil(mesh, 'the edge node is linked', () => edges.areStable)
  return { mesh, data: mesh.up[0]!, edge: edges.nodes[0]! }
}

test('a node with an edge key serves commands, changes no setting, and gets no secret directive', () => {
  const { data, edge, mesh } = withEdge()
  for (const args of [
    'SET k v',
    'RPUSH l a',
    'BLPOP l 1',
    'BLPOP l 1',
    'WAIT 2 100',
    'MGET a b c',
    'KEYS *',
    'PUBLISH c m',
    'CLIENT LIST',
    'SWAPDB 0 1',
    'FLUSHALL',
  ])
    assert.doesNotMatch(call(mesh, edge, ...args.split(' ')), /^-/, args)
  assert.deepEqual(
    [call(mesh, edge, 'FUNCTION', 'LOAD', LIBRARY), call(mesh, data, 'FCALL', 'seven', '0')],
    ['lib', '7'],
  )
  assert.match(call(mesh, edge, 'CONFIG', 'SET', 'timeout', '5'), /NOPERM this node has only an edge key/)
  assert.equal(call(mesh, data, 'CONFIG', 'SET', 'timeout', '700', 'http-token', 'a-token-of-the-mesh'), 'OK')
  mesh.world.runFor(15_000)
  const values = [mesh.up[1]!, edge].map(({ node: { state } }) => [
    state.config.number('timeout'),
    state.config.text('http-token'),
  ])
  assert.deepEqual(values, [
    [700, 'a-token-of-the-mesh'],
    [700, ''],
  ])
  assert.equal(edge.mesh.pool.context.counters.linksReady, 3)
})

test('busy notices reach a node with an edge key', () => {
  const { data, edge, mesh } = withEdge()
  data.sendBusyNotices(300)
  mesh.world.runFor(50)
  assert.ok(edge.mesh.busy.isBusy(data.mesh.settings.id))
})

test('a catalog version far ahead of the clock is refused', () => {
  const mesh = threeNodes()
  const [sender, receiver] = [mesh.up[0]!, mesh.up[1]!]
  const kinds: string[] = []
  const { id } = receiver.mesh.settings
  sender.mesh.pool.request<VerbSpec>(id, verbs.scripts, [2 ** 53 - 1], Buffer.alloc(0), 1000, ({ kind }) =>
    kinds.push(kind),
  )
  mesh.world.runFor(500)
  assert.deepEqual(kinds, ['failed'])
  const sha = call(mesh, sender, 'SCRIPT', 'LOAD', 'return 7')
  assert.equal(call(mesh, receiver, 'EVALSHA', sha, '0'), '7')
})

test('with tls-cluster, datagram keys are exchanged over links, even after a restart, and plaintext datagrams are dropped', () => {
  const mesh = threeNodes({ 'tls-cluster': 'yes' })
  mesh.crash(2, false)
  mesh.world.runFor(1000)
  mesh.start(2)
  runUntilStable(mesh)
  const [first, , restarted] = mesh.up
  first!.sendBusyNotices(300)
  mesh.world.runFor(50)
  assert.ok(restarted!.mesh.busy.isBusy(first!.mesh.settings.id))
  restarted!.mesh.onDatagram(first!.address, Buffer.from(`probe from ${first!.mesh.settings.id}`))
  assert.deepEqual(
    [restarted!.mesh.udpProbes.seenSince(-Infinity), restarted!.mesh.eventLog.dropCounts.unencrypted],
    [[], 1],
  )
})

test('a link compresses each large value separately in requests, replies, replicated writes and key transfers', (context) => {
  const units: string[] = []
  const real = zlib.deflateRawSync
  context.mock.method(zlib, 'deflateRawSync', (bytes: Buffer) => {
    units.push(bytes.toString())
    return real(bytes)
  })
  const mesh = threeNodes({ ...SHARDED, 'link-compression': 'all' })
  // Values that look like the bytes around them.
  const values = ['a', 'b'].map((letter) => `${letter}\r\n$1500\r\n`.repeat(400))
  const [key, coordinator] = [`{${keyAt(mesh, 1)}}`, mesh.up[0]!]
  const countOf = (run: () => void): number => {
    const before = units.length
    run()
    mesh.world.runFor(500)
    return units.length - before
  }
  assert.equal(
    countOf(() => call(mesh, coordinator, 'MSET', `${key}a`, values[0]!, `${key}b`, values[1]!)),
    6,
  )
  assert.equal(
    countOf(() => assert.equal(call(mesh, coordinator, 'GET', `${key}b`), values[1])),
    1,
  )
  call(mesh, coordinator, 'HSET', `${key}h`, 'one', values[0]!, 'other', values[1]!)
  const restart = (): void => {
    mesh.crash(2, false)
    mesh.start(2)
    runUntilStable(mesh)
  }
  assert.ok(countOf(restart) >= 2)
  assert.deepEqual([new Set(units), mesh.slotsThatDiffer()], [new Set(values), []])
  assert.ok(coordinator.mesh.pool.context.counters.bytesSaved > 10_000)
})

test('a fragment of a consensus message is not compressed, because a value in it could pose as a message', () => {
  const mesh = threeNodes({ placement: 'single-primary', 'link-compression': 'all' })
  const primary = mesh.up.find((node) => node.mesh.replication.host.shards.sole!.primary !== null)!
  const { counters } = primary.mesh.pool.context
  const savedBytesOf = (fragmentBytes: number): number => {
    const { bytesSaved } = counters
    primary.mesh.replication.host.links.limits.fragmentBytes = fragmentBytes
    assert.equal(call(mesh, primary, 'SET', 'key', 'x'.repeat(30_000)), 'OK')
    return counters.bytesSaved - bytesSaved
  }
  assert.ok(savedBytesOf(100_000) > 0)
  assert.equal(savedBytesOf(10_000), 0)
})
