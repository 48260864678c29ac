/*
 * A new node gets the address of a dead node of another mesh with the same secret and name, as a pod may.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { until, withMesh } from '../../support/mesh-processes.ts'

const FLAGS = ['--mesh-secret', 'one secret for both of the meshes', '--loglevel', 'verbose']

test('a node at the former address of a member of another mesh joins the mesh of its seeds', () =>
  withMesh(3, FLAGS, (other) =>
    withMesh(1, FLAGS, async (own) => {
      const seed = own.at(0)
      await until(other.at(0), ['SET', 'mesh', 'other'], ({ value }) => value === 'OK')
      await until(seed, ['SET', 'mesh', 'own'], ({ value }) => value === 'OK')
      const node = other.at(2)
      await node.kill()

      // The other mesh must reach the node before its seed does.
      seed.freeze()
      await node.start([seed.bus])
      await eventually(
        'the node has joined or refused the other mesh',
        () => /joined|unrelated seeds/.test(node.server.output),
        60_000,
      )
      seed.thaw()

      await until(node, ['GET', 'mesh'], ({ type }) => type !== 'error')
      const client = await node.connect()
      const { value } = await client.call('GET', 'mesh')
      client.destroy()
      assert.equal(value, 'own')
      await eventually(
        'the node reports the other mesh',
        () => /a mesh with different seeds/.test(node.server.output),
        60_000,
      )
      for (const { server } of [seed, ...other.members]) assert.doesNotMatch(server.output, /dissolve/)
    }),
  ))
