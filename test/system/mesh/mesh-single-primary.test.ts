/*
 * Tests single-primary mode with real processes: transactions over unrelated keys while nodes join, crash and leave,
 * and the topology reported to cluster and Sentinel clients.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Cluster, Redis } from 'ioredis'
import { type MeshMember, withMesh } from '../../support/mesh-processes.ts'

const ACCOUNTS = Array.from({ length: 50 }, (_, i) => `account:${i}`)
const CLIENTS = 4
const TRANSFERS = 200

/** Transfers run through `entry` before, during and after the change. Returns the errors and the longest wait. */
async function transfersAround(entry: MeshMember, change: () => Promise<unknown>) {
  const outcome = { confirmed: 0, errors: [] as string[], gapMs: 0, reconnects: 0 }
  let isOver = false
  const run = async (): Promise<void> => {
    const client = new Redis(entry.port, entry.host)
    client.on('reconnecting', () => outcome.reconnects++)
    let lastMs = performance.now()
    for (let i = 0, left = TRANSFERS; left > 0; i++, left -= isOver ? 1 : 0) {
      const [from, to] = [ACCOUNTS[i % 50]!, ACCOUNTS[(i * 7 + 1) % 50]!]
      try {
        await client.multi().decr(from).incr(to).incr('transfers').exec()
        outcome.confirmed++
        outcome.gapMs = Math.max(outcome.gapMs, performance.now() - lastMs)
        lastMs = performance.now()
        const sum = (await client.mget(ACCOUNTS)).reduce((total, one) => total + Number(one), 0)
        if (sum !== 0) outcome.errors.push(`the sum is ${sum}`)
      } catch (error) {
        outcome.errors.push((error as Error).message)
      }
    }
    client.disconnect()
  }
  const running = Array.from({ length: CLIENTS }, run)
  try {
    while (outcome.confirmed + outcome.errors.length < TRANSFERS) await new Promise(setImmediate)
    await change()
  } finally {
    isOver = true
    await Promise.all(running)
  }
  return outcome
}

test(
  'in single-primary mode, cross-slot transactions keep working while nodes join, crash and leave',
  { timeout: 180_000 },
  (t) =>
    withMesh(3, ['--placement', 'single-primary'], async (mesh) => {
      const standby = await mesh.add()
      await mesh.formed(4)
      const client = new Redis(standby.port, standby.host)
      t.after(() => client.disconnect())
      const primary = async (): Promise<MeshMember> => {
        const ranges = await client.cluster('SLOTS')
        assert.deepEqual(
          ranges.map((range) => [range[0], range[1], range.length - 2]),
          [[0, 16383, 3]],
        )
        const port = ranges[0]![2]![1]
        assert.deepEqual(await client.call('SENTINEL', 'get-master-addr-by-name', 'any'), [
          standby.host,
          `${port}`,
        ])
        return mesh.members.find((member) => member.port === port)!
      }
      const first = await primary()
      const killed = await transfersAround(standby, () => first.kill())
      // A transaction in flight to the primary has its connection closed. ioredis then aborts or resends it.
      assert.deepEqual(
        killed.errors.filter((error) => error !== 'Command aborted due to connection close'),
        [],
      )
      const returned = await transfersAround(standby, () =>
        mesh.restart(first).then(() => mesh.formed(4, 60_000)),
      )
      const second = await primary()
      assert.notEqual(second, first)
      const left = await transfersAround(standby, () =>
        second.server.stop().then(() => mesh.formed(3, 60_000)),
      )
      t.diagnostic(
        `longest waits in ms at kill, return, leave: ${[killed, returned, left].map(({ gapMs }) => Math.round(gapMs))}`,
      )
      assert.deepEqual([...returned.errors, ...left.errors], [])
      assert.equal(returned.reconnects + left.reconnects, 0)

      const cluster = new Cluster([{ host: standby.host, port: standby.port }])
      t.after(() => cluster.disconnect())
      const extra =
        Number(await cluster.get('transfers')) - killed.confirmed - returned.confirmed - left.confirmed
      assert.ok(extra >= 0 && extra <= killed.reconnects, `${extra} transfers more than were confirmed`)
      assert.equal(await cluster.msetnx('a', 1, 'b', 2), 1)
      assert.deepEqual([cluster.nodes('master').length, cluster.nodes('slave').length], [1, 2])
    }),
)
