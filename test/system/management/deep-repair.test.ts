/*
 * hypercache repair --deep against real meshes: what it prints, what it does, and its exit code.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { startMesh, startNode } from '../../../src/index.ts'
import { agreed, hypercache, NO_EVICTION, overviewWhen, send, settled } from './operator.ts'

test('repair --deep replaces outvoted copies, saves the value of a primary, and fails without a majority', async () => {
  await using mesh = await startMesh({ enableDebugCommand: 'local', scrubInterval: 0, ...NO_EVICTION })
  const { nodes } = await settled(mesh.nodes[0], 3)
  const primaryName = nodes.find(({ primarySlots }) => primarySlots > 0)!.name
  const primary = mesh.nodes.find(({ name }) => name === primaryName)!
  const [replica, other] = mesh.nodes.filter((node) => node !== primary)
  await send(primary, ['SET', 'a', '100'], ['SET', 'b', '100'], ['SET', 'c', '100'])
  await agreed(primary, 'c')

  await send(replica!, ['DEBUG', 'CORRUPT', 'a'])
  await send(primary, ['DEBUG', 'CORRUPT', 'b'])
  const { code, out } = await hypercache(replica, 'repair --deep')
  assert.match(out, new RegExp(`^key a: the copy at ${replica!.name} differed .* was replaced$`, 'm'))
  assert.match(out, /^Deep repair is complete: \d keys equal on all owners, 2 repaired\.$/m)
  assert.equal(code, 0)
  const savedAs = /^key b: the primary .* saved for 7 days as "(.*)"$/m.exec(out)![1]!
  const restore = `return redis.call('RESTORE', KEYS[2], 0, redis.call('GET', KEYS[1]))`
  await send(primary, ['EVAL', restore, '2', savedAs, 'former'])
  const values = await send(primary, ['GET', 'b'], ['GET', 'former'], ['TTL', savedAs])
  assert.deepEqual(values.slice(0, 2).map(String), ['100', '900'])
  assert.equal(Math.round(Number(values[2]) / 86_400), 7)
  assert.equal((await hypercache(replica, 'repair --deep --slot 1')).code, 0)

  await send(replica!, ['DEBUG', 'CORRUPT', 'c'])
  await other!.kill()
  await overviewWhen(primary, (overview) => overview.nodes.some(({ state }) => state === 'unreachable'))
  const failed = await hypercache(primary, 'repair --deep')
  assert.match(failed.out, /^key c: .* no value has a majority/m)
  assert.match(failed.out, /incomplete: .*\nThe copies of 1 key still differ\.\n4 keys could not be compared/)
  assert.equal(failed.code, 1)
  await overviewWhen(primary, ({ problems: faults }) =>
    faults.some(({ text }) => /copies of 1 key/.test(text)),
  )
  assert.match((await hypercache(primary, 'doctor')).out, /The copies of 1 key have different values/)
})

test('repair --deep fails on a single node, where it can compare nothing', async () => {
  await using node = await startNode()
  const { code, out } = await hypercache(node, 'repair --deep')
  assert.deepEqual([code, /only one copy/.test(out)], [1, true])
})
