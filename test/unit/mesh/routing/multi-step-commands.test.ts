/*
 * Tests cross-node writes, which run in several steps and must never lose a value.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import type { HarnessClient } from './harness-client.ts'
import { keyOf, MeshHarness } from './mesh-harness.ts'

const [A, B, C] = [0, 1, 2].map((number) => keyOf(number, 'key')) as [string, string, string]
const A2 = keyOf(0, 'other')

/** Stops deliveries just before a node runs a request with this name. */
function beforeRequest(harness: MeshHarness, number: number, name: string, run: () => void): void {
  const { dispatch } = harness.nodes[number]!.node
  const onRequest = dispatch.onRequest.bind(dispatch)
  let isDone = false
  dispatch.onRequest = (session, args) => {
    if (!isDone && args.is(0, name) && session.isProxied) {
      isDone = true
      run()
    }
    onRequest(session, args)
  }
}

/** Runs another client's request immediately, directly on the node. */
function runConcurrently(harness: MeshHarness, number: number, ...words: string[]): void {
  const node = harness.nodes[number]!
  node.node.dispatch.onRequest(node.client().session, Args.from(...words))
}

function onEveryNode(harness: MeshHarness, client: HarnessClient, key: string, reply: string): void {
  assert.equal(client.request(`EXISTS ${key}`), reply)
  const bytes = Buffer.from(key)
  for (const { node } of harness.nodes) {
    const ref = node.space.peek(0, bytes, 0, bytes.length)
    assert.equal(ref === 0 ? ':0\r\n' : ':1\r\n', reply, 'every owner knows')
  }
}

test('results over sets, sorted sets, strings and lists are stored at the primary of the destination', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SADD ${A} 1 2 3`, `SADD ${B} 2 3 4`)
  assert.equal(client.request(`SINTERSTORE ${C} ${A} ${B}`, `SCARD ${C}`), ':2\r\n:2\r\n')
  assert.equal(client.request(`SUNIONSTORE ${B} ${A} ${B}`, `SCARD ${B}`), ':4\r\n:4\r\n')
  assert.equal(client.request(`SDIFFSTORE ${A2} ${A} ${C} none`, `SMEMBERS ${A2}`), ':1\r\n*1\r\n$1\r\n1\r\n')
  assert.equal(
    client.request(`ZUNIONSTORE ${C} 2 ${A} ${B} WEIGHTS 1 2`, `ZSCORE ${C} 2`),
    ':4\r\n$1\r\n3\r\n',
  )
  assert.equal(client.request(`ZRANGESTORE ${B} ${C} 0 1`, `ZCARD ${B}`), ':2\r\n:2\r\n')
  client.request(`SET ${A} abc`, `SET ${B} abd`)
  assert.equal(client.request(`BITOP AND ${C} ${A} ${B}`, `GET ${C}`), ':3\r\n$3\r\nab`\r\n')
  client.request(`DEL ${A} ${B}`, `RPUSH ${A} 3 1 2`)
  assert.equal(client.request(`SORT ${A} STORE ${B}`, `LRANGE ${B} 0 0`), ':3\r\n*1\r\n$1\r\n1\r\n')
  onEveryNode(harness, client, B, ':1\r\n')
})

test('an empty result removes the destination, and an error leaves it unchanged', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[1]!.client()
  client.request(`SADD ${A} 1`, `SADD ${B} 2`, `SET ${C} text`)
  assert.match(client.request(`SUNIONSTORE ${A} ${B} ${C}`), /^-WRONGTYPE /)
  assert.match(client.request(`ZUNIONSTORE ${C} 2 ${A} ${B} WEIGHTS 1`), /^-ERR syntax/)
  assert.equal(client.request(`SMEMBERS ${A}`), '*1\r\n$1\r\n1\r\n')
  assert.equal(client.request(`SINTERSTORE ${C} ${A} ${B}`), ':0\r\n')
  onEveryNode(harness, client, C, ':0\r\n')
})

