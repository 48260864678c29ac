/*
 * The path of a request keeps its optimized code across full collections. docs/internals/runtime-tuning.md explains how it can lose it.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses, type NodeLocation } from '../../support/mesh-processes.ts'

const OPTIMIZED = /^\[completed (?:compiling|optimizing) /gm
const DISCARDED = /^\[marking dependent code .*<SharedFunctionInfo ?(.*?)>.*weak objects/gm
/** Maglev optimizes a function after about 400 calls. */
const REQUESTS = 1500
const OPTIMIZED_MIN = 100
/** Leaves room for periodic work that V8 happens to have optimized. */
const DISCARDED_MAX = 5

async function sendRequests(member: MeshMember): Promise<void> {
  const client = await member.connect()
  for (let i = 0; i < REQUESTS; i++) {
    await client.call('SET', `key:${i % 100}`, 'value')
    await client.call('GET', `key:${i % 100}`)
  }
  client.end()
  await client.closed()
}

/** Collects garbage while no client is connected, which MEMORY PURGE cannot do. */
const COLLECT_ON_SIGNAL = `process.on('SIGUSR2', () => { gc(); console.error('collected') })`
const V8_FLAGS = [
  '--trace-opt',
  '--trace-deopt',
  '--expose-gc',
  '--import',
  `data:text/javascript,${COLLECT_ON_SIGNAL}`,
]

async function collectGarbage({ name, server }: MeshMember): Promise<void> {
  server.output = ''
  server.signal('SIGUSR2')
  await eventually(`${name} collects garbage`, () => server.output.includes('collected'))
}

test('full collections keep the optimized code of requests, even after all clients have left', {
  timeout: 180_000,
}, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-traces-'))
  const traceFileOf = (index: number): string => join(directory, `${index}.txt`)
  const tracing = (index: number): NodeLocation => ({
    host: '127.0.0.1',
    launch: (command, argv) => [
      'sh',
      ['-c', 'exec "$@" > "$0"', traceFileOf(index), command, ...V8_FLAGS, ...argv],
    ],
  })
  const mesh = await MeshProcesses.start(3, [], [], {}, tracing)
  t.after(async () => {
    await mesh.kill()
    rmSync(directory, { recursive: true })
  })
  const [primary, replica] = await mesh.primaryAndReplicas()
  // Code that ran only at startup may go.
  await Promise.all(mesh.members.map(collectGarbage))
  const startupLengths = mesh.members.map((_, index) => readFileSync(traceFileOf(index), 'latin1').length)

  await sendRequests(primary)
  await sendRequests(replica)
  for (const member of [primary, replica]) {
    // V8 keeps some hidden classes for two more collections.
    for (let i = 0; i < 3; i++) await collectGarbage(member)
    const index = mesh.members.indexOf(member)
    const trace = readFileSync(traceFileOf(index), 'latin1').slice(startupLengths[index])
    const optimizedCount = trace.match(OPTIMIZED)?.length ?? 0
    const discarded = Array.from(trace.matchAll(DISCARDED), ([, name]) => name)
    const role = member === primary ? 'the primary' : 'the replica'
    const text = `${role} optimized ${optimizedCount} functions, and discarded ${discarded.length}: ${discarded.join(', ')}`
    t.diagnostic(text)
    assert.ok(optimizedCount >= OPTIMIZED_MIN && discarded.length <= DISCARDED_MAX, text)
  }
})
