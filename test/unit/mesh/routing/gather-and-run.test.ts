/*
 * Tests reads that combine values from several nodes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key'))

test('set commands work across nodes', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SADD ${A} 1 2 3`, `SADD ${B} 2 3 4`, `SADD ${C} 3 4 5`)
  assert.equal(client.request(`SINTER ${A} ${B} ${C}`), '*1\r\n$1\r\n3\r\n')
  assert.equal(client.request(`SINTERCARD 2 ${A} ${B}`), ':2\r\n')
  assert.equal(client.request(`SDIFF ${A} ${B}`), '*1\r\n$1\r\n1\r\n')
  assert.match(client.request(`SUNION ${A} ${B} ${C} none`), /^\*5\r\n/)
  assert.equal(client.request(`SUNION ${A} ${A} ${A}`).slice(0, 2), '*3')
})

test("sorted set and string commands work across nodes, in the client's protocol", () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[1]!.client()
  client.request('HELLO 3', `ZADD ${A} 1 x 2 y`, `ZADD ${B} 10 y`, `SET ${C} ohmytext`)
  assert.equal(
    client.request(`ZUNION 2 ${A} ${B} WITHSCORES`),
    '*2\r\n*2\r\n$1\r\nx\r\n,1\r\n*2\r\n$1\r\ny\r\n,12\r\n',
  )
  client.request(`SET ${A} mynewtext`)
  assert.equal(client.request(`LCS ${A} ${C}`), '$6\r\nmytext\r\n')
})

test('a value of the wrong type is refused, and the scratch store is empty afterwards', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SADD ${A} 1`, `SET ${B} text`)
  assert.match(client.request(`SINTER ${A} ${B}`), /^-WRONGTYPE /)
  assert.equal(client.request(`SUNION ${A} ${C}`), '*1\r\n$1\r\n1\r\n')
})

test('each request sees the earlier writes of its client, and not the later ones', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[2]!.client()
  const replies = client.request(
    `SADD ${A} 1`,
    `SADD ${B} 1`,
    `SINTER ${A} ${B}`,
    `DEL ${A}`,
    `SINTER ${A} ${B}`,
  )
  assert.equal(replies, ':1\r\n:1\r\n*1\r\n$1\r\n1\r\n:1\r\n*0\r\n')
})

test('large collections and other databases work as well', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const members = Array.from({ length: 2000 }, (_, i) => `member:${i}`).join(' ')
  client.request('SELECT 4', `SADD ${B} ${members}`, `SADD ${C} member:7 other`)
  assert.equal(client.request(`SINTER ${B} ${C}`), '*1\r\n$8\r\nmember:7\r\n')
  assert.equal(client.request('SELECT 0', `SINTER ${B} ${C}`), '+OK\r\n*0\r\n')
})
