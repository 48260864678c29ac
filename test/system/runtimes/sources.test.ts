/*
 * Runs the sources with plain `node`. The other tests load them through tsx or esbuild, which accept more than Node.js does.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { show } from '../../support/reply.ts'
import { Launched } from '../process/launched.ts'

const START_DEADLINE_MS = 120_000
/** Every process strips the types of all sources, which on busy cores takes long enough for this notice. */
const SLOW_START_NOTICE = 'hypercache: the nodes have not found each other yet: still trying\n'

test('a mesh that `node src/main.ts` starts serves a write, and a script in the script thread', {
  timeout: 240_000,
}, async (t) => {
  const port = await freePorts(3)
  const mesh = new Launched(['mesh', '--port', `${port}`], {}, [process.execPath, ...nodeCommand(false)])
  t.after(() => mesh.kill())
  await eventually(
    () => `the mesh is ready:\n${mesh.stdout}${mesh.stderr}`,
    () => mesh.stdout.includes('the mesh is ready'),
    START_DEADLINE_MS,
  )
  const [writer, reader] = [await mesh.connect(port), await mesh.connect(port + 1)]
  assert.equal(show(await writer.call('SET', 'key', 'value')), '+OK')
  assert.equal(show(await reader.call('GET', 'key')), '"value"')

  // A node can read SCRIPT KILL only after the script has moved to the thread.
  assert.equal(show(await writer.call('CONFIG', 'SET', 'busy-reply-threshold', '10')), '+OK')
  const killer = await mesh.connect(port)
  const endless = writer.call('EVAL', 'while true do end', '0')
  await eventually('the script is killed', async () => show(await killer.call('SCRIPT', 'KILL')) === '+OK')
  assert.match(show(await endless, 200), /Script killed by user/)
  assert.equal(mesh.stderr.replace(SLOW_START_NOTICE, ''), '')
})
