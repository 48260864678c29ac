/*
 * Runs a persistent mesh of real processes whose disks can be made to misbehave (faulty-disk.mjs).
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import type { DiskFault } from '../../support/simulated-disk.ts'
import { CounterClients } from '../mesh/mesh-counting.ts'

type Fault = DiskFault | 'nearly full' | 'failing'

export interface FaultyMesh {
  readonly mesh: MeshProcesses
  impair(member: MeshMember, fault: Fault): void
  recover(member: MeshMember): void
}

const REJOIN_MS = 60_000
/** Enough syncs for a node to find out that its disk is fast, and too many for a slow disk within the deadline. */
const INCREMENTS = 50

/** With `hasFastDisks`, the nodes sync on their main threads, so the first slow sync blocks the process. */
export async function withFaultyDisks<Result>(
  flags: readonly string[],
  hasFastDisks: boolean,
  run: (faulty: FaultyMesh) => Promise<Result>,
): Promise<Result> {
  const root = mkdtempSync(join(tmpdir(), 'hypercache-bad-disk-'))
  const directories = ['1', '2', '3'].map((name) => join(root, name))
  const mesh = await MeshProcesses.start(
    3,
    ['--appendonly', 'yes', ...flags],
    directories.map((directory) => ['--dir', directory]),
    {
      NODE_OPTIONS: `--import ${new URL('faulty-disk.mjs', import.meta.url)}`,
      HAS_FAST_DISK: String(hasFastDisks),
    },
  )
  const faultFileOf = (member: MeshMember): string =>
    join(directories[mesh.members.indexOf(member)]!, 'fault')
  try {
    return await run({
      mesh,
      impair: (member, fault) => writeFileSync(faultFileOf(member), fault),
      recover: (member) => rmSync(faultFileOf(member)),
    })
  } catch (error) {
    for (const { name, server } of mesh.members) console.error(`${name} said:\n${server.output.slice(-3000)}`)
    throw error
  } finally {
    await mesh.kill()
    rmSync(root, { recursive: true, force: true })
  }
}

async function writeAtAll(member: MeshMember): Promise<string> {
  const client = await member.connect()
  await client.call('MESH', 'CONSISTENCY', 'WRITE', 'ALL')
  const reply = await client.call('SET', 'all', '1')
  client.destroy()
  return show(reply)
}

/** Checks that writes continue during the fault, that the node rejoins afterward, and that no write is lost. */
export async function assertSurvives(
  { impair, mesh, recover }: FaultyMesh,
  fault: Fault,
  role: 'primary' | 'replica',
  duringFault?: (victim: MeshMember, healthy: MeshMember) => Promise<void>,
): Promise<void> {
  const [primary, replica, healthy] = await mesh.primaryAndReplicas('counter:0')
  const victim = role === 'primary' ? primary : replica
  const clients = new CounterClients(healthy, 12, 20)
  try {
    await clients.progress(INCREMENTS)
    impair(victim, fault)
    await clients.progress(INCREMENTS)
    // A blocked process is soon removed, after which the two remaining owners are all owners.
    const isRefused = async () => (await writeAtAll(healthy)).startsWith('-NOREPLICAS')
    if (fault !== 'frozen') await eventually('level ALL is refused', isRefused, REJOIN_MS)
    await clients.progress(INCREMENTS)
    await duringFault?.(victim, healthy)
    recover(victim)
    await eventually('level ALL works', async () => (await writeAtAll(healthy)) === '+OK', REJOIN_MS)
    await mesh.formed(3, REJOIN_MS)
  } finally {
    await clients.stop()
  }
  assert.ok(victim.isRunning)
  await clients.assertAllCounted(victim)
}
