/* 20 exports under bank transfers and LMOVE. During every third one the primary is killed, and then restarted. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { dirname } from 'node:path'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses, parseStats } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import { show } from '../../support/reply.ts'
import type { Launched } from '../../system/process/launched.ts'
import { assertNoFile, BusyBank } from '../../system/transfer/exported-bank.ts'
import { DEADLINE_MS, launch, scratchFile } from '../../system/transfer/servers.ts'

const EXPORT_COUNT = 20

async function primaryOf(mesh: MeshProcesses): Promise<MeshMember> {
  for (const member of mesh.members) {
    const client = await member.connect()
    const stats = parseStats(await client.call('MESH', 'INFO').finally(() => client.destroy()))
    if (stats.get('mesh_slots_serving') !== '0') return member
  }
  return assert.fail('the mesh has no primary')
}

/** Kills the primary as soon as it has an open snapshot. False if the export was too quick for that. */
async function killDuring(command: Launched, primary: MeshMember): Promise<boolean> {
  const client = await primary.connect()
  const isOpen = async (): Promise<boolean> =>
    /"snapshots", "used", :[1-9]/.test(show(await client.call('MESH', 'LIMITS'), 100_000))
  await eventually('a snapshot is open', async () => command.hasExited || (await isOpen()), DEADLINE_MS)
  client.destroy()
  if (command.hasExited) return false
  await primary.kill()
  return true
}

for (const isPersistent of [false, true]) {
  const name = `exports ${isPersistent ? 'with' : 'without'} persistence are exact or fail, also across a failover`
  test(name, { skip: !hasServer('redis-7'), timeout: 900_000 }, async (t) => {
    const folders = [0, 1, 2].map(() => dirname(scratchFile({ after() {} })))
    const disks = folders.map((directory) =>
      isPersistent ? ['--appendonly', 'yes', '--dir', directory] : [],
    )
    const mesh = await MeshProcesses.start(3, ['--placement', 'single-primary'], disks)
    t.after(async () => {
      await mesh.kill()
      for (const directory of folders) rmSync(directory, { recursive: true })
    })
    const bank = await BusyBank.open(t, mesh.members, 50_000)
    const counts = { exact: 0, retried: 0, failed: 0, failovers: 0 }
    for (let round = 0; round < EXPORT_COUNT / 2; round++) {
      const primary = await primaryOf(mesh)
      const entry = round % 2 === 0 ? mesh.members.find((member) => member !== primary)! : primary
      const [file, { acknowledgedCount }] = [scratchFile(t), bank]
      const command = launch('export', entry, file)
      const isKilled = round % 3 === 2 && (await killDuring(command, primary))
      const isComplete = (await command.exited) === 0
      // An export may fail permanently only if the node it is connected to is lost.
      assert.ok(isComplete || (isKilled && entry === primary), command.stderr)
      if (isComplete) await bank.assertExact(file, acknowledgedCount)
      else assertNoFile(file)
      counts[isComplete ? 'exact' : 'failed']++
      if (isComplete && command.stderr.includes('Retrying')) counts.retried++
      if (!isKilled) continue
      counts.failovers++
      await mesh.restart(primary)
      await mesh.formed(3, DEADLINE_MS)
    }
    t.diagnostic(`${JSON.stringify(counts)}, during ${bank.acknowledgedCount} transfers`)
    assert.ok(counts.failovers > 0, 'no export has met a failover')
  })
}
