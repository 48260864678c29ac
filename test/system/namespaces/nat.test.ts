/*
 * Nodes in containers whose ports are mapped to ports of their host: external clients reach them only at the host. A
 * namespace acts as the host, and the test reaches the nodes only through it.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Cluster, Redis } from 'ioredis'
import { createCluster } from 'redis'
import { MeshProcesses, SHARDED_FLAGS } from '../../support/mesh-processes.ts'
import { namespacesFor } from './namespaces.ts'

const NODES = 3
const HOST = NODES
const FIRST_PORT = 7001
const KEYS = 100
const PASSWORD = 'of the test behind NAT'

test('cluster clients and handed-off clients find nodes behind mapped ports', {
  timeout: 120_000,
}, async (context) => {
  const namespaces = namespacesFor(context, NODES + 1)
  if (namespaces === undefined) return
  const { host } = namespaces.place(HOST)
  const ownFlags = Array.from({ length: NODES }, (_, i) => {
    const announced = ['--cluster-announce-ip', host, '--cluster-announce-port', String(FIRST_PORT + i)]
    return [...announced, '--advertise', namespaces.place(i).host]
  })
  const flags = ['--mesh-secret', PASSWORD, '--protected-mode', 'no', '--client-handoff', 'yes']
  try {
    const mesh = await MeshProcesses.start(NODES, [...SHARDED_FLAGS, ...flags], ownFlags, {}, (index) =>
      namespaces.place(index),
    )
    try {
      namespaces.mapPorts(
        HOST,
        mesh.members.map(({ port }, i) => [FIRST_PORT + i, i, port]),
      )
      for (let i = 0; i < NODES; i++) namespaces.hideFromTest(i)
      await clusterClients(host)
      await movingClient(mesh, host)
    } finally {
      await mesh.kill()
    }
  } finally {
    namespaces.remove()
  }
})

async function clusterClients(host: string): Promise<void> {
  const writer = new Cluster([{ host, port: FIRST_PORT }])
  const reader = createCluster({ rootNodes: [{ url: `redis://${host}:${FIRST_PORT + 1}` }] })
  try {
    await reader.connect()
    const keys = Array.from({ length: KEYS }, (_, i) => `key:${i}`)
    await Promise.all(keys.map((key) => writer.set(key, key)))
    assert.deepEqual(await Promise.all(keys.map((key) => reader.get(key))), keys)
    assert.equal(writer.nodes('master').length, NODES)
  } finally {
    writer.disconnect()
    reader.destroy()
  }
}

async function movingClient(mesh: MeshProcesses, host: string): Promise<void> {
  const client = new Redis(FIRST_PORT, host)
  const errors: unknown[] = []
  client.on('error', (error) => errors.push(error))
  await client.ping()
  try {
    const { server } = mesh.at(0)
    const exit = server.stop()
    let count = 0
    for (; !server.hasExited; count++) await client.incr('counter')
    assert.equal(await exit, 0)
    assert.equal(await client.get('counter'), String(count))
    assert.deepEqual(errors, [])
  } finally {
    client.disconnect()
  }
}
