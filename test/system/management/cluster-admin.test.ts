/*
 * Tests `hypercache failover`, and CLUSTER RESET, MEET and FORGET over real sockets and disks.
 * test/system/simulation/configuration/cluster-admin.test.ts covers their timing and faults.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { type EmbeddedNode, startMesh } from '../../../src/index.ts'
import { show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { fill, hypercache, overviewWhen, send, settled, until } from './operator.ts'

test('hypercache failover moves the primary to the named node or to any replica', async () => {
  await using mesh = await startMesh()
  const [a] = mesh.nodes
  const { name } = (await settled(a, 3)).nodes.find(({ primarySlots }) => primarySlots === 0)!
  const named = await hypercache(a, `failover ${name}`)
  assert.deepEqual([named.code, named.out], [0, `The primary is now ${name}.\n`], named.err)
  await overviewWhen(a, ({ placement }) => placement.primary === name)
  const next = JSON.parse((await hypercache(a, 'failover --force --json')).out)
  assert.notEqual(next.name, name)
  await overviewWhen(a, ({ placement }) => placement.primary === next.name)
  const unknown = await hypercache(a, 'failover node-9')
  assert.equal(unknown.code, 1)
  assert.match(unknown.err, /no node has the name or id 'node-9'/)
})

test('a persistent node that was reset or forgotten serves no keys until CLUSTER MEET', async (t) => {
  const dir = mkdtempSync(join(tmpdir(), 'hypercache-reset-'))
  t.after(() => rmSync(dir, { recursive: true }))
  await using mesh = await startMesh({
    appendonly: true,
    dir,
    meshSecret: 'a secret for the test of CLUSTER RESET',
  })
  const [a, b] = mesh.nodes
  const keys = await fill(a, 100)
  const rejoin = async (from: EmbeddedNode, to: EmbeddedNode): Promise<void> => {
    const readiness = await fetch(`${a.httpUrl}/readyz`)
    assert.equal(readiness.status, 503)
    assert.match(await readiness.text(), /"not ready".*CLUSTER (RESET|FORGET)/)
    await settled(b, 2)
    const [host, busPort] = to.busAddress.split(':')
    assert.deepEqual(await send(from, ['CLUSTER', 'MEET', host!, String(to.port), busPort!]), ['OK'])
    await settled(b, 3)
    assert.deepEqual(await send(a, ['EXISTS', ...keys]), ['100'])
  }
  await settled(a, 3)
  const client = await RespSocket.connect(a.port)
  t.after(() => client.destroy())
  const read = async (): Promise<string> => show(await client.call('GET', keys[0]!), 200)
  const [id, reset] = await send(a, ['CLUSTER', 'MYID'], ['CLUSTER', 'RESET'])
  assert.equal(reset, 'OK')
  assert.match(await read(), /^-CLUSTERDOWN .*CLUSTER RESET/)
  await rejoin(a, b)

  assert.deepEqual(await send(b, ['CLUSTER', 'FORGET', id]), ['OK'])
  await until(read, (reply) => /^-CLUSTERDOWN .*CLUSTER FORGET/.test(reply))
  await rejoin(b, a)
})
