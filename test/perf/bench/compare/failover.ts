/**
 * Measures failover time and lost acknowledged writes of a mesh and of Redis with Sentinel, under the same faults.
 * Every trial uses new servers.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { findDirective } from '../../../../src/config/directives.ts'
import { eventually } from '../../../support/eventually.ts'
import type { Namespaces } from '../../../system/namespaces/namespaces.ts'
import { connectTo, withNetwork } from '../latency/regions.ts'
import { formatTable } from '../latency/results.ts'
import { median } from '../measures.ts'
import { deployMesh, deploySentinel, MACHINES, type Machine } from './deployments.ts'
import { KEY, Writer } from './writer.ts'

interface System {
  readonly name: string
  readonly waits?: true
  deploy(network: Namespaces): Promise<Machine[]>
}

interface Trial {
  readonly seconds: number
  readonly acknowledged: number
  readonly lost: number
}

const FAULTS = ['Kill', 'Freeze', 'Partition'] as const
type Fault = (typeof FAULTS)[number]

const WRITERS = 9
const WRITES_BEFORE_FAULT = 50
/** The period of the slowest heartbeat. A random delay keeps the fault from always hitting the same phase. */
const JITTER_MS = 1000
/** A partition must end, because an isolated Sentinel keeps sending its clients to the old primary. */
const PARTITION_MS = 15_000
const DEADLINE_MS = 60_000
const MESH_TIMEOUT_MS = Number(findDirective('failover-timeout')!.default)
/** The value in the tutorial of Sentinel. Its default is 30 s. */
const USUAL_TIMEOUT_MS = 5000
const HEADER = [
  'Fault',
  'System and detection timeout',
  'Failover, median',
  'Worst',
  'Acknowledged writes lost',
]

export async function measureFailover(program: string, rounds: number, isQuick: boolean): Promise<string> {
  const sentinel = (timeoutMs: number): System => ({
    name: `Sentinel, ${timeoutMs} ms`,
    deploy: (network) => deploySentinel(network, program, timeoutMs),
  })
  const tuned = sentinel(MESH_TIMEOUT_MS)
  const systems: System[] = [{ name: `Mesh, ${MESH_TIMEOUT_MS} ms`, deploy: deployMesh }, tuned]
  if (!isQuick)
    systems.push({ ...tuned, name: `${tuned.name}, \`WAIT 1\``, waits: true }, sentinel(USUAL_TIMEOUT_MS))
  const rows: string[][] = []
  await withNetwork(async (network) => {
    for (const fault of FAULTS) {
      for (const system of systems) {
        const trials: Trial[] = []
        for (let round = 0; round < rounds; round++) trials.push(await runTrial(network, system, fault))
        rows.push([fault, system.name, ...summarize(trials)])
        console.error(`  ${rows.at(-1)!.join('; ')}`)
      }
    }
  })
  return formatTable(HEADER, rows)
}

async function runTrial(network: Namespaces, { deploy, name, waits }: System, fault: Fault): Promise<Trial> {
  const machines = await deploy(network)
  const writers = Array.from({ length: WRITERS }, (_, index) => new Writer(index, machines, waits === true))
  /** The index of the machine that acknowledged the last write of each writer. */
  const machinesInUse = (): number[] =>
    writers.map(({ acknowledged }) =>
      machines.findIndex(({ server }) => server.host === acknowledged.at(-1)?.host),
    )
  await sleep(JITTER_MS * (1 + Math.random()))
  await eventually(
    `${name}: all clients write to the primary`,
    () =>
      new Set(machinesInUse()).size === 1 &&
      writers.every(({ acknowledged }) => acknowledged.length >= WRITES_BEFORE_FAULT),
  )
  const failed = machinesInUse()[0]!
  const { sentinel, server } = machines[failed]!
  const faultMs = performance.now()
  if (fault === 'Partition')
    network.partition(
      [failed],
      MACHINES.filter((at) => at !== failed),
    )
  else for (const victim of [server, sentinel]) victim.signal(fault === 'Kill' ? 'SIGKILL' : 'SIGSTOP')
  const healing = setTimeout(() => network.heal(), PARTITION_MS)
  await eventually(
    `${name}: all clients write to another machine`,
    () => !machinesInUse().includes(failed),
    DEADLINE_MS,
  )
  clearTimeout(healing)
  for (const writer of writers) writer.stop()
  const resumedMs = writers.map(
    ({ acknowledged }) => acknowledged.find(({ atMs, host }) => atMs > faultMs && host !== server.host)!.atMs,
  )
  const written = writers.flatMap(({ acknowledged }) => acknowledged)
  const reader = await connectTo(machines[machinesInUse()[0]!]!.server)
  const stored = new Set(await reader.smembers(KEY))
  reader.disconnect()
  await Promise.all(machines.flatMap((machine) => [machine.server.kill(), machine.sentinel.kill()]))
  network.heal()
  return {
    seconds: (Math.max(...resumedMs) - faultMs) / 1000,
    acknowledged: written.length,
    lost: written.filter(({ member }) => !stored.has(member)).length,
  }
}

function summarize(trials: readonly Trial[]): string[] {
  const times = trials.map(({ seconds }) => seconds)
  const total = (field: keyof Trial): string =>
    trials.reduce((sum, trial) => sum + trial[field], 0).toLocaleString('en-US')
  return [
    `${median(times).toFixed(2)} s`,
    `${Math.max(...times).toFixed(2)} s`,
    `${total('lost')} of ${total('acknowledged')}`,
  ]
}
