/*
 * A command that blocks a node for seconds: the other nodes wait for it, as clients of Redis do, and no client gets
 * an error. A node that hangs for longer than busy-timeout is declared dead. DEBUG SLEEP stops only the event loop.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { withMesh } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

const ANSWER_MS = 60_000
const KEYS = 300

/** Writes and reads keys of all nodes, one request after the other; returns the errors. */
async function use(client: RespSocket, isOver: () => boolean): Promise<string[]> {
  const errors: string[] = []
  for (let i = 0; !isOver(); i++) {
    client.command(...(i % 2 === 0 ? ['INCR', `key:${i % KEYS}`] : ['GET', `key:${i % KEYS}`]))
    const reply = await client.next(ANSWER_MS)
    if (reply.type === 'error') errors.push(show(reply))
  }
  return errors
}

test('while commands block one or two nodes for seconds, clients of all nodes wait and get no error', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, ['--enable-debug-command', 'yes'], async (mesh) => {
    let isOver = false
    const clients = await Promise.all(mesh.members.map((member) => member.connect()))
    const uses = clients.map((client) => use(client, () => isOver))
    const [busy, other] = await Promise.all((await mesh.byRank()).map((member) => member.connect()))
    for (const seconds of ['4', '0.3', '2']) {
      busy!.command('DEBUG', 'SLEEP', seconds)
      assert.equal((await busy!.next(ANSWER_MS)).value, 'OK')
    }
    for (const both of [busy!, other!]) both.command('DEBUG', 'SLEEP', '3')
    for (const both of [busy!, other!]) assert.equal((await both.next(ANSWER_MS)).value, 'OK')
    isOver = true
    assert.deepEqual((await Promise.all(uses)).flat(), [])
  })
})

test('a node that hangs for longer than busy-timeout is declared dead, and others become primary of its slots', {
  timeout: 120_000,
}, async () => {
  await withMesh(3, ['--enable-debug-command', 'yes', '--busy-timeout', '2'], async (mesh) => {
    const [primary, replica] = await mesh.primaryAndReplicas()
    const hung = await primary.connect()
    hung.command('DEBUG', 'SLEEP', '15')
    await eventually('its slots are served by others', async () => {
      // A write whose outcome is unknown closes its connection.
      const first = await replica.connect()
      const replies = []
      for (let i = 0; i < KEYS; i++) {
        first.command('SET', `key:${i}`, 'v')
        replies.push(await first.next(ANSWER_MS))
      }
      first.destroy()
      return replies.every(({ value }) => value === 'OK')
    })
    assert.equal(hung.replies.length, 0, 'it still hangs')
  })
})
