/* Consistency levels by key pattern: for local and forwarded requests, over several nodes, and in a transaction. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B] = [0, 1].map((number) => keyOf(number, 'strict:')) as [string, string]
const [FREE, OTHER] = [0, 1].map((number) => keyOf(number, 'free:')) as [string, string]
const REFUSED = '-NOREPLICAS Not enough good replicas to write.\r\n'

/** One of three owners is dead, so writes at ALL are refused. */
function setup() {
  const harness = new MeshHarness(3)
  harness.nodes[0]!.configure('consistency-policy', 'strict:* WRITE all')
  harness.kill(2)
  return { harness, client: harness.nodes[0]!.client() }
}

test('a key uses the consistency level of its pattern, whichever node is its primary', () => {
  const { client } = setup()
  for (const key of [A, B]) assert.equal(client.request(`SET ${key} v`), REFUSED)
  for (const key of [FREE, OTHER]) assert.equal(client.request(`SET ${key} v`), '+OK\r\n')
  assert.equal(client.request(`SET ${A} v`, `SET ${FREE} v`, `SET ${A} v`), `${REFUSED}+OK\r\n${REFUSED}`)
})

test('a request with several keys uses the strictest of their levels', () => {
  const { client } = setup()
  assert.match(client.request(`DEL ${A} ${FREE}`), /^-NOREPLICAS/)
  assert.match(client.request(`MSET ${OTHER} v ${FREE} v`), /^\+OK/)
  assert.match(client.request(`MSET ${B} v ${FREE} v`), /NOREPLICAS/)
})

test('a transaction uses the strictest level of its commands', () => {
  const { client } = setup()
  const queued = '+OK\r\n+QUEUED\r\n'
  assert.equal(client.request('MULTI', `SET ${FREE} v`, 'EXEC'), `${queued}*1\r\n+OK\r\n`)
  assert.match(client.request('MULTI', `SET ${A} v`, 'EXEC'), /NOREPLICAS/)
  assert.equal(client.request('MULTI', `SET ${FREE} v`, 'EXEC'), `${queued}*1\r\n+OK\r\n`, 'and not longer')
})

test('a level set by the connection takes precedence until RESET', () => {
  const { client } = setup()
  client.request('MESH CONSISTENCY WRITE quorum')
  for (const key of [A, B]) assert.equal(client.request(`SET ${key} v`), '+OK\r\n')
  client.request('RESET')
  assert.equal(client.request(`SET ${A} v`), REFUSED)
})

test('MESH CONSISTENCY returns the levels of the connection, not those of its last key', () => {
  const { client } = setup()
  client.request(`SET ${A} v`)
  assert.match(client.request('MESH CONSISTENCY'), /write\r\n\$6\r\nquorum/)
})

test('a forwarded request uses the levels that the forwarding node has chosen', () => {
  const { harness } = setup()
  const elsewhere = harness.nodes[1]!.client()
  assert.equal(
    elsewhere.request(`SET ${A} v`),
    '+OK\r\n',
    'the policy of the entry node counts, which has none',
  )
})