test('COPY keeps an existing destination without REPLACE, supports other databases and keeps the time to live', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[2]!.client()
  client.request(`SET ${A} one EX 100`, `SET ${B} two`)
  assert.equal(client.request(`COPY ${A} ${B}`, `GET ${B}`), ':0\r\n$3\r\ntwo\r\n')
  assert.equal(
    client.request(`COPY ${A} ${B} REPLACE`, `GET ${B}`, `TTL ${B}`),
    ':1\r\n$3\r\none\r\n:100\r\n',
  )
  assert.equal(client.request(`COPY none${A} ${C}`), ':0\r\n')
  assert.equal(
    client.request(`COPY ${A} ${C} DB 3`, `EXISTS ${C}`, 'SELECT 3', `GET ${C}`),
    ':1\r\n:0\r\n+OK\r\n$3\r\none\r\n',
  )
  assert.match(client.request(`COPY ${C} ${A} DB 99`), /^-ERR DB index/)
  assert.match(client.request(`COPY ${C} ${A} BOGUS`), /^-ERR syntax/)
})

test('RENAME moves a value with its time to live, and replaces the value of the new key', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`RPUSH ${B} a b`, `EXPIRE ${B} 50`, `SET ${C} old`)
  assert.equal(
    client.request(`RENAME ${B} ${C}`, `LRANGE ${C} 0 -1`, `TTL ${C}`),
    '+OK\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n:50\r\n',
  )
  onEveryNode(harness, client, B, ':0\r\n')
  assert.match(client.request(`RENAME ${B} ${C}`), /^-ERR no such key/)
  client.request(`SET ${A} x`)
  assert.equal(client.request(`RENAMENX ${A} ${C}`, `GET ${A}`), ':0\r\n$1\r\nx\r\n')
  assert.equal(client.request(`RENAMENX ${A} ${B}`, `GET ${B}`, `EXISTS ${A}`), ':1\r\n$1\r\nx\r\n:0\r\n')
})

test('RENAME moves the latest value if it changes meanwhile', () => {
  for (const name of ['RENAME', 'RENAMENX']) {
    const harness = new MeshHarness(3)
    const client = harness.nodes[0]!.client()
    client.request(`SET ${A} old`)
    const { host } = harness.nodes[1]!.routing.forwardProtocol
    const { onRequest } = host
    host.onRequest = (session, args) => {
      if (args.is(0, 'MESH-STORE') && args.is(3, '') === false) {
        host.onRequest = onRequest
        runConcurrently(harness, 0, 'SET', A, 'new')
      }
      onRequest(session, args)
    }
    assert.equal(client.request(`${name} ${A} ${B}`), name === 'RENAME' ? '+OK\r\n' : ':1\r\n')
    assert.equal(client.request(`GET ${B}`), '$3\r\nnew\r\n')
    onEveryNode(harness, client, A, ':0\r\n')
  }
})

const LONG = Array.from({ length: 600 }, (_, i) => `member-${i}-${'x'.repeat(90)}`)

/** Runs before each request with this name that a node receives. */
function onRequests(harness: MeshHarness, number: number, name: string, run: () => void): void {
  const { host } = harness.nodes[number]!.routing.forwardProtocol
  const { onRequest } = host
  host.onRequest = (session, args) => {
    if (args.is(0, name)) run()
    onRequest(session, args)
  }
}

