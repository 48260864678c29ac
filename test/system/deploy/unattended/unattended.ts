/*
 * One run of the random test of the templates: rounds of faults until the time is up, and then the final checks.
 */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Prng, seedOf } from '../../../support/prng.ts'
import { ROOT } from '../../../support/repository.ts'
import { Namespaces } from '../../namespaces/namespaces.ts'
import type { Preset } from '../deployments.ts'
import { Fleet, MACHINE_COUNT } from '../fleet.ts'
import { Faults } from './faults.ts'
import { Load } from './load.ts'

export interface Options {
  readonly preset: Preset
  /** No round begins after this time. */
  readonly minutes: number
  readonly seed: number
}

/** Starting nodes takes most of the CPU time, which other long tests need too. */
const REST_MS_MAX = 8000
const INTERNAL_ERROR = /^.*(?:unhandled|uncaught|unexpected error|because of a bug).*$/im
const POSSIBLE_LOSS = /^.*may have been lost.*$/m

/** Throws at the first violation. The nodes run until the process exits, which also writes their logs. */
export async function runUnattended(
  { minutes, preset, seed }: Options,
  log: (line: string) => void,
): Promise<void> {
  const fleet = new Fleet(preset, new Namespaces(MACHINE_COUNT))
  const directory = join(ROOT, 'dist/templates', `${preset}-${seed}`)
  log(`the logs of the nodes will be in ${directory}`)
  process.once('exit', () => {
    fleet.close()
    writeLogs(fleet, directory)
  })
  const random = new Prng(seed)
  const load = new Load(preset, new Prng(seedOf(seed, 1)))
  const faults = new Faults(preset, fleet, load, random, log)
  try {
    await faults.bootstrap()
    for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs;) {
      await faults.runRound()
      assertCleanLogs(fleet, preset)
      await sleep(random.below(REST_MS_MAX))
    }
    await faults.completeRollout()
    // A mesh that serves, but still misses a node or a copy, would have left work for an operator.
    await fleet.untilStatus('the state ok', ({ state }) => state === 'ok')
    await load.finish()
    assertCleanLogs(fleet, preset)
  } catch (error) {
    for (const { container, name } of fleet.running)
      log(`hypercache status at ${name}:\n${await container.exec(['hypercache', 'status']).catch(String)}`)
    throw error
  } finally {
    log(`faults: ${JSON.stringify(faults.counts)}`)
    log(`the longest wait for service: ${(faults.longestWaitMs / 1000).toFixed(1)} s`)
    log(`load: ${load.summary}`)
  }
}

function assertCleanLogs({ history }: Fleet, preset: Preset): void {
  for (const pattern of preset === 'durable' ? [INTERNAL_ERROR, POSSIBLE_LOSS] : [INTERNAL_ERROR]) {
    for (const { container, name } of history) {
      const [line] = pattern.exec(container.output) ?? []
      assert.ok(line === undefined, `${name} logged: ${line}`)
    }
  }
}

/** One file for each process, numbered in the order of their starts. */
function writeLogs({ history }: Fleet, directory: string): void {
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  for (const [at, { container, name }] of history.entries())
    writeFileSync(join(directory, `${String(at).padStart(3, '0')}-${name}.log`), container.output)
}
