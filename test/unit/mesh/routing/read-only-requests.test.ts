/*
 * Tests read-only invocations of commands that can write. They are simply sent again if their reply is lost.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const LIST = keyOf(1, 'list')
const TEXT = keyOf(1, 'text')
const OTHER = `{${LIST}}other`
const DEAF_MS = 5000

/** The primary of the keys does not reply at first. */
function requestWithUnresponsivePrimary(...requests: string[]): { reply: string; resolvedCount: number } {
  const harness = new MeshHarness(3)
  const node = harness.nodes[0]!
  const client = node.client()
  client.request(`RPUSH ${LIST} 2 1`, `SET ${TEXT} a`)
  node.dropsFramesTo.add('node-1')
  harness.after(DEAF_MS, () => node.dropsFramesTo.clear())
  const reply = client.request(...requests)
  return { reply, resolvedCount: node.routing.forwardProtocol.resolver.counters.resent }
}

for (const [request, reply] of [
  [`SORT ${LIST}`, '*2\r\n$1\r\n1\r\n$1\r\n2\r\n'],
  [`SORT ${LIST} LIMIT 0 1 GET #`, '*1\r\n$1\r\n1\r\n'],
  [`GETEX ${TEXT}`, '$1\r\na\r\n'],
  [`BITFIELD ${TEXT} GET u8 0 GET u4 0`, '*2\r\n:97\r\n:6\r\n'],
] as const) {
  test(`read-only ${request.split(' ')[0]} is retried if no reply arrives: ${request}`, () => {
    assert.deepEqual(requestWithUnresponsivePrimary(request), { reply, resolvedCount: 0 })
    assert.deepEqual(requestWithUnresponsivePrimary('MULTI', request, 'EXEC'), {
      reply: `+OK\r\n+QUEUED\r\n*1\r\n${reply}`,
      resolvedCount: 0,
    })
  })
}

test('if the same commands write, they are retried only once the log has shown that they did not run', () => {
  for (const [request, reply] of [
    [`SORT ${LIST} STORE ${OTHER}`, ':2\r\n'],
    [`GETEX ${TEXT} PERSIST`, '$1\r\na\r\n'],
    [`BITFIELD ${TEXT} GET u8 0 OVERFLOW SAT INCRBY u8 0 1`, '*2\r\n:97\r\n:98\r\n'],
  ] as const) {
    assert.deepEqual(requestWithUnresponsivePrimary(request), { reply, resolvedCount: 1 })
    assert.deepEqual(requestWithUnresponsivePrimary('MULTI', request, 'EXEC'), {
      reply: `+OK\r\n+QUEUED\r\n*1\r\n${reply}`,
      resolvedCount: 1,
    })
  }
})