test('RENAME has an unknown outcome if it has written the new key and its second attempt is refused', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${A} old`)
  const { host } = harness.nodes[1]!.routing.forwardProtocol
  const { onRequest } = host
  let stores = 0
  host.onRequest = (session, args) => {
    if (args.is(0, 'MESH-STORE')) {
      if (++stores > 1) return session.writer.error('OOM no room')
      runConcurrently(harness, 0, 'SET', A, 'new')
    }
    onRequest(session, args)
  }
  assert.match(client.request(`RENAME ${A} ${B}`), /^-TIMEOUT .* both may exist/)
  assert.equal(client.request(`GET ${B}`), '$3\r\nold\r\n')
})

test('RENAME moves a large value of any type, with its time to live', () => {
  for (const [command, count] of [
    ['SADD', 'SCARD'],
    ['ZADD', 'ZCARD'],
    ['RPUSH', 'LLEN'],
  ] as const) {
    const harness = new MeshHarness(3)
    const client = harness.nodes[0]!.client()
    const words = command === 'ZADD' ? LONG.map((member, i) => `${i} ${member}`) : LONG
    client.request(`${command} ${B} ${words.join(' ')}`, `EXPIRE ${B} 50`, `SET ${C} old`)
    assert.equal(
      client.request(`RENAME ${B} ${C}`, `${count} ${C}`, `TTL ${C}`),
      `+OK\r\n:${LONG.length}\r\n:50\r\n`,
    )
    onEveryNode(harness, client, C, ':1\r\n')
    onEveryNode(harness, client, B, ':0\r\n')
    assert.equal(client.request(`RENAMENX ${C} ${B}`, `${count} ${B}`), `:1\r\n:${LONG.length}\r\n`)
  }
})

test('RENAME of a large value moves the latest value if it changes meanwhile', () => {
  for (const name of ['RENAME', 'RENAMENX']) {
    const harness = new MeshHarness(3)
    const client = harness.nodes[2]!.client()
    client.request(`SADD ${A} ${LONG.join(' ')}`)
    let isDone = false
    onRequests(harness, 1, 'MESH-STORE', () => {
      if (!isDone) runConcurrently(harness, 0, 'SADD', A, 'new')
      isDone = true
    })
    assert.equal(client.request(`${name} ${A} ${B}`), name === 'RENAME' ? '+OK\r\n' : ':1\r\n')
    assert.equal(client.request(`SISMEMBER ${B} new`, `SCARD ${B}`), `:1\r\n:${LONG.length + 1}\r\n`)
    onEveryNode(harness, client, A, ':0\r\n')
  }
})

test('RENAMENX of a large value keeps an existing destination', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SADD ${A} ${LONG.join(' ')}`, `SET ${B} there`)
  assert.equal(
    client.request(`RENAMENX ${A} ${B}`, `GET ${B}`, `SCARD ${A}`),
    `:0\r\n$5\r\nthere\r\n:${LONG.length}\r\n`,
  )
})

test('if the old key cannot be removed, the value stays under both keys, and the client gets an error', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${B} x`)
  const { host } = harness.nodes[2]!.routing.forwardProtocol
  const { onRequest } = host
  host.onRequest = (session, args) => {
    if (args.is(0, 'MESH-STORE')) harness.nodes[0]!.dropsFramesTo.add('node-1')
    onRequest(session, args)
  }
  assert.match(client.request(`RENAME ${B} ${C}`), /^-TIMEOUT copied to the new key, but/)
  harness.nodes[0]!.dropsFramesTo.clear()
  assert.equal(client.request(`GET ${C}`, `GET ${B}`), '$1\r\nx\r\n$1\r\nx\r\n')
})

test('if the destination cannot be written, the source stays unchanged', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SET ${B} x`, `RPUSH ${A} 1`, `SADD ${A2} m`)
  client.session.writeLevel = 'all'
  harness.kill(2)
  for (const request of [`RENAME ${B} ${C}`, `LMOVE ${A} ${B}b LEFT LEFT`, `SMOVE ${A2} ${B}s m`]) {
    assert.match(client.request(request), /^-(NOREPLICAS|CLUSTERDOWN|CROSSSLOT|WRONGTYPE) /, request)
  }
  assert.equal(client.request(`GET ${B}`, `LLEN ${A}`, `SCARD ${A2}`), '$1\r\nx\r\n:1\r\n:1\r\n')
})

