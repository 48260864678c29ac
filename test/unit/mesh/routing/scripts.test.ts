/* Where scripts run in a mesh, and which keys their commands may use. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { shaOf } from '../../../../src/redis/scripting/script-cache.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B] = [keyOf(0, 'key'), keyOf(1, 'key')]
const B2 = keyOf(1, 'other')
/** The harness splits requests on spaces, so these scripts contain none. */
const CALL = 'return(redis.call(unpack(ARGV)))'
const TWO_KEYS = "redis.call('get',KEYS[1])return(redis.call('exists',ARGV[1]))"

test('a script runs at the primary, and only its effects reach the replicas', () => {
  const harness = new MeshHarness(3)
  assert.equal(harness.nodes[1]!.client().request(`EVAL ${CALL} 1 ${B} incr ${B}`), ':1\r\n')
  harness.settle()
  assert.deepEqual(
    harness.nodes.map(({ keyCount, node }) => [keyCount, node.state.scripting.cache.count]),
    [
      [1, 0],
      [1, 1],
      [1, 0],
    ],
  )
})

test('declared keys in two slots are refused, even when one node serves both', () => {
  const client = new MeshHarness(3).nodes[1]!.client()
  assert.match(client.request(`EVAL ${CALL} 2 ${B} ${B2} ping`), /^-CROSSSLOT .*key-groups/)
})

test('a script cannot use the keys of another node', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  for (const command of [`set ${A} v`, `mset ${B} v ${A} v`]) {
    assert.match(
      client.request(`EVAL ${CALL} 1 ${B} ${command}`),
      new RegExp(`^-ERR Script attempted .* the same slot \\('${A}' is not in the slot of the declared keys`),
    )
  }
  assert.match(client.request(`EVAL ${CALL} 1 ${B} sort ${B} by w*`), /do not hash to the same slot/)
  for (const rest of [`1 ${B} flushall`, `1 ${B} keys *`, '0 keys *'])
    assert.match(client.request(`EVAL ${CALL} ${rest}`), /keys of all nodes/)
  assert.match(client.request(`EVAL ${CALL} 1 ${B} swapdb 0 1`), /SWAPDB over the keys of all nodes/)
  assert.deepEqual(
    harness.nodes.map(({ keyCount }) => keyCount),
    [0, 0, 0],
  )
})

test('no flag lets a script use a second slot that its primary happens to serve', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  const run = (head: string): string => client.request(`EVAL ${head}${TWO_KEYS} 1 ${B} ${B2}`)
  for (const head of ['', '#!lua\tflags=allow-cross-slot-keys\n', '#!lua\n'])
    assert.match(run(head), /do not hash to the same slot/)
  assert.match(run('#!lua\tflags=no-cluster\n'), /'no-cluster' flag is set/)
})

test('a forwarded script cannot administer the primary', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  assert.match(client.request(`EVAL ${CALL} 1 ${B} slowlog reset`), /not allowed from script/)
})

test('the coordinator sends its own copy of a script that the primary lacks', () => {
  const client = new MeshHarness(3).nodes[0]!.client()
  assert.match(client.request(`EVALSHA ${shaOf(CALL)} 1 ${B} incr ${B}`), /^-NOSCRIPT /)
  client.request(`EVAL ${CALL} 0 ping`)
  assert.equal(client.request(`EVALSHA ${shaOf(CALL)} 1 ${B} incr ${B}`, 'PING'), ':1\r\n+PONG\r\n')
})

test('without its write quorum a script is refused before it starts, unless it cannot write', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  harness.kill(2)
  client.request('MESH CONSISTENCY WRITE ALL')
  assert.match(client.request(`EVAL ${CALL} 1 ${B} incr ${B}`), /^-NOREPLICAS /)
  assert.match(client.request('MULTI', `EVAL ${CALL} 1 ${B} incr ${B}`, 'EXEC'), /-EXECABORT .*NOREPLICAS /)
  assert.equal(client.request(`EVAL_RO ${CALL} 1 ${B} exists ${B}`), ':0\r\n')
  assert.equal(client.request(`EVAL #!lua\tflags=no-writes\n${CALL} 1 ${B} exists ${B}`), ':0\r\n')
})

test('the reply of a script that has written waits for the quorum', () => {
  const harness = new MeshHarness(3)
  for (const peer of ['node-0', 'node-2']) harness.nodes[1]!.dropsEntriesTo.add(peer)
  assert.match(harness.nodes[1]!.client().request(`EVAL ${CALL} 1 ${B} incr ${B}`), /^-TIMEOUT /)
})
