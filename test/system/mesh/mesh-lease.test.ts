/*
 * Configured timeouts and the strategy lease-majority with real processes: a killed node is removed soon, and only
 * after the lease was granted. A small server replaces etcd and grants the lease to the first node that asks.
 */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { parseStats, withMesh } from '../../support/mesh-processes.ts'

const REMOVED_MS_MAX = 60_000
const LEASE = '7'
const EPOCH = '5'
const TIMES = ['--heartbeat-interval', '500', '--suspect-timeout', '500', '--dead-timeout', '1500']

/** The reply of etcd to a request for a free lease. */
const ANSWERS: Readonly<Record<string, object>> = {
  '/v3/lease/grant': { ID: LEASE, TTL: '120' },
  '/v3/kv/txn': { succeeded: true, header: { revision: EPOCH } },
  '/v3/lease/keepalive': { result: { ID: LEASE, TTL: '120' } },
  '/v3/kv/range': { kvs: [{ create_revision: EPOCH, lease: LEASE, value: '' }] },
  '/v3/lease/revoke': {},
}

test('with lease-majority a killed node is removed as soon as the lease is held, at the configured times', async () => {
  const requests: string[] = []
  const etcd = createServer((request, response) => {
    requests.push(request.url!)
    request.resume()
    response.end(JSON.stringify(ANSWERS[request.url!]))
  })
  await new Promise<void>((resolve) => etcd.listen(0, '127.0.0.1', resolve))
  const address = `http://127.0.0.1:${(etcd.address() as AddressInfo).port}`
  const strategy = ['--split-brain-strategy', 'lease-majority', '--split-brain-lease', address]
  try {
    await withMesh(3, [...TIMES, '--evict-timeout', '4000', ...strategy], async (mesh) => {
      assert.deepEqual(requests, [], 'nobody asks while all are there')
      const client = await mesh.at(0).connect()
      await mesh.at(2).kill()
      await eventually(
        'the killed node is removed',
        async () => parseStats(await client.call('MESH', 'INFO')).get('mesh_nodes') === '2',
        REMOVED_MS_MAX,
      )
      assert.deepEqual(requests.slice(0, 2), ['/v3/lease/grant', '/v3/kv/txn'])
      client.destroy()
    })
  } finally {
    etcd.close()
  }
})
