/*
 * Tests request spans and log lines of embedded nodes on real sockets, as received by the host application's tracer
 * provider.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import test, { after, type TestContext } from 'node:test'
import { SpanKind, SpanStatusCode, trace as traceApi } from '@opentelemetry/api'
import { startMesh, startNode } from '../../../src/index.ts'
import { eventually } from '../../support/eventually.ts'
import { parseStats } from '../../support/mesh-processes.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { recorded, Trace } from './recorded-spans.ts'

const lines: string[] = []
const options = {
  ...({ tracing: true, tracingSampleEvery: 0, loglevel: 'debug', logFormat: 'json' } as const),
  log: (line: string) => void lines.push(line),
}
const mesh = await startMesh({ ...options, nodes: 3, httpItems: true, placement: 'sharded' })
after(() => mesh.close())
const first = mesh.nodes[0]!
// A new mesh is served by its founder, which then splits its shard and hands over. A request would meanwhile be forwarded twice.
await eventually('all nodes agree that each of them is a primary', async () => {
  const views = await Promise.all(mesh.nodes.map(primariesSeenBy))
  return new Set(views.map(String)).size === 1 && new Set(views[0]).size === mesh.nodes.length
})

async function primariesSeenBy({ port }: typeof first): Promise<unknown[]> {
  const client = await RespSocket.connect(port)
  const primaries: unknown[] = []
  for (let key = 0; key < 50; key++)
    primaries.push(parseStats(await client.call('MESH', 'EXPLAIN', String(key))).get('primary'))
  client.destroy()
  return primaries
}

async function connect(context: TestContext, { port } = first): Promise<[RespSocket, Trace]> {
  const client = await RespSocket.connect(port)
  context.after(() => client.destroy())
  const trace = new Trace()
  await client.call('MESH', 'TRACE', trace.traceparent)
  return [client, trace]
}

async function lone(context: TestContext, tracing = true) {
  const node = await startNode({ ...options, id: 'lone', tracing })
  context.after(() => node.kill())
  return node
}

let keyCount = 0
/** A new key with this primary. */
async function keyAt(client: RespSocket, primary: string): Promise<string> {
  for (;;) {
    const key = `private-key-${++keyCount}`
    if (parseStats(await client.call('MESH', 'EXPLAIN', key)).get('primary') === primary) return key
  }
}

function logged({ id }: Trace): string[] {
  const entries = lines.map((line) => JSON.parse(line)).filter(({ trace }) => trace === id)
  return entries.map(({ msg, node, op }) => `${node} ${op}: ${msg}`)
}

const FORWARDED_WRITE = [
  '  Forward node-1',
  '    Execute node-2',
  '      ReplicaFanout node-2',
  '        ReplicaApply node-1',
  '        ReplicaApply node-3',
]
const FORWARDED_READ = FORWARDED_WRITE.slice(0, 2)
const LOCAL_WRITE = ['  ReplicaFanout node-1', '    ReplicaApply node-2', '    ReplicaApply node-3']

test('one SET is one trace from the client through the coordinator and the primary to both replicas', async (context) => {
  const [client, trace] = await connect(context)
  await client.call('SET', await keyAt(client, 'node-2'), 'private-value')
  assert.deepEqual(await trace.finishedTree(), ['Set node-1', ...FORWARDED_WRITE])
  for (const line of trace.tree()) context.diagnostic(line)
  const named = (name: string) => trace.spans.find((span) => span.name === name)!
  assert.deepEqual(named('Set').attributes, {
    'mesh.node': 'node-1',
    'db.system.name': 'redis',
    'db.operation.name': 'SET',
    'db.namespace': '0',
  })
  assert.deepEqual([named('Set').kind, named('Forward').kind], [SpanKind.SERVER, SpanKind.CLIENT])
  assert.equal(named('Forward').attributes['mesh.peer'], 'node-2')
  assert.equal(named('ReplicaFanout').attributes['mesh.acks'], 2)
})

test('a SET at its primary ends after a replica has applied it, and a GET has no fan-out', async (context) => {
  const [client, trace] = await connect(context)
  await client.call('SET', await keyAt(client, 'node-1'), 'v')
  await client.call('GET', await keyAt(client, 'node-2'))
  assert.deepEqual(await trace.finishedTree(), [
    'Get node-1',
    ...FORWARDED_READ,
    'Set node-1',
    ...LOCAL_WRITE,
  ])
  assert.equal(trace.spans[0]!.name, 'ReplicaApply')
})