test('LMOVE and RPOPLPUSH move elements between nodes and return them', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[2]!.client()
  client.request(`RPUSH ${A} 1 2 3 4`)
  assert.equal(client.request(`LMOVE ${A} ${B} LEFT RIGHT`), '$1\r\n1\r\n')
  assert.equal(client.request(`LMOVE ${A} ${B} RIGHT RIGHT`), '$1\r\n4\r\n')
  assert.equal(client.request(`RPOPLPUSH ${A} ${B}`), '$1\r\n3\r\n')
  assert.equal(client.request(`LRANGE ${B} 0 -1`), '*3\r\n$1\r\n3\r\n$1\r\n1\r\n$1\r\n4\r\n')
  assert.equal(client.request(`LRANGE ${A} 0 -1`), '*1\r\n$1\r\n2\r\n')
  assert.equal(client.request(`LMOVE none ${B} LEFT LEFT`), '$-1\r\n')
  assert.equal(client.request('HELLO 3', `LMOVE none${A} ${B} LEFT LEFT`).slice(-3), '_\r\n')
  client.request(`SET ${C} text`)
  assert.match(client.request(`LMOVE ${A} ${C} LEFT LEFT`), /^-WRONGTYPE /)
  assert.match(client.request(`LMOVE ${C} ${A} LEFT LEFT`), /^-WRONGTYPE /)
  assert.match(client.request(`LMOVE ${A} ${B} LEFT MIDDLE`), /^-ERR syntax/)
  assert.equal(client.request(`LLEN ${A}`), ':1\r\n')
})

test('if another client takes the element first, LMOVE moves the next one', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[2]!.client()
  client.request(`RPUSH ${A} 1 2`)
  beforeRequest(harness, 1, 'RPUSH', () => runConcurrently(harness, 0, 'LPOP', A))
  assert.equal(client.request(`LMOVE ${A} ${B} LEFT RIGHT`), '$1\r\n2\r\n')
  assert.equal(client.request(`LRANGE ${B} 0 -1`, `EXISTS ${A}`), '*1\r\n$1\r\n2\r\n:0\r\n')
})

test('SMOVE moves a member between nodes, and returns 0 if there is none', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`SADD ${B} a b`, `SET ${A} text`)
  assert.equal(
    client.request(`SMOVE ${B} ${C} a`, `SMEMBERS ${C}`, `SMEMBERS ${B}`),
    ':1\r\n*1\r\n$1\r\na\r\n*1\r\n$1\r\nb\r\n',
  )
  assert.equal(
    client.request(`SMOVE ${B} ${C} none`, `SMOVE none ${C} a`, `SMOVE none ${A} a`),
    ':0\r\n:0\r\n:0\r\n',
  )
  assert.match(client.request(`SMOVE ${B} ${A} none`), /^-WRONGTYPE /)
  assert.match(client.request(`SMOVE ${A} ${B} x`), /^-WRONGTYPE /)
  beforeRequest(harness, 2, 'SADD', () => runConcurrently(harness, 1, 'SREM', B, 'b'))
  assert.equal(client.request(`SMOVE ${B} ${C} b`, `SISMEMBER ${C} b`), ':0\r\n:0\r\n')
})

test('LMPOP and ZMPOP pop from the first key with elements, over several nodes', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`RPUSH ${C} 1 2 3`, `ZADD ${B} 1 a 2 b`)
  assert.equal(
    client.request(`LMPOP 3 ${A} ${A2} ${C} RIGHT COUNT 2`),
    `*2\r\n$4\r\n${C}\r\n*2\r\n$1\r\n3\r\n$1\r\n2\r\n`,
  )
  assert.match(client.request(`ZMPOP 2 ${A} ${B} MAX`), /\$1\r\nb\r\n/)
  assert.equal(client.request(`LMPOP 2 ${A} ${A2}x LEFT`), '*-1\r\n')
  assert.match(client.request(`LMPOP 2 ${A} ${B} UP`), /^-ERR syntax/)
  assert.match(client.request(`LMPOP 2 ${A} ${B} LEFT`), /^-WRONGTYPE /)
})

test('a stored result wakes blocked clients, fails transactions that watch the key, and publishes keyspace events', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const waiting = harness.nodes[2]!.client()
  waiting.send(`BLPOP ${B} 0`)
  const watching = harness.nodes[1]!.client()
  watching.request(`WATCH ${B}`, 'MULTI')
  const { state } = harness.nodes[1]!.node
  const reported: string[] = []
  state.notifyFlags = -1
  state.notifyKeyspace = (_class, event, _database, key, start, end) => {
    reported.push(`${event} ${Buffer.from(key.subarray(start, end)).toString()}`)
  }
  client.request(`RPUSH ${A} x y`, `RENAME ${A} ${B}`)
  harness.settle(() => waiting.hasReply)
  assert.equal(waiting.read(), `*2\r\n$4\r\n${B}\r\n$1\r\nx\r\n`)
  assert.equal(watching.request('PING', 'EXEC'), '+QUEUED\r\n*-1\r\n')
  assert.deepEqual(
    reported.filter((event) => event.startsWith('rename')),
    [`rename_to ${B}`],
  )
})

