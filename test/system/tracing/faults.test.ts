/*
 * Tests spans in a simulated mesh: background work, timeouts, limits, and peers that do not trace or send malformed
 * contexts.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { OpenTelemetryTracer } from '../../../src/process/opentelemetry.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import { OPEN_SPANS_MAX } from '../../../src/runtime/tracing/spans.ts'
import type { Operation } from '../../simulation/checkers/history.ts'
import { DataClient } from '../../simulation/harness/data-client.ts'
import { keyAt, SHARDED } from '../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../simulation/harness/data-mesh.ts'
import { CLIENTS_PORT } from '../../simulation/harness/data-node.ts'
import { recorded, Trace } from './recorded-spans.ts'

function stableMesh(directivesOf: (number: number) => Record<string, string> = () => ({})): DataMesh {
  recorded.open.clear()
  const mesh = new DataMesh({
    ...{ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
    tracer: new OpenTelemetryTracer(new Log({ sink: assert.fail, nowMs: () => 0 })),
    directivesOf: (number) => ({ tracing: 'yes', 'tracing-sample-every': '1', ...directivesOf(number) }),
  })
  settle(mesh)
  recorded.ended.length = 0
  return mesh
}

/** Runs until the mesh is stable and every span has ended. */
function settle(mesh: DataMesh): void {
  mesh.world.runFor(3000)
  assert.ok(mesh.world.runUntil(() => recorded.open.size === 0 && mesh.isStable, 60_000, 250))
  assert.deepEqual(mesh.faults, [])
}

/** Sends a pipeline to the first node, and returns the first word of each reply. Each reply must be one line. */
function send({ addresses, wires, world }: DataMesh, requests: string[], trace = new Trace()): string[] {
  let text = ''
  const wire = wires.wiresOf(world.processAt('client'), CLIENTS_PORT, true).dial(addresses[0]!, {
    onOpen: () =>
      void wire.write(Buffer.from([`MESH TRACE ${trace.traceparent}`, ...requests, ''].join('\r\n'))),
    onBytes: (chunk) => {
      text += chunk
    },
    onDrain() {},
    onClosed() {},
  })
  const replies = (): string[] => text.split('\r\n').slice(1, -1)
  assert.ok(world.runUntil(() => replies().length === requests.length, 30_000))
  return replies().map((line) => line.split(' ')[0]!)
}

function writes(count: number, tag: string): string[] {
  return Array.from({ length: count }, (_, i) => `SET {${tag}}${i} v`)
}

/** The spans of this name that have moved keys. */
function moved(name: string) {
  return recorded.ended
    .filter((span) => span.name === name && span.attributes['mesh.keys'] !== 0)
    .map(({ attributes }) => attributes)
}

test('HintReplay shows the keys that an absent replica has missed, and ReplicaFanout the missing acknowledgement', () => {
  const mesh = stableMesh()
  const key = keyAt(mesh, 0)
  // The writes must not fit the log, or the replica would get them as ordinary entries.
  mesh.up[0]!.mesh.replication.host.limits.logBytes = 1
  mesh.isolate(mesh.addresses[2]!, true)
  mesh.world.runFor(3000)
  const trace = new Trace()
  send(mesh, writes(5, key), trace)
  mesh.world.runFor(1000)
  mesh.isolate(mesh.addresses[2]!, false)
  settle(mesh)
  assert.deepEqual(
    moved('HintReplay').map((span) => [span['mesh.node'], span['mesh.keys'], span['error.type']]),
    [['n0', 5, undefined]],
  )
  const { attributes } = trace.spans.find(({ name }) => name === 'ReplicaFanout')!
  assert.deepEqual(attributes, { 'mesh.node': 'n0', 'mesh.replicas': 2, 'mesh.acks': 1 })
})

test('MerkleSync shows the keys that a comparison has repaired', () => {
  const mesh = stableMesh(() => ({ 'repair-interval': '3600' }))
  const tag = keyAt(mesh, 0)
  send(mesh, writes(20, tag))
  settle(mesh)
  for (let i = 0; i < 5; i++) mesh.up[1]!.mesh.replication.host.store.remove(`\0{${tag}}${i}`)
  mesh.up[0]!.mesh.replication.repairSchedule.enqueue()
  settle(mesh)
  assert.deepEqual(
    moved('MerkleSync').map((span) => [span['mesh.node'], span['mesh.keys'], span['error.type']]),
    [['n0', 5, undefined]],
  )
})

test('Rebalance shows the slots and keys that a new node has fetched', () => {
  const mesh = stableMesh(() => SHARDED)
  send(
    mesh,
    Array.from({ length: 100 }, (_, i) => `SET k${i} v`),
  )
  const { replication, roles } = mesh.nodes[mesh.addNode()]!.mesh
  settle(mesh)
  const slotCount = roles.roles.filter((_, slot) => roles.owns(slot)).length
  const spans = moved('Rebalance').filter((span) => span['mesh.node'] === 'n3')
  assert.deepEqual(
    spans.map((span) => span['mesh.slots']),
    [slotCount],
  )
  // A sync may begin before the new node learns of the placement, which starts the span.
  const keyCount = Number(spans[0]!['mesh.keys'])
  assert.ok(keyCount > 0 && keyCount <= replication.keysReceived, `${keyCount} keys`)
})