test('the traceparent header applies only to its own HTTP request, not the next one on the connection', async (context) => {
  const [client] = await connect(context)
  const key = await keyAt(client, 'node-2')
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  context.after(() => agent.destroy())
  const cases: [path: string, body: unknown, tree: string[]][] = [
    ['/', ['SET', key, 'v'], ['Set node-1', ...FORWARDED_WRITE]],
    [`/get/${key}`, undefined, ['Get node-1', ...FORWARDED_READ]],
    ['/multi-exec', [['DEL', key]], ['Exec node-1', ...FORWARDED_WRITE]],
    ['/internal/set', { key, value: 'v' }, ['Set node-1', ...FORWARDED_WRITE]],
    [`/internal/get?key=${key}`, undefined, ['Get node-1', ...FORWARDED_READ]],
  ]
  for (const [path, body, tree] of cases) {
    const trace = new Trace()
    for (const header of [{ traceparent: trace.traceparent }, {}, { traceparent: ['malformed', 'twice'] }]) {
      const headers = { ...header, 'content-type': 'application/json' }
      const sent = request(`${first.httpUrl}${path}`, { agent, headers, method: body ? 'POST' : 'GET' })
      const [response] = await once(sent.end(JSON.stringify(body)), 'response')
      assert.equal(response.statusCode, 200, `${await response.toArray()}`)
    }
    assert.deepEqual(await trace.finishedTree(), tree, path)
  }
})

test('requests that share a frame and a batch keep their own traces and errors', async (context) => {
  const [client] = await connect(context)
  const key = await keyAt(client, 'node-2')
  const traces = [new Trace(), new Trace(), new Trace()]
  const requests = ['SET', 'LPUSH', 'APPEND'].map(
    (name, at) =>
      `MESH TRACE OFF\r\nSET ${key} v\r\nMESH TRACE ${traces[at]!.traceparent}\r\n${name} ${key} v\r\n`,
  )
  client.send(Buffer.from(requests.join('')))
  await client.take(12)
  assert.deepEqual(await Promise.all(traces.map((trace) => trace.finishedTree())), [
    ['Set node-1', ...FORWARDED_WRITE],
    ['Lpush node-1', ...FORWARDED_READ].map((line) => `${line} WRONGTYPE`),
    ['Append node-1', ...FORWARDED_WRITE],
  ])
  assert.equal(traces[1]!.spans[0]!.status.code, SpanStatusCode.ERROR)
})

test('a transaction is one span, and an MSET has children for each primary', async (context) => {
  const [client, trace] = await connect(context)
  const [here, there] = [await keyAt(client, 'node-1'), await keyAt(client, 'node-2')]
  client.send(Buffer.from(`MULTI\r\nINCR ${there}\r\nINCR ${there}\r\nEXEC\r\nMSET ${here} a ${there} b\r\n`))
  await client.take(5)
  assert.deepEqual(await trace.finishedTree(), [
    'Exec node-1',
    ...FORWARDED_WRITE,
    'Mset node-1',
    ...FORWARDED_WRITE,
    ...LOCAL_WRITE,
  ])
})

test('requests that wait or take several steps have one span each, which has ended when the reply arrives', async (context) => {
  const [client, trace] = await connect(context)
  const [here, there] = [await keyAt(client, 'node-1'), await keyAt(client, 'node-2')]
  const requests = [
    ...[`Set ${here} v`, `Lcs ${here} ${there}`, `Mget ${here} ${there}`, 'Dbsize', 'Keys *', 'Flushall'],
    ...[`Blpop ${here} 0.01`, `Blpop ${there} 0.01`, 'Publish channel text'],
  ].map((line) => line.split(' '))
  await client.call('CLIENT', 'PAUSE', '50')
  for (const [at, args] of requests.entries()) {
    await client.call(...args)
    const names = trace.spans.filter(({ attributes }) => 'db.namespace' in attributes).map(({ name }) => name)
    assert.deepEqual(names.slice(at), [args[0]])
  }
  await trace.finishedTree()
})

test('the span of a blocked client ends when the client disconnects, or the node stops', async (context) => {
  const node = await lone(context)
  for (const primary of ['node-1', 'node-2', 'lone']) {
    const [client, trace] = await connect(context, primary === 'lone' ? node : first)
    client.command('BLPOP', await keyAt(client, primary), '0')
    await eventually('the client is blocked', () => trace.isOpen)
    if (primary === 'lone') await node.kill()
    else client.destroy()
    const expected = primary === 'lone' ? 'Blpop lone node_stopped' : 'Blpop node-1 connection_closed'
    assert.deepEqual(await trace.finishedTree(), [expected])
  }
})

