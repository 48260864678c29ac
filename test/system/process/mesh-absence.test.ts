/*
 * A node that is stopped for longer than the default evict-timeout, in a mesh with a longer one: it stays a member,
 * and gets the writes it missed from hints.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import { parseStats, withMesh } from '../../support/mesh-processes.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

/** By then a node is removed with the default evict-timeout. */
const AWAY_MS = 20_000
const REPLAYED_MS_MAX = 120_000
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

test('with a long evict-timeout a frozen node stays a member, and gets its hints afterwards', () =>
  withMesh(3, ['--evict-timeout', '600000'], async (mesh) => {
    const clients = await Promise.all([0, 1].map((index) => mesh.at(index).connect()))
    mesh.at(2).freeze()
    await sleep(AWAY_MS)
    await writeAll(clients[0]!)
    let missed = 0
    for (const client of clients) {
      const info = await infoOf(client)
      assert.equal(info('nodes'), 3, 'nobody has been removed')
      assert.equal(info('nodes_alive'), 2)
      assert.ok(info('members_dead') >= 1)
      missed += info('hints_queued')
    }
    assert.ok(missed >= KEYS, `hints for ${missed} of ${KEYS} keys`)

    mesh.at(2).thaw()
    const areReplayed = async (): Promise<boolean> => {
      const reported = await Promise.all(clients.map(infoOf))
      for (const info of reported) assert.equal(info('hints_dropped') + info('hints_expired'), 0)
      return reported.reduce((sum, info) => sum + info('hints_replayed'), 0) >= missed
    }
    await eventually('all hints are replayed', areReplayed, REPLAYED_MS_MAX)
    const response = await fetch(`http://127.0.0.1:${mesh.at(0).port + 2000}/metrics`)
    assert.match(await response.text(), /hypercache_dist_hints_total\{result="replayed"\} [1-9]/)
    for (const client of clients) client.destroy()
  }))
