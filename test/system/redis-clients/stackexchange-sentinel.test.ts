/*
 * StackExchange.Redis with `serviceName`, as stackexchange-model.ts replays it. The library itself is not run.
 */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { PLACEMENT_FLAGS, PLACEMENTS, withMesh } from '../../support/mesh-processes.ts'
import { type Options, SentinelManagedClient } from './stackexchange-model.ts'

async function connect(t: TestContext, ports: number[], options: Options): Promise<SentinelManagedClient> {
  const client = new SentinelManagedClient(options)
  t.after(() => client.close())
  await client.connect(ports)
  // For any other type, the library refuses databases other than 0.
  assert.equal(client.data.type, 'standalone')
  return client
}

async function assertServed(client: SentinelManagedClient, value: string): Promise<void> {
  await eventually('a write succeeds', async () => (await client.call(`SET k ${value}`)).value === 'OK')
  await eventually('a read returns it', async () => (await client.call('GET k')).value === value)
}

for (const placement of PLACEMENTS) {
  test(`the client uses one node at a time across a failure and a restart (${placement})`, (t) =>
    withMesh(3, PLACEMENT_FLAGS[placement], async (mesh) => {
      const ports = mesh.members.map(({ port }) => port)
      const clients = [await connect(t, ports, { protocol: 2 }), await connect(t, ports, { protocol: 3 })]
      const handleConnectionEvents = async (value: string): Promise<void> => {
        for (const client of clients) {
          await client.sentinel.reconfigure()
          await client.data.reconfigure()
          await eventually('a sentinel names a master', () => client.trySwitchPrimary())
          await assertServed(client, value)
        }
      }
      const used = mesh.members.find(({ port }) => port === clients[0]!.data.selectable[0]!.port)!
      await assertServed(clients[0]!, 'before')
      await used.kill()
      await handleConnectionEvents('after-the-failure')
      await mesh.restart(used)
      await mesh.formed(3)
      await handleConnectionEvents('after-the-restart')
    }))
}

test('the client connects to a paused node, and to one that needs a password', (t) =>
  withMesh(1, [], async (mesh) => {
    const ports = [mesh.at(0).port]
    const admin = await mesh.at(0).connect()
    t.after(() => admin.destroy())
    assert.equal((await admin.call('CLIENT', 'PAUSE', '300', 'ALL')).value, 'OK')
    await assertServed(await connect(t, ports, { protocol: 2 }), 'paused')
    assert.equal((await admin.call('CONFIG', 'SET', 'requirepass', 'secret')).value, 'OK')
    for (const protocol of [2, 3] as const)
      await assertServed(await connect(t, ports, { protocol, password: 'secret' }), `resp${protocol}`)
  }))