test('at a node that is cut off, the spans end with the errors that the client gets', () => {
  const mesh = stableMesh(() => ({ ...SHARDED, 'read-consistency': 'quorum' }))
  const [here, there] = [keyAt(mesh, 0), keyAt(mesh, 1)]
  const [early, late] = [new Trace(), new Trace()]
  mesh.world.partition(mesh.addresses.slice(1))
  const requests = [`SET ${here} 1`, `STRLEN ${here}`, `INCR ${here}`, `APPEND ${there} v`]
  assert.deepEqual(send(mesh, requests, early), ['-TIMEOUT', '-TRYAGAIN', '-TIMEOUT', '-TIMEOUT'])
  assert.deepEqual(send(mesh, [`SET ${here} v`], late), ['-NOREPLICAS'])
  assert.equal(mesh.up[0]!.node.state.statistics.errors.get('NOREPLICAS'), 1, 'the dashboard shows refusals')
  assert.deepEqual(late.tree(), ['Set n0 NOREPLICAS'])
  assert.ok(mesh.world.runUntil(() => !early.isOpen, 30_000))
  assert.deepEqual(early.tree(), [
    ...['Append n0 TIMEOUT', '  Forward n0 no_reply', 'Incr n0 TIMEOUT', '  ReplicaFanout n0 no_quorum'],
    ...['Set n0 TIMEOUT', '  ReplicaFanout n0 no_quorum', 'Strlen n0 TRYAGAIN'],
  ])
})

test('a read that outlives its primary has a Forward for each attempt', () => {
  const mesh = stableMesh(() => SHARDED)
  const trace = new Trace()
  mesh.world.pause(mesh.addresses[1]!)
  assert.deepEqual(send(mesh, [`GET ${keyAt(mesh, 1)}`], trace), ['$-1'])
  for (const line of ['Get n0', '  Forward n0 no_reply', '  Forward n0'])
    assert.ok(trace.tree().includes(line), line)
})

test('above the limit of open spans, requests are served without spans', () => {
  const mesh = stableMesh()
  const limit = () => mesh.up[0]!.node.state.mesh.limits().find(({ name }) => name === 'open-spans')!
  let openMax = 0
  mesh.world.setLinks({ latencyMsMin: 100, latencyMsMax: 100 })
  for (let ms = 0; ms < 1000; ms += 20)
    mesh.world.at(mesh.world.nowMs + ms, () => {
      openMax = Math.max(openMax, limit().used)
    })
  assert.deepEqual(new Set(send(mesh, writes(OPEN_SPANS_MAX, keyAt(mesh, 0)))), new Set(['+OK']))
  settle(mesh)
  assert.deepEqual([openMax, limit().used, limit().exceeded > 0], [OPEN_SPANS_MAX, 0, true])
})

test('a peer without tracing is sent no context', () => {
  const mesh = stableMesh((number) => ({ ...SHARDED, tracing: number === 1 ? 'no' : 'yes' }))
  const trace = new Trace()
  assert.deepEqual(send(mesh, [`SET ${keyAt(mesh, 0)} v`, `INCR ${keyAt(mesh, 1)}`], trace), ['+OK', ':1'])
  settle(mesh)
  assert.deepEqual(trace.tree(), [
    'Incr n0',
    '  Forward n0',
    'Set n0',
    '  ReplicaFanout n0',
    '    ReplicaApply n2',
  ])
  assert.equal(mesh.up[1]!.mesh.pool.context.counters.unknownVerbs, 0)
})

test('a malformed context from a peer loses only its span', () => {
  const mesh = stableMesh(() => SHARDED)
  const link = mesh.up[0]!.mesh.pool.to(mesh.up[1]!.mesh.settings.id)!
  const sendFrame = link.send.bind(link)
  const damages: ((body: Buffer) => Buffer)[] = [
    (body) => body.subarray(0, -1),
    (body) => body.fill(255, 0, 4),
    (body) => body.fill('z', 20, 21),
    () => Buffer.alloc(500_000, 255),
  ]
  for (const damage of damages) {
    link.send = (verb, fields, body, ...range) =>
      sendFrame(verb, fields, verb.name === 'forward-contexts' ? damage(body!) : body, ...range)
    const trace = new Trace()
    assert.deepEqual(send(mesh, [`SET ${keyAt(mesh, 1)} v`], trace), ['+OK'])
    assert.deepEqual(trace.tree(), ['Set n0', '  Forward n0'])
  }
  settle(mesh)
  assert.ok(link.isUp)
})

test('under load with a partition and a pause, every span ends and the same seed reproduces the run', () => {
  const run = (): Operation[] => {
    const mesh = stableMesh()
    const { addresses, wires, world } = mesh
    const history: Operation[] = []
    const clients = addresses.map(
      (address) =>
        new DataClient(world, wires, history, {
          ...{
            name: `client-of-${address}`,
            addresses: [address],
            readLevel: 'quorum',
            thinkMsMin: 5,
            thinkMsMax: 100,
          },
          next: (draw) => [draw() < 0.5 ? 'GET' : 'INCR', `k${Math.floor(draw() * 20)}`],
        }),
    )
    const steps = [
      () => world.partition([addresses[2]!]),
      () => world.heal(),
      () => world.pause(addresses[1]!),
      () => world.resume(addresses[1]!),
    ]
    for (const step of steps) {
      world.runFor(4000)
      step()
    }
    for (const client of clients) client.isStopped = true
    settle(mesh)
    assert.ok(recorded.ended.some(({ attributes }) => 'error.type' in attributes))
    return history
  }
  assert.deepEqual(run(), run())
})
