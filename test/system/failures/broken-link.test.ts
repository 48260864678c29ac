/*
 * One broken link between the primary and a replica, with real processes and encrypted links.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { until, withMesh } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import { hypercache, send, TIMEOUT_MS } from '../management/operator.ts'
import { preferCurrentBuild } from '../process/current-build.ts'

preferCurrentBuild()

const FLAGS = ['--enable-debug-command', 'local', '--mesh-secret', 'the-secret-of-this-mesh']

test(
  'a replica that is cut off from the primary keeps serving, and operators see the detour',
  { timeout: 180_000 },
  () =>
    withMesh(3, FLAGS, async (mesh) => {
      const [primary, replica, relay] = await mesh.primaryAndReplicas()
      await send(replica, ['MESH', 'CHAOS', 'PARTITION', primary.name])
      await until(replica, ['SET', 'k', 'v'], ({ value }) => value === 'OK')

      const logged = (line: string) =>
        eventually(line, () => replica.server.output.includes(line), TIMEOUT_MS)
      await logged(`the direct link to ${primary.name} is broken, so traffic goes through ${relay.name}`)
      const large = 'x'.repeat(5_000_000)
      await send(replica, ['SET', 'large', large])
      assert.ok((await send(replica, ['GET', 'large']))[0] === large)

      const [relayId] = await send(relay, ['CLUSTER', 'MYID'])
      await until(replica, ['CLUSTER', 'LINKS'], (reply) =>
        show(reply, 2000).includes(`"via", ["${relayId}"]`),
      )
      const httpUrl = `http://127.0.0.1:${replica.port + 2000}`
      await eventually('the replica is ready', async () => (await fetch(`${httpUrl}/readyz`)).ok)
      assert.match(await (await fetch(`${httpUrl}/metrics`)).text(), /^hypercache_dist_links_relayed\S* 1$/m)
      const detour = new RegExp(
        `is degraded.*The link between .* is broken, and is relayed through ${relay.name}`,
      )
      await eventually('status names the link', async () =>
        detour.test((await hypercache({ httpUrl }, 'status')).out),
      )

      await send(replica, ['MESH', 'CHAOS', 'CLEAR'])
      const client = await replica.connect()
      for (let count = 1; !replica.server.output.includes('works again'); count++)
        assert.equal(show(await client.call('INCR', 'n')), `:${count}`)
      assert.doesNotMatch(show(await client.call('CLUSTER', 'LINKS'), 2000), /"via"/)
      client.destroy()
    }),
)
