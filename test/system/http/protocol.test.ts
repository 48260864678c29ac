/*
 * Tests HTTP/1.1 framing against the Node.js parser, and the limits on connections and unread output.
 */
import assert from 'node:assert/strict'
import http from 'node:http'
import { Duplex } from 'node:stream'
import test from 'node:test'
import { setImmediate as nextRound } from 'node:timers/promises'
import * as fc from 'fast-check'
import { ClientMemory } from '../../../resp/index.ts'
import { HttpConnection, type HttpConnectionContext } from '../../../src/http/protocol/http-connection.ts'
import { defaultHttpLimits } from '../../../src/http/protocol/limits.ts'
import { eventually } from '../../support/eventually.ts'
import { withHarness } from './http-harness.ts'

const get = (path: string): string =>
  `GET ${path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer\r\n\r\n`
const post = (headers: string, body: string): string =>
  `POST /p HTTP/1.1\r\nHost: h\r\n${headers}\r\n\r\n${body}`
const CHUNKED = 'Transfer-Encoding: chunked'
const STREAM =
  post('Content-Length: 4', 'a\r\nb') +
  post(CHUNKED, '2;x=y\r\ncd\r\nA\r\n0123456789\r\n0\r\nT: 1\r\n\r\n') +
  get('/last')

/** Feeds `stream` to a connection in chunks of `size` bytes. Returns the bodies of the served requests and the output. */
function parse(stream: string, size = stream.length): { bodies: string[]; output: string } {
  const result = { bodies: [] as string[], output: '' }
  const later: (() => void)[] = []
  const context: HttpConnectionContext = {
    ...{
      limits: defaultHttpLimits(),
      responses: new Map(),
      date: '',
      isDraining: false,
      memory: new ClientMemory(),
      bodiesBytes: 0,
      unreadBytes: 0,
    },
    ...{
      onOutputFull: assert.fail,
      compress: (reply, _head, send) => send(reply),
      onBodiesFull() {},
      onError: assert.ifError,
      soon: (run) => later.push(run),
    },
  }
  const write = (bytes: Buffer): number => {
    result.output += bytes
    return 0
  }
  const sink = {
    remote: '',
    local: '',
    write,
    pauseReading() {},
    resumeReading() {},
    close() {},
    destroy() {},
  }
  const connection = new HttpConnection(
    context,
    sink,
    { remoteAddress: '', isFromThisMachine: true, certificateName: '', lacksCertificate: false },
    {
      route: () => (body, respond) => {
        result.bodies.push(body.toString('latin1'))
        respond({ status: 200, body: '' })
      },
      isStillAuthorized: () => true,
      onEnd() {},
      onClose() {},
    },
  )
  for (let at = 0; at < stream.length; at += size) {
    const chunk = Buffer.from(stream.slice(at, at + size), 'latin1')
    connection.onChunk(chunk)
    chunk.fill(0)
    while (later.length > 0) later.shift()!()
  }
  connection.onClosed()
  assert.deepEqual([context.bodiesBytes, context.unreadBytes], [0, 0])
  return result
}

/** `isStricter`: Node.js has refused a method or a path, which cannot change where a request ends. */
async function parseWithNode(stream: string): Promise<{ bodies: string[]; isStricter: boolean }> {
  const requests: http.IncomingMessage[] = []
  let isStricter = false
  const server = http.createServer((request) => requests.push(request))
  server.on('clientError', ({ code }: NodeJS.ErrnoException) => (isStricter = /METHOD|URL/.test(code!)))
  const socket = new Duplex({ read() {}, write() {} })
  server.emit('connection', socket)
  socket.push(stream, 'latin1')
  await nextRound()
  const bodies = requests
    .filter(({ complete }) => complete)
    .map((request) => request.read()?.toString('latin1') ?? '')
  socket.destroy()
  return { bodies, isStricter }
}

test('parses the same requests at every chunk boundary', () => {
  for (let size = 1; size <= STREAM.length; size++)
    assert.deepEqual(parse(STREAM, size).bodies, ['a\r\nb', 'cd0123456789', ''])
})

