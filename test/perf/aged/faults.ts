/*
 * Measures how long clients wait when a node of an aged mesh fails.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, type MeshProcesses, parseStats } from '../../support/mesh-processes.ts'
import type { AgedCache, AgedReport } from './aged-cache.ts'
import { call } from './fill.ts'

interface Fault {
  /** Clients are measured while this runs. */
  inject(mesh: MeshProcesses, primary: MeshMember, replica: MeshMember): Promise<unknown>
}

/** Long enough for a failover, and for the clients to reconnect. */
const OBSERVATION_MS = 8000
const PAUSE_MS = 3000
export const REJOIN_MS = 20 * 60_000

export const FAULTS: Readonly<Record<string, Fault>> = {
  crash: { inject: (_mesh, primary) => primary.kill().then(() => sleep(OBSERVATION_MS)) },
  failover: {
    inject: (_mesh, _primary, replica) => call(replica.server, 'CLUSTER', 'FAILOVER').then(() => sleep(1000)),
  },
  pause: {
    async inject(_mesh, _primary, replica) {
      replica.freeze()
      await sleep(PAUSE_MS)
      replica.thaw()
      await sleep(OBSERVATION_MS)
    },
  },
  restart: {
    async inject(mesh, _primary, replica) {
      await replica.kill()
      await rejoin(mesh)
    },
  },
}

async function rejoin(mesh: MeshProcesses): Promise<void> {
  for (const member of mesh.members) if (!member.isRunning) await mesh.restart(member)
  for (const { name, server } of mesh.members) {
    const isReady = async (): Promise<boolean> => {
      const client = await server.connect()
      const stats = parseStats(await client.call('MESH', 'INFO'))
      client.destroy()
      return Number(stats.get('mesh_ready')) === 1
    }
    await eventually(`${name} is ready`, isReady, REJOIN_MS)
  }
  await mesh.formed(mesh.members.length, REJOIN_MS)
}

/** Prints one line. The mesh is whole again afterwards. */
export async function measureFault(aged: AgedCache<MeshProcesses>, name: string): Promise<void> {
  const mesh = aged.deployment
  const [primary, , replica] = await mesh.primaryAndReplicas()
  const startMs = performance.now()
  const report = await aged.measure(() => FAULTS[name]!.inject(mesh, primary, replica))
  await rejoin(mesh)
  printFault(name, report, startMs)
}

export function printFault(name: string, report: AgedReport, startMs: number): void {
  const { clientPauseMs, errors, latencyMs, outageMs } = report
  const waits = `outage ${outageMs.toFixed(0)} ms, slowest request ${latencyMs.max.toFixed(0)} ms (the client itself paused for ${clientPauseMs.toFixed(0)} ms)`
  console.log(
    `${name}: ${waits}, errors ${JSON.stringify(errors)}, whole after ${((performance.now() - startMs) / 1000).toFixed(0)} s`,
  )
}
