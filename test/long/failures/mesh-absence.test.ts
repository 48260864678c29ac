/*
 * A node that is stopped for longer than the default evict-timeout, in a mesh with a longer one: it stays a member,
 * and gets the writes that it missed without a comparison of all keys.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { eventually } from '../../support/eventually.ts'
import { parseStats, until, withMesh } from '../../support/mesh-processes.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

/** By then a node is removed with the default evict-timeout. */
const AWAY_MS = 20_000
const KEYS = 5000

async function infoOf(client: RespSocket): Promise<(name: string) => number> {
  const stats = parseStats(await client.call('MESH', 'INFO'))
  return (name) => Number(stats.get(`mesh_${name}`))
}

async function writeAll(client: RespSocket): Promise<void> {
  for (let i = 0; i < KEYS; i++) client.command('SET', `missed:${i}`, `value ${i}`)
  const refused = (await client.take(KEYS)).filter(({ type }) => type === 'error')
  assert.deepEqual(refused, [])
}

test('with a long evict-timeout a frozen node stays a member, and gets the writes that it has missed', () =>
  withMesh(3, ['--evict-timeout', '600000'], async (mesh) => {
    const [primary, replica, absent] = await mesh.primaryAndReplicas()
    const clients = await Promise.all([primary.connect(), replica.connect()])
    absent.freeze()
    await sleep(AWAY_MS)
    await writeAll(clients[0])
    const descentCount = async (): Promise<number> =>
      (await Promise.all(clients.map(infoOf))).reduce((sum, info) => sum + info('syncs_by_merkle_tree'), 0)
    const descentsBefore = await descentCount()
    for (const client of clients) {
      const info = await infoOf(client)
      assert.equal(info('nodes'), 3, 'nobody has been removed')
      assert.equal(info('nodes_alive'), 2)
      assert.ok(info('members_dead') >= 1)
    }
    const metrics = async (): Promise<string> => {
      const [{ port }] = await mesh.primaryAndReplicas()
      return (await fetch(`http://127.0.0.1:${port + HTTP_OFFSET}/metrics`)).text()
    }
    const hints = new RegExp(`^hypercache_dist_hints\\{node="${absent.name}"\\} [1-9]`, 'm')
    assert.match(await metrics(), hints)

    absent.thaw()
    await until(absent, ['INFO', 'keyspace'], ({ value }) => String(value).includes(`db0:keys=${KEYS},`))
    await eventually('no hints are left', async () => !hints.test(await metrics()))
    assert.equal(await descentCount(), descentsBefore)
    for (const client of clients) client.destroy()
  }))