test('rejects a request that a proxy could parse differently, and serves nothing after it', () => {
  const headers = [
    ...[
      'Content-Length: 5\r\nContent-Length: 5',
      'Content-Length: +5',
      'Content-Length: 0x5',
      'Content-Length : 5',
      'Content-Length:',
    ],
    ...[
      `Content-Length: 5\r\n${CHUNKED}`,
      `${CHUNKED}, identity`,
      `${CHUNKED}\xa0`,
      `${CHUNKED}\r\n${CHUNKED}`,
      'Host: other',
    ],
    ...[`X: y\n${CHUNKED}`, `X: y\r${CHUNKED}`, `X: y\r\n ${CHUNKED}`, 'X: \0', ': y'],
  ]
  const chunks = [
    '1\nx\r\n',
    '1\r\nx\n',
    '1\r\nxy\r\n',
    '-1\r\n',
    ' 1\r\nx\r\n',
    '1;a\rb\r\nx\r\n',
    `1;${'a'.repeat(2000)}\r\nx\r\n`,
    '0\r\nx\r\n',
  ]
  const requests = [
    ...headers.map((lines) => post(lines, '0\r\n\r\n')),
    ...chunks.map((chunk) => post(CHUNKED, `${chunk}0\r\n\r\n`)),
    post(CHUNKED, '0\r\n\r\n').replace('1.1', '1.0'),
    'GET / HTTP/1.1\r\n\r\n',
  ]
  for (const request of requests) {
    const { bodies, output } = parse(request + get('/next'))
    assert.deepEqual(bodies, [], JSON.stringify(request))
    assert.match(output, /^HTTP\/1\.1 (400|501) .*connection: close/s, JSON.stringify(request))
  }
})

test('in a corrupted stream, every served request has the same body as with the Node.js parser', async () => {
  const edit = fc.tuple(
    fc.nat(STREAM.length),
    fc.nat(2),
    fc.constantFrom('', '\r\n', ...'\r\n :;,"01Ax\0\xa0'),
  )
  let served = 0
  for (const edits of await fc.sample(fc.array(edit, { minLength: 1, maxLength: 3 }), {
    numRuns: Number(process.env.HTTP_RUNS ?? 2000),
    seed: 1,
  })) {
    const stream = edits.reduce(
      (text, [at, cut, piece]) => text.slice(0, at) + piece + text.slice(at + cut),
      STREAM,
    )
    const [ours, { bodies, isStricter }] = [parse(stream).bodies, await parseWithNode(stream)]
    assert.deepEqual(
      isStricter ? ours.slice(0, bodies.length) : ours,
      bodies.slice(0, ours.length),
      JSON.stringify(stream),
    )
    served += ours.length
  }
  assert.ok(served > 1000)
})

test('pipelined requests get responses in order, even after the client half-closes', () =>
  withHarness({}, {}, async (harness) => {
    const client = await harness.connect(get('/incr/n').repeat(2000))
    client.socket.end()
    assert.deepEqual(
      (await client.closed).match(/(?<="result":)\d+/g)!.map(Number),
      Array.from({ length: 2000 }, (_, i) => i + 1),
    )
    await eventually('the session ends', () => harness.node.state.clients.count === 0)
  }))

test('HTTP/1.0 and Expect: 100-continue work, and an idle connection is closed', () =>
  withHarness({}, { idleMs: 1 }, async (harness) => {
    assert.match(await harness.raw('GET /healthz HTTP/1.0\r\n\r\n'), /^HTTP\/1\.1 200 .*connection: close/s)
    const client = await harness.connect(
      'PUT /echo HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n',
    )
    await client.until(/100 Continue/)
    client.socket.write('hi')
    assert.match(await client.closed, /keep-alive.*{"result":"hi"}/s)
  }))

test('maxclients limits the HTTP connections with a token, and health checks still pass', () =>
  withHarness({ maxclients: '1' }, {}, async (harness) => {
    const first = await harness.connect(get('/ping'))
    await first.until(/PONG/)
    assert.equal((await harness.request('GET', '/ping')).status, 503)
    assert.equal((await harness.request('GET', '/healthz')).status, 200)
    first.socket.destroy()
    await eventually('there is room', async () => (await harness.request('GET', '/ping')).status === 200)
  }))

test('one token cannot use up maxclients', () =>
  withHarness(
    { maxclients: '8', 'http-read-token': 'the-token-of-readers', 'http-token': 'the-token-of-writers' },
    {},
    async (harness) => {
      const statusFor = async (token: string): Promise<string> => {
        const client = await harness.connect(get('/ping').replace('Bearer', `Bearer ${token}`))
        await client.until(/\r\n/)
        return client.received.split(' ')[1]!
      }
      for (let count = 0; count < 7; count++) assert.equal(await statusFor('the-token-of-readers'), '200')
      assert.equal(await statusFor('the-token-of-readers'), '503')
      assert.equal(await statusFor('the-token-of-writers'), '200')
    },
  ))

for (const limits of [{ unreadMs: 1 }, { unreadMs: 1e9, unreadBytesMax: 2 ** 20 }]) {
  test(`a client that does not read its responses is disconnected by ${Object.keys(limits).at(-1)}`, () =>
    withHarness({}, limits, async (harness) => {
      const client = await harness.connect(get('/setrange/k/1000000/x'))
      await client.until(/1000001/)
      client.socket.pause().write(get('/get/k').repeat(100))
      await eventually('the session ends', () => harness.node.state.clients.count === 0)
      client.socket.destroy()
    }))
}
