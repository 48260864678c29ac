/*
 * Nodes that get almost no CPU time while they start act on outdated replies, so two of them can each bootstrap a mesh.
 * They must still end up in one mesh that has every acknowledged write.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import type { Operation } from '../../../simulation/checkers/history.ts'
import { connect } from '../../../simulation/fixtures/client-fixture.ts'
import { DataClient } from '../../../simulation/harness/data-client.ts'
import { replyOf, runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { Prng } from '../../../support/prng.ts'
import { sized } from '../../../support/thorough.ts'

const STARVATION_MS = 20_000
const PAUSE_MS_MAX = 4000
const RUN_MS_MAX = 3

/** Schedules alternating runs and pauses of one node. */
function starve({ world }: DataMesh, address: string, prng: Prng): void {
  const endMs = world.nowMs + STARVATION_MS
  const pauseMsMax = 1 + prng.below(PAUSE_MS_MAX)
  for (let atMs = world.nowMs; atMs < endMs;) {
    atMs += prng.below(RUN_MS_MAX)
    world.at(atMs, () => world.pause(address))
    atMs += 1 + prng.below(pauseMsMax)
    world.at(atMs, () => world.resume(address))
  }
}

/** Starts a client that writes a new key with every request. */
function startWriter(mesh: DataMesh, number: number, history: Operation[]): DataClient {
  let count = 0
  return new DataClient(mesh.world, mesh.wires, history, {
    name: `writer${number}`,
    addresses: [mesh.addresses[number]!],
    readLevel: 'quorum',
    thinkMsMin: 10,
    thinkMsMax: 200,
    next: () => ['SET', `${number}:${count++}`, 'value'],
  })
}

/** Returns how many meshes were bootstrapped. */
function runStarvedStart(seed: number): number {
  let bootstrapCount = 0
  const mesh = new DataMesh({
    seed,
    size: 3,
    replicationFactor: 3,
    areDatagramsBlocked: false,
    directivesOf: () => ({ placement: 'single-primary' }),
    onLine(_name, line) {
      if (line.includes('has bootstrapped a new mesh')) bootstrapCount++
    },
  })
  const prng = new Prng(seed)
  for (const address of mesh.addresses) starve(mesh, address, prng)
  const history: Operation[] = []
  const writers = mesh.addresses.map((_, number) => startWriter(mesh, number, history))
  const acknowledgedKeys = (): string[] =>
    history.filter((operation) => replyOf(operation) === 'OK').map(({ args }) => args[1]!)

  mesh.world.runFor(STARVATION_MS + RUN_MS_MAX + PAUSE_MS_MAX)
  runUntilStable(mesh)
  runUntil(mesh, 'a write is acknowledged', () => acknowledgedKeys().length > 0)
  for (const writer of writers) writer.isStopped = true
  runUntil(mesh, 'the writers have stopped', () => writers.every(({ isDone }) => isDone))

  const keys = acknowledgedKeys()
  for (const node of mesh.up) assert.equal(connect(mesh, node).call(['EXISTS', ...keys]), `:${keys.length}`)
  return bootstrapCount
}

test('nodes that start under CPU starvation form one mesh and lose no acknowledged write', async (context) => {
  let competingCount = 0
  for (let seed = 1; seed <= sized(20, 300); seed++)
    await context.test(`seed ${seed}`, () => {
      if (runStarvedStart(seed) > 1) competingCount++
    })
  context.diagnostic(`${competingCount} starts bootstrapped more than one mesh`)
  assert.ok(competingCount > 0, 'no seed bootstrapped two meshes')
})
