/*
 * Measures an aged mesh and Valkey, one after the other: npm run bench:aged -- --help
 */

import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { Command } from 'commander'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import { parseNumber } from '../bench/option-values.ts'
import { OUR_PROGRAM, programIn } from '../bench/sides.ts'
import { type AgedCache, type AgedReport, type Deployment, startAgedMesh } from './aged-cache.ts'
import { FAULTS, measureFault } from './faults.ts'
import { DEFAULT_PROFILE, type Profile } from './profile.ts'
import { measureFullSync, startAgedValkey } from './valkey.ts'

interface Options extends Profile {
  readonly sides: string
  readonly firstSeconds: number
  readonly seconds: number
  readonly faults?: string
  readonly memoryLimitBytes: number
  readonly json?: string
}

type Reports = Readonly<Record<'first' | 'steady', AgedReport>>

function isMesh(aged: AgedCache<Deployment>): aged is AgedCache<MeshProcesses> {
  return aged.deployment instanceof MeshProcesses
}

function print(title: string, report: AgedReport): void {
  const {
    clientPauseMs,
    errors,
    killed,
    latencyMs,
    nodes,
    outageMs,
    peakResidentBytes,
    requestCount,
    seconds,
  } = report
  const latencies = Object.entries(latencyMs).map(([name, ms]) => `${name} ${ms.toFixed(2)} ms`)
  console.log(`${title}, ${requestCount} requests: ${latencies.join(', ')}`)
  console.log(
    `longest outage ${outageMs.toFixed(0)} ms, longest pause of the client ${clientPauseMs.toFixed(0)} ms`,
  )
  console.log(`errors: ${JSON.stringify(errors)}, killed at the memory limit: ${killed.join(', ') || 'none'}`)
  console.table(
    nodes.map((node) => ({
      node: node.name,
      keys: node.keyCount,
      'expired/s': Math.round(node.expiredCount / seconds),
      'evicted/s': Math.round(node.evictedCount / seconds),
      'CPU %': Math.round((100 * node.cpuSeconds) / seconds),
      'used MiB': Math.round(node.usedBytes / 2 ** 20),
      'peak RSS MiB': Math.round(peakResidentBytes[node.name]! / 2 ** 20),
    })),
  )
}

const command = new Command('npm run bench:aged --')
  .argument('[flags...]', 'flags for the nodes of the mesh, after another --')
  .option('--sides <list>', 'mesh, valkey, or directories of other built checkouts', 'mesh,valkey')
  .option('--first-seconds <n>', 'how long to measure each side while V8 is still compiling', parseNumber, 60)
  .option('--seconds <n>', 'how long to measure the steady state after that', parseNumber, 60)
  .option('--memory-limit-bytes <n>', 'kill mesh nodes above this resident memory', parseNumber)
  .option('--faults <list>', `then inject these into each mesh, in turn: ${Object.keys(FAULTS).join(', ')}`)
  .option('--json <file>', 'also write the reports to this file')
for (const [name, value] of Object.entries(DEFAULT_PROFILE)) {
  const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
  command.option(`--${flag} <n>`, 'see test/perf/aged/profile.ts', parseNumber, value)
}
const { faults, firstSeconds, json, memoryLimitBytes, seconds, sides, ...profile } = command
  .parse()
  .opts<Options>()
// Check all sides first, because each takes minutes.
const starters = sides.split(',').map((side) => {
  if (side === 'valkey' && !hasServer('valkey-9')) process.exit(1)
  if (side === 'valkey') return { side, start: () => startAgedValkey(profile) }
  const program = side === 'mesh' ? OUR_PROGRAM : programIn(side)
  return { side, start: () => startAgedMesh(profile, { program, memoryLimitBytes, flags: command.args }) }
})

// The exit handlers kill all servers, so SIGTERM must go through process.exit.
process.once('SIGTERM', () => process.exit(143))
console.log(`Node.js ${process.version}, ${JSON.stringify(profile)}`)
const reports: Record<string, Reports> = {}
for (const { side, start } of starters) {
  const startMs = performance.now()
  const aged = await start()
  console.log(`\n${side}: aged in ${Math.round((performance.now() - startMs) / 1000)} s`)
  try {
    const first = await aged.measure(() => sleep(firstSeconds * 1000))
    print(`First ${firstSeconds} s`, first)
    const steady = await aged.measure(() => sleep(seconds * 1000))
    print('Steady state', steady)
    reports[side] = { first, steady }
    for (const name of faults?.split(',') ?? []) {
      if (isMesh(aged)) await measureFault(aged, name)
      else if (name === 'restart') await measureFullSync(aged)
    }
  } finally {
    await aged.stop()
  }
}
const { valkey, ...meshes } = reports
for (const [side, mesh] of Object.entries(meshes)) {
  if (valkey === undefined) break
  const ratioOf = (window: keyof Reports) =>
    (mesh[window].latencyMs.p99 / valkey[window].latencyMs.p99).toFixed(2)
  console.log(
    `${side}: p99 is ${ratioOf('first')} times Valkey's at first, and ${ratioOf('steady')} times in the steady state`,
  )
}
if (json !== undefined) writeFileSync(json, JSON.stringify({ profile, reports }, null, 2))