test('log lines of a request carry trace and op at every node, and spans carry no key, value or error text', async (context) => {
  const [client, trace] = await connect(context)
  const script =
    "redis.call('set', KEYS[1], ARGV[1]) redis.log(redis.LOG_NOTICE, 'hello') return redis.error_reply(ARGV[1])"
  await client.call('EVAL', script, '1', await keyAt(client, 'node-2'), 'PRIVATE value')
  assert.equal((await trace.finishedTree())[0], 'Eval node-1 ERR')
  assert.deepEqual(logged(trace), ['node-2 eval: script log message', 'node-1 eval: request failed'])
  const contents = recorded.ended.map(({ attributes, events, name, status }) => [
    name,
    attributes,
    events,
    status,
  ])
  assert.doesNotMatch(JSON.stringify(contents), /private/i)
})

test('a script that has moved to a thread keeps its span and its log fields', async (context) => {
  const node = await lone(context)
  const [[client, trace], [other]] = [await connect(context, node), await connect(context, node)]
  await client.call('CONFIG', 'SET', 'busy-reply-threshold', '1')
  client.command('EVAL', 'while true do end', '0')
  await eventually('the script is reported', () => logged(trace).length > 0)
  await other.call('SCRIPT', 'KILL')
  assert.deepEqual(await trace.finishedTree(), ['Eval lone ERR'])
  assert.match(logged(trace).join(), /^lone eval: slow script.*,lone eval: killing a script,/)
})

test('with tracing off there are no spans, but log lines still carry the trace of the client', async (context) => {
  const node = await lone(context, false)
  const [client, trace] = await connect(context, node)
  await client.call('SET', 'k', 'v')
  client.command('SHUTDOWN')
  await node.closed
  assert.deepEqual(trace.tree(), [])
  assert.equal(logged(trace)[0], 'lone shutdown: SHUTDOWN requested')
  assert.equal(JSON.parse(lines.findLast((line) => line.includes('shutting down'))!).op, undefined)
})

test('the context of the client decides on sampling; without a valid one, the directive does', async (context) => {
  const node = await traceApi.getTracer('host').startActiveSpan('start-up', () => lone(context))
  const [client, { id, traceparent }] = await connect(context, node)
  const tracesOfGets = async (count = 1): Promise<string[]> => {
    recorded.ended.length = 0
    client.send(Buffer.from('GET k\r\n'.repeat(count)))
    await client.take(count)
    return recorded.ended
      .filter(({ name }) => name === 'Get')
      .map((span) => span.parentSpanContext?.traceId ?? 'new')
  }
  await client.call('RESET')
  assert.deepEqual(await tracesOfGets(100), [])
  await client.call('CONFIG', 'SET', 'tracing-sample-every', '10')
  const { length } = await tracesOfGets(5000)
  assert.ok(length > 300 && length < 700, `${length} of 5000`)
  await client.call('CONFIG', 'SET', 'tracing-sample-every', '1')
  const rest = traceparent.slice(2)
  const malformed = [
    ...[
      '',
      'OFF',
      '\xff\0',
      `ff${rest}`,
      `${traceparent}-more`,
      `${traceparent}\n`,
      traceparent.toUpperCase(),
    ],
    ...[
      traceparent.replace(id, '0'.repeat(32)),
      `00-${id}-${'0'.repeat(16)}-01`,
      `01${rest}-${'x'.repeat(1e6)}`,
    ],
  ]
  const cases: [text: string, expected: string[]][] = [
    [traceparent, [id]],
    [`01${rest}-more`, [id]],
    [`${traceparent.slice(0, -1)}2`, []],
    ...malformed.map((text): [string, string[]] => [text, ['new']]),
  ]
  for (const [text, expected] of cases) {
    assert.equal((await client.call('MESH', 'TRACE', text)).value, 'OK')
    assert.deepEqual(await tracesOfGets(), expected, text.slice(0, 80))
  }
})

test('a span processor that throws does not disturb a write', async (context) => {
  const [client] = await connect(context)
  for (const step of ['start', 'end']) {
    recorded.failsAt = step
    assert.equal((await client.call('SET', await keyAt(client, 'node-2'), 'v')).value, 'OK')
    recorded.failsAt = ''
  }
  assert.ok(lines.some((line) => line.includes('"what":"tracing"')))
})

test('a trace propagates from an edge node to the primary and the replicas', async (context) => {
  const [client, trace] = await connect(context, await mesh.add({ id: 'edge', edge: true }))
  await client.call('SET', await keyAt(client, 'node-2'), 'v')
  assert.deepEqual(await trace.finishedTree(), ['Set edge', '  Forward edge', ...FORWARDED_WRITE.slice(1)])
})