test('no result is stored from an uncommitted source', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const primary = harness.nodes[1]!
  primary.dropsFramesTo.add('node-0')
  primary.dropsFramesTo.add('node-2')
  const writer = primary.client()
  writer.send(`SADD ${B} unconfirmed`)
  harness.settle(() => true)
  assert.match(client.request(`SUNIONSTORE ${C} ${A} ${B}`), /^-TRYAGAIN /)
  assert.equal(client.request(`EXISTS ${C}`), ':0\r\n')
})

test('each step sees the earlier requests of its client, and later requests wait for it', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  const replies = client.request(
    `SET ${A} 1`,
    `RENAME ${A} ${B}`,
    `GET ${B}`,
    `COPY ${B} ${C}`,
    `INCR ${C}`,
    `DEL ${A} ${B} ${C}`,
  )
  assert.equal(replies, '+OK\r\n+OK\r\n$1\r\n1\r\n:1\r\n:2\r\n:2\r\n')
})

test('commands that need atomic access to all their keys are refused', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request(`RPUSH ${A} 1`)
  for (const request of [`MSETNX ${A} 1 ${B} 2`, `BLMOVE ${A} ${B} LEFT LEFT 0`, `BLPOP ${A} ${B} 0`]) {
    assert.match(client.request(request), /^-CROSSSLOT /, request)
  }
})

/** Writes the SORT data for 1, 2 and 3, with weights and names on different nodes. */
function setSortWeights(client: { request(...requests: string[]): string }): void {
  client.request(`RPUSH ${A} 1 2 3`, 'MSET w:1 30 w:2 10 w:3 20', 'MSET n:1 one n:2 two n:3 three')
}

test('SORT reads the keys of its patterns from any node, and stores the result', () => {
  const harness = new MeshHarness(3)
  setSortWeights(harness.nodes[0]!.client())
  for (const node of harness.nodes) {
    const client = node.client()
    const ordered = '*3\r\n$3\r\ntwo\r\n$5\r\nthree\r\n$3\r\none\r\n'
    assert.equal(client.request(`SORT ${A} BY w:* GET n:*`), ordered)
    assert.equal(client.request(`SORT_RO ${A} BY w:* GET n:*`), ordered)
    assert.equal(
      client.request(`SORT ${A} BY w:* GET n:* STORE ${B}`, `LRANGE ${B} 0 -1`),
      `:3\r\n${ordered}`,
    )
    assert.match(client.request(`SORT ${A} BY n:*`), /^-ERR One or more scores/)
  }
})

test('SORT with patterns in the hash tag of its key runs at their primary, also in a transaction', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  client.request('RPUSH {t}l 1 2', 'MSET {t}w1 2 {t}w2 1')
  const splitCounts = harness.nodes.map(({ scatterGather }) => scatterGather.counters.bySlot)
  const sorted = '*2\r\n$1\r\n2\r\n$1\r\n1\r\n'
  assert.equal(client.request('SORT {t}l BY {t}w*'), sorted)
  assert.ok(client.request('MULTI', 'SORT {t}l BY {t}w*', 'EXEC').endsWith(`*1\r\n${sorted}`))
  assert.deepEqual(
    harness.nodes.map(({ scatterGather }) => scatterGather.counters.bySlot),
    splitCounts,
  )
})

test('in a transaction SORT cannot read keys of several nodes', () => {
  const harness = new MeshHarness(3)
  const client = harness.nodes[0]!.client()
  setSortWeights(client)
  assert.match(client.request('MULTI', `SORT ${A} BY w:*`, 'EXEC'), /^\+OK\r\n-CROSSSLOT .*\r\n-EXECABORT /s)
})
