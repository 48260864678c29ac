/*
 * Tests read-only invocations of commands that can write. They never end with an unknown outcome.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const LIST = keyOf(1, 'list')
const TEXT = keyOf(1, 'text')
const OTHER = `{${LIST}}other`
const DEAF_MS = 5000

/** The primary of the keys does not reply at first. */
function requestWithUnresponsivePrimary(...requests: string[]): string {
  const harness = new MeshHarness(3)
  const node = harness.nodes[0]!
  const client = node.client()
  client.request(`RPUSH ${LIST} 2 1`, `SET ${TEXT} a`)
  node.dropsFramesTo.add('node-1')
  harness.after(DEAF_MS, () => node.dropsFramesTo.clear())
  return client.request(...requests)
}

for (const [request, reply] of [
  [`SORT ${LIST}`, '*2\r\n$1\r\n1\r\n$1\r\n2\r\n'],
  [`SORT ${LIST} LIMIT 0 1 GET #`, '*1\r\n$1\r\n1\r\n'],
  [`GETEX ${TEXT}`, '$1\r\na\r\n'],
  [`BITFIELD ${TEXT} GET u8 0 GET u4 0`, '*2\r\n:97\r\n:6\r\n'],
] as const) {
  test(`read-only ${request.split(' ')[0]} is retried if no reply arrives: ${request}`, () => {
    assert.equal(requestWithUnresponsivePrimary(request), reply)
    assert.match(
      requestWithUnresponsivePrimary('MULTI', request, 'EXEC'),
      new RegExp(`QUEUED\r\n\\*1\r\n${reply.replaceAll(/[$*]/g, '\\$&')}$`),
    )
  })
}

test('the same commands are not retried if they write', () => {
  for (const request of [
    `SORT ${LIST} STORE ${OTHER}`,
    `GETEX ${TEXT} PERSIST`,
    `BITFIELD ${TEXT} GET u8 0 OVERFLOW SAT INCRBY u8 0 1`,
  ]) {
    assert.match(
      requestWithUnresponsivePrimary(request),
      /^-TIMEOUT .* the write may or may not have been run\r\n$/,
      request,
    )
    assert.match(requestWithUnresponsivePrimary('MULTI', request, 'EXEC'), /-TIMEOUT [^\r]*\r\n$/, request)
  }
})
