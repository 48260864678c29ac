/*
 * A node that MESH CHAOS cuts off from its mesh: it refuses requests for which it has no quorum, the other nodes
 * continue, and after CLEAR all nodes are one mesh again with all writes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { type MeshMember, until, withMesh } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'

const KEYS = Array.from({ length: 60 }, (_, i) => `chaos:${i}`)

async function order(member: MeshMember, ...args: string[]): Promise<void> {
  const client = await member.connect()
  assert.equal(show(await client.call('MESH', 'CHAOS', ...args)), '+OK')
  client.destroy()
}

/** Clients of one node, each with its own connection and its own request. */
const LANES = [0, 1, 2, 3, 4, 5]
const ROUNDS = 100

/** Increments a counter repeatedly. Returns how many increments were acknowledged and how many had an unknown outcome. */
async function count(member: MeshMember, key: string): Promise<{ done: number; open: number }> {
  let client = await member.connect()
  const outcome = { done: 0, open: 0 }
  for (let round = 0; round < ROUNDS; round++) {
    if (client.isClosed) client = await member.connect()
    const { type } = await client.call('INCR', key)
    if (type === 'integer') outcome.done++
    else outcome.open++
  }
  client.destroy()
  return outcome
}

/** Waits until each of the keys can be set to this value through this node. */
async function setsAll(member: MeshMember, value: string): Promise<void> {
  for (const key of KEYS) await until(member, ['SET', key, value], ({ type }) => type !== 'error')
}

test(
  'a primary cut off by MESH CHAOS refuses requests, the others serve, and CLEAR reunites them',
  {
    timeout: 180_000,
  },
  () =>
    withMesh(3, ['--enable-debug-command', 'local'], async (mesh) => {
      const [far, near, third] = await mesh.primaryAndReplicas()
      await setsAll(near, 'before')
      await order(far, 'PARTITION', near.name, third.name)
      await until(far, ['SET', KEYS[0]!, 'lost'], ({ type, value }) => {
        return type === 'error' && /^(?:CLUSTERDOWN|NOREPLICAS)/.test(String(value))
      })
      await setsAll(near, 'meanwhile')
      await order(far, 'CLEAR')
      await mesh.formed(3)
      for (const key of KEYS) await until(far, ['GET', key], ({ value }) => value === 'meanwhile')
      await setsAll(far, 'after')
    }),
)

test(
  'with every tenth packet lost on all links few writes fail, and none runs twice',
  { timeout: 180_000 },
  () =>
    withMesh(3, ['--enable-debug-command', 'local'], async (mesh) => {
      for (const member of mesh.members) await order(member, 'DROP', '10')
      const counters = await Promise.all(
        mesh.members.flatMap((member) => LANES.map((lane) => count(member, `sum:${lane % 2}`))),
      )
      for (const member of mesh.members) await order(member, 'CLEAR')
      const done = counters.reduce((sum, one) => sum + one.done, 0)
      const open = counters.reduce((sum, one) => sum + one.open, 0)
      assert.ok(open <= ROUNDS * counters.length * 0.01, `${open} in doubt, ${done} done`)
      const client = await mesh.at(0).connect()
      const sums = [await client.call('GET', 'sum:0'), await client.call('GET', 'sum:1')]
      const sum = sums.reduce((total, { value }) => total + Number(value), 0)
      assert.ok(sum >= done && sum <= done + open, `${sum}, ${done} done, ${open} in doubt`)
      client.destroy()
    }),
)

test('writes succeed in a mesh with delayed links', { timeout: 180_000 }, () =>
  withMesh(3, ['--enable-debug-command', 'yes'], async (mesh) => {
    for (const member of mesh.members) await order(member, 'DELAY', '5', '30')
    await setsAll(mesh.at(0), 'late')
    for (const key of KEYS) await until(mesh.at(1), ['GET', key], ({ value }) => value === 'late')
    const client = await mesh.at(0).connect()
    const status = show(await client.call('MESH', 'CHAOS', 'STATUS'))
    assert.match(status, /"writes-held", :[1-9]/)
    client.destroy()
  }),
)
