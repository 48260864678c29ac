/* `hypercache export --stale` after a quorum loss, as docs/troubleshooting/quorum-loss.md describes it. */
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import test, { after } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { BROKER_FLAGS, MeshProcesses } from '../../support/mesh-processes.ts'
import { startOurNode } from '../../support/our-node.ts'
import { Launched } from '../process/launched.ts'
import { assertNoFile } from './exported-bank.ts'
import { addMixedKeys, clientOf, DEADLINE_MS, launch, outputOf, scratchFile, textOf } from './servers.ts'

const STALE = /is the copy of one node, and is possibly stale/

const disks = [0, 1, 2].map(() => ['--appendonly', 'yes', '--dir', dirname(scratchFile({ after }))])

test('the survivor of a quorum loss is exported on request, and check and import say that it may be stale', async (t) => {
  const mesh = await MeshProcesses.start(4, ['--appendfsync', 'always'], [...disks, BROKER_FLAGS])
  t.after(() => mesh.kill())
  const [primary, survivor, other] = await mesh.primaryAndReplicas()
  await addMixedKeys(await clientOf(t, primary), 1000)
  const client = await clientOf(t, survivor)
  await eventually('the survivor has all keys', async () =>
    /keys=1000/.test(await textOf(client, 'INFO keyspace')),
  )
  await Promise.all([primary.kill(), other.kill()])

  const file = scratchFile(t)
  const refusal = await outputOf(launch('export', mesh.at(3), '--stale', file), 1)
  assert.match(refusal, /^hypercache: .*this node has no complete copy/)
  assertNoFile(file)

  assert.match(await outputOf(launch('export', survivor, '--stale', file)), STALE)
  assert.match(await outputOf(new Launched(['check', file])), STALE)
  const target = await startOurNode()
  t.after(() => target.kill())
  assert.match(await outputOf(launch('import', target, file)), STALE)
  assert.equal(await (await clientOf(t, target)).call('DBSIZE'), 1000)

  // A survivor that has restarted refuses all data commands with -LOADING, but has its copy.
  await survivor.kill()
  await survivor.start([primary.bus, survivor.bus, other.bus])
  const restarted = await clientOf(t, survivor)
  const isWaiting = async (): Promise<boolean> =>
    /LOADING the mesh is waiting/.test(String(await restarted.pipeline([['GET', 'key:1']])))
  await eventually('the survivor waits for the others', isWaiting, DEADLINE_MS)
  const output = await outputOf(launch('export', survivor, '--stale', '--valkey', file))
  assert.match(output, /Verified 1000 keys/)
  assert.match(await outputOf(new Launched(['check', file])), STALE)
})
