/*
 * Checks that anti-entropy restores keys that a node has silently lost, while transferring little else.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { type MeshProcesses, parseStats, withMesh } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

const KEYS = 20_000
const PIPELINE = 500
const LOST_PERCENT = 1
const WHOLE_MS = 60_000

async function digests(mesh: MeshProcesses): Promise<Set<string>> {
  const all = mesh.members.map(async (member) => {
    const client = await member.connect()
    const digest = show(await client.call('DEBUG', 'DIGEST'))
    client.destroy()
    return digest
  })
  return new Set(await Promise.all(all))
}

async function isStable(mesh: MeshProcesses): Promise<boolean> {
  for (const member of mesh.members) {
    const client = await member.connect()
    const status = parseStats(await client.call('MESH', 'REBALANCE', 'STATUS'))
    const info = parseStats(await client.call('MESH', 'INFO'))
    client.destroy()
    if (status.get('state') !== 'idle' || info.get('mesh_slots_migrating') !== '0') return false
  }
  return (await digests(mesh)).size === 1
}

async function statOf(client: RespSocket, name: string): Promise<number> {
  return Number(parseStats(await client.call('MESH', 'INFO')).get(name))
}

test(
  'MESH REPAIR fixes owners that differ in 1% of keys, and transfers little more than those keys',
  {
    timeout: 120_000,
  },
  () =>
    withMesh(3, ['--enable-debug-command', 'local', '--repair-interval', '0'], async (mesh) => {
      const [primary, replica] = await mesh.primaryAndReplicas()
      const client = await primary.connect()
      for (let at = 0; at < KEYS; at += PIPELINE) {
        for (let i = at; i < at + PIPELINE; i++) client.command('SET', `key:${i}`, `value of ${i}`)
        await client.take(PIPELINE)
      }
      // Slots that are still migrating would restore the lost keys in another way.
      await eventually('all owners hold the same, and nothing moves', () => isStable(mesh), WHOLE_MS)
      const loser = await replica.connect()
      const before = await statOf(loser, 'mesh_rebalance_keys_in')
      const lost = Number((await loser.call('DEBUG', 'LOSE', String(LOST_PERCENT))).value)
      assert.ok(lost > KEYS * 0.005 && lost < KEYS * 0.02, `${lost} lost`)
      assert.ok((await digests(mesh)).size > 1)
      assert.match(show(await client.call('MESH', 'REPAIR')), /"comparisons", :2/)
      await eventually('repair makes them equal', async () => (await digests(mesh)).size === 1, WHOLE_MS)
      const arrived = (await statOf(loser, 'mesh_rebalance_keys_in')) - before
      assert.ok(arrived >= lost && arrived <= lost * 1.2, `${arrived} keys arrived for ${lost} lost`)
      await eventually('the run has ended', async () => (await statOf(client, 'mesh_repair_cycles')) > 0)
      const status = show(await client.call('MESH', 'REPAIR', 'STATUS'), 3000)
      assert.match(status, /"dirty", :1,/)
      assert.match(status, /"cycles-by-ms", /)
      loser.destroy()
      client.destroy()
    }),
)
