// Tests that the replies to forwarded blocking requests are built no faster than they are delivered.

import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import type { Pool } from '../../../../src/transport/pool.ts'
import { verbs } from '../../../../src/transport/verbs.ts'
import type { HarnessClient } from './harness-client.ts'
import type { HarnessNode } from './harness-node.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

type Request = (...args: Parameters<Pool['request']>) => void

const KEY = keyOf(1, 'key', 2)
const VALUE = 'x'.repeat(1000)

/** Clients of `near` block on a key of `far`, which has memory for about three replies. */
function setup(): { mesh: MeshHarness; near: HarnessNode; far: HarnessNode } {
  const mesh = new MeshHarness(2)
  const [near, far] = mesh.nodes as [HarnessNode, HarnessNode]
  far.blockingRequests.served.replies.limits.bytesMax = 3000
  return { mesh, near, far }
}

function sendFromMany(node: HarnessNode, line: string): HarnessClient[] {
  const clients = Array.from({ length: 30 }, () => node.client())
  for (const client of clients) client.send(line)
  return clients
}

/** Records the largest number of final replies that were unacknowledged at the same time. */
function watchReplies(t: TestContext, { pool }: HarnessNode): { countMax: number } {
  const seen = { count: 0, countMax: 0 }
  const send: Request = pool.request.bind(pool)
  const request: Request = (id, verb, fields, body, deadlineMs, callback, ...range) => {
    const isFinal = verb === verbs.waitResult && fields[1] === true && fields[2] === 0
    if (isFinal) seen.countMax = Math.max(seen.countMax, ++seen.count)
    const done: typeof callback = (outcome) => {
      if (isFinal) seen.count--
      callback(outcome)
    }
    send(id, verb, fields, body, deadlineMs, done, ...range)
  }
  t.mock.method(pool, 'request', request)
  return seen
}

for (const [name, blocking, write] of [
  ['readers of a stream', `XREAD BLOCK 0 STREAMS ${KEY} 0`, `XADD ${KEY} * f ${VALUE}`],
  ['clients that rotate a list', `BLMOVE ${KEY} ${KEY} LEFT RIGHT 0`, `RPUSH ${KEY} ${VALUE}`],
] as const) {
  for (const isWoken of [true, false]) {
    test(`${name} that ${isWoken ? 'are woken' : 'arrive'} together are served a few at a time`, (t) => {
      const { far, mesh, near } = setup()
      const seen = watchReplies(t, far)
      if (!isWoken) far.client().request(write)
      const clients = sendFromMany(near, blocking)
      mesh.settle(() => true)
      if (isWoken) far.client().request(write)
      mesh.settle(() => clients.every((client) => client.hasReply))
      for (const client of clients) assert.ok(client.read().includes(VALUE))
      assert.ok(seen.countMax <= 6, `${seen.countMax} replies at a time`)
      assert.deepEqual([far.blockingRequests.served.replies.bytes, far.blockingRequests.served.count], [0, 0])
    })
  }
}

test('postponed pops keep their order, and those of disconnected clients pop nothing', () => {
  const { far, mesh, near } = setup()
  const clients = sendFromMany(near, `BLPOP ${KEY} 0`)
  mesh.settle(() => true)
  far.client().send(`RPUSH ${KEY} ${clients.map((_, i) => `${VALUE}${i}`).join(' ')}`)
  for (const client of clients.splice(20)) client.disconnect()
  mesh.settle(() => clients.every((client) => client.hasReply))
  for (const [i, client] of clients.entries()) assert.ok(client.read().endsWith(`x${i}\r\n`))
  assert.equal(far.client().request(`LLEN ${KEY}`), ':10\r\n')
})

test('a request that is postponed before its first run still times out', () => {
  const { far, near } = setup()
  far.blockingRequests.served.replies.limits.bytesMax = 0
  assert.equal(near.client().request(`BLPOP ${KEY} 1`), '*-1\r\n')
  assert.equal(far.blockingRequests.served.count, 0)
})

test('a popped element is sent again if the link was overloaded', (t) => {
  const { far, mesh, near } = setup()
  const client = near.client()
  client.send(`BLPOP ${KEY} 0`)
  mesh.settle(() => true)
  const { pool } = far
  const send: Request = pool.request.bind(pool)
  const untilMs = mesh.nowMs + 500
  const request: Request = (id, verb, fields, body, deadlineMs, callback, ...range) => {
    if (verb === verbs.waitResult && mesh.nowMs < untilMs) pool.context.fail(callback, 'overload', '')
    else send(id, verb, fields, body, deadlineMs, callback, ...range)
  }
  t.mock.method(pool, 'request', request)
  far.client().request(`RPUSH ${KEY} job`)
  assert.match(client.request(), /\r\njob\r\n$/)
})
