/* The REST API of one node on the wire: the forms of requests, the formats of responses, tokens, event streams and limits. */
import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { SocketSink } from '../../../resp/index.ts'
import { requiredAccess } from '../../../src/http/rest/command-batch.ts'
import { ARGS_MAX, COMMANDS_MAX } from '../../../src/http/rest/endpoints.ts'
import { ReplyCollector } from '../../../src/http/rest/reply-collector.ts'
import { REPLIES_BYTES_MAX } from '../../../src/http/rest/rest-session.ts'
import { WRITE } from '../../../src/redis/commands/command.ts'
import { eventually } from '../../support/eventually.ts'
import { type HttpHarness, withHarness } from './http-harness.ts'

const TOKENS = {
  'http-read-token': 'r'.repeat(16),
  'http-token': 'w+/='.repeat(4),
  'http-admin-token': 'a'.repeat(16),
}
const [READER, WRITER, ADMIN] = Object.values(TOKENS).map((token) => ({ authorization: `Bearer ${token}` }))

/** The status and the body. Every REST response must have a sync token. */
async function rest(
  harness: HttpHarness,
  path: string,
  json?: unknown,
  headers: Record<string, string> = {},
): Promise<string> {
  const body = typeof json === 'string' || json instanceof Buffer ? json : JSON.stringify(json)
  const response = await fetch(
    harness.url + path,
    // A GET without an Authorization header may only read.
    json === undefined
      ? { headers: { ...(path.includes('_token=') ? {} : { authorization: 'Bearer' }), ...headers } }
      : { method: 'POST', body, headers },
  )
  assert.ok(response.headers.get('upstash-sync-token'), path)
  return `${response.status} ${(await response.text()).trimEnd()}`
}

async function listen(harness: HttpHarness, path: string) {
  const client = await harness.connect(
    `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 2\r\n\r\n[]`,
  )
  await client.until(/\n\n$/)
  assert.match(client.received, /^HTTP\/1\.1 200 .*upstash-sync-token.*text\/event-stream/s)
  return client
}

test('a command can be a path, a path with a body and a query, or a JSON array', () =>
  withHarness({}, {}, async (harness) => {
    assert.equal(await rest(harness, '/set/a%2Fb+/gr%C3%BC%C3%9F/EX/100'), '200 {"result":"OK"}')
    assert.equal(await rest(harness, '/', ['GET', 'a/b+']), '200 {"result":"grüß"}')
    assert.equal(await rest(harness, '/SET/k?PXAT=9000000000000&NX&_token=x', '[]'), '200 {"result":"OK"}')
    assert.equal(await rest(harness, '/pexpiretime/k/'), '200 {"result":9000000000000}')
    assert.equal(await rest(harness, '/mget/k/none'), '200 {"result":["[]",null]}')
    assert.deepEqual((await harness.request('PUT', '/append/k', 'x')).json, { result: 3 })
    assert.equal((await harness.request('HEAD', '/get/k')).status, 200)
    assert.equal((await harness.request('DELETE', '/del/k')).status, 405)
    assert.equal(
      await rest(harness, '/get'),
      `400 {"error":"ERR wrong number of arguments for 'get' command"}`,
    )
    assert.match(await rest(harness, '/ft.search/k'), /^400 .*ERR unknown command 'ft.search'/)
    assert.match(await rest(harness, '/get/%zz'), /^400 .*percent-encoding/)
  }))

test('the path /post is treated as an unknown command, not as an attack', () =>
  withHarness({}, {}, async (harness) => {
    assert.match(await rest(harness, '/post/1'), /^400 .*ERR unknown command 'post'/)
    assert.deepEqual(harness.errors, [])
  }))

test('fixed routes win over REST paths', () =>
  withHarness({}, {}, async (harness) => {
    assert.deepEqual((await harness.request('GET', '/healthz')).json, { status: 'ok' })
    assert.equal((await harness.request('POST', '/healthz')).status, 405)
    assert.equal(await rest(harness, '/cluster/keyslot/foo'), '200 {"result":12182}')
  }))

test('integers keep all 64 bits in both directions', () =>
  withHarness({}, {}, async (harness) => {
    assert.equal(
      await rest(harness, '/', ' [ "incrby" ,"n",\n9007199254740993 ] '),
      '200 {"result":9007199254740993}',
    )
  }))

test('any JSON string, number or boolean arrives as its text', () =>
  withHarness({}, {}, async (harness) => {
    const word = fc.oneof(
      fc.string({ unit: 'binary' }),
      fc.string({ unit: 'binary-ascii' }),
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      fc.boolean(),
    )
    const args = await fc.sample(word, { numRuns: 3000, seed: 1 })
    const { json } = await harness.request(
      'POST',
      '/pipeline',
      args.map((each) => ['echo', each]),
    )
    assert.deepEqual(
      json,
      args.map((each) => ({ result: String(each) })),
    )
  }))

test('no command runs if any part of the body is malformed', () =>
  withHarness({}, {}, async (harness) => {
    const valid = '[["set","k","v"],["echo","a\\"b"],["echo",1.5]]'
    const cut = [...valid].map((_, length) => valid.slice(0, length))
    const wrong = [
      '[]',
      '["x",null]',
      '["x",[]]',
      '["x",{}]',
      '["x",01]',
      '["x",]',
      '["\\q"]',
      '["\n"]',
      '"x"',
      '["x"]]',
      '',
    ]
    for (const body of [...cut, ...wrong.map((command) => `[["set","k","v"],${command}]`), '[]', '{}'])
      assert.match(await rest(harness, '/pipeline', body), /^400 {"error":"ERR /, body)
    assert.equal(await rest(harness, '/dbsize'), '200 {"result":0}')
  }))

test('each command of a pipeline has its own result or error', () =>
  withHarness({}, {}, async (harness) => {
    const { json, status } = await harness.request('POST', '/pipeline', [
      ['multi'],
      ['set', 'k', 'v'],
      ['select', 1],
      ['incr', 'k'],
      ['get', 'k'],
      ['subscribe', 'c'],
    ])
    assert.equal(status, 200)
    assert.deepEqual(json, [
      { error: "ERR 'multi' is not available over REST: it needs a dedicated connection" },
      { result: 'OK' },
      { error: "ERR 'select' is not available over REST: it needs a dedicated connection" },
      { error: 'ERR value is not an integer or out of range' },
      { result: 'v' },
      { error: "ERR 'subscribe' is an event stream over REST: use the path /subscribe" },
    ])
  }))

test('a transaction gives all its results, or is discarded as a whole', () =>
  withHarness({}, {}, async (harness) => {
    for (const wrong of ['nothing', 'get', 'exec', 'discard'])
      assert.match(
        await rest(harness, '/multi-exec', [['incr', 'n'], [wrong]]),
        new RegExp(`^400 {"error":"ERR .*'${wrong}'`),
      )
    assert.match(
      await rest(harness, '/multi-exec', [
        ['incr', 'n'],
        ['lpop', 'n'],
        ['mget', 'n'],
      ]),
      /^200 \[{"result":1},{"error":"WRONGTYPE [^"]*"},{"result":\["1"\]}\]$/,
    )
  }))

test('with base64, only a top-level OK status is left unencoded', () =>
  withHarness({}, {}, async (harness) => {
    const base64 = { 'upstash-encoding': 'base64' }
    assert.equal(await rest(harness, '/set/k', Buffer.from([255, 0]), base64), '200 {"result":"OK"}')
    assert.equal(await rest(harness, '/get/k'), '200 {"result":"\ufffd\\u0000"}')
    const commands = [['get', 'k'], ['set', 'o', 1], ['ping'], ['eval', "return {{ok='OK'},{7,'OK'}}", 0]]
    for (const path of ['/pipeline', '/multi-exec']) {
      assert.equal(
        await rest(harness, path, commands, base64),
        '200 [{"result":"/wA="},{"result":"OK"},{"result":"UE9ORw=="},{"result":["T0s=",[7,"T0s="]]}]',
      )
    }
  }))

test('the resp2 format returns raw replies', () =>
  withHarness({}, {}, async (harness) => {
    const resp2 = { 'upstash-response-format': 'resp2' }
    assert.equal(
      await rest(
        harness,
        '/pipeline',
        [
          ['set', 'k', 'v'],
          ['get', 'k'],
        ],
        resp2,
      ),
      '200 +OK\r\n$1\r\nv',
    )
    assert.match(await rest(harness, '/incr/k', undefined, resp2), /^400 -ERR value/)
    assert.match(await rest(harness, '/multi-exec', [['ping']], resp2), /^400 {"error"/)
    for (const wrong of [
      { 'upstash-encoding': 'base64' },
      { 'upstash-response-format': 'xml' },
      { 'read-consistency': 'two' },
    ])
      assert.match(await rest(harness, '/ping', undefined, { ...resp2, ...wrong }), /^400 {"error"/)
  }))

test('detects the end of a reply at every chunk boundary', () => {
  const replies = Buffer.from(
    '+OK\r\n*3\r\n$4\r\n\r\n*9\r\n*0\r\n*-1\r\n-ERR x\r\n$-1\r\n:-12\r\n$10\r\n0123456789\r\n',
  )
  for (let size = 1; size <= replies.length; size++) {
    const collector = new ReplyCollector(6)
    for (let at = 0; at < replies.length; at += size) {
      const piece = Buffer.from(replies.subarray(at, at + size))
      assert.deepEqual(collector.add(piece), at + size >= replies.length ? replies : undefined)
      piece.fill(0)
    }
  }
})

test('each token allows its own commands', () =>
  withHarness({ ...TOKENS, requirepass: 'password' }, {}, async (harness) => {
    const allowed = async (path: string): Promise<string> => {
      const replies = await Promise.all(
        [READER, WRITER, ADMIN].map((token) => rest(harness, path, undefined, token)),
      )
      return replies.map((reply) => (reply.includes('NOPERM') ? 'no' : reply.slice(0, 3))).join(' ')
    }
    for (const path of ['/get/k', '/ping', '/object/encoding/k'])
      assert.equal(await allowed(path), '200 200 200', path)
    for (const path of [
      '/SeT/k/v',
      '/keys/*',
      '/scan/0',
      '/publish/c/m',
      '/eval_ro/return/0',
      '/script/flush',
      '/flushall',
    ])
      assert.equal(await allowed(path), 'no 200 200', path)
    for (const path of ['/config/GET/port', '/client/list', '/slowlog/get'])
      assert.equal(await allowed(path), 'no no 200', path)
    for (const path of ['/monitor', '/psubscribe/*'])
      assert.match(await rest(harness, path, [], READER), /^400 .*NOPERM/)
    assert.match(
      await rest(
        harness,
        '/multi-exec',
        [
          ['get', 'k'],
          ['del', 'k'],
        ],
        READER,
      ),
      /^400 .*NOPERM/,
    )
    assert.match(await rest(harness, '/ping'), /^401 /)
    assert.equal(await rest(harness, `/set/k/v?_token=${TOKENS['http-token']}`), '200 {"result":"OK"}')
    assert.equal((await fetch(`${harness.url}/metrics`, { headers: READER! })).status, 200)
    assert.equal((await harness.request('DELETE', '/internal/del?key=k', undefined, READER)).status, 403)
    await rest(harness, `/config/set/http-token/${'n'.repeat(16)}`, undefined, ADMIN)
    assert.match(await rest(harness, '/ping', undefined, WRITER), /^401 /)
  }))

test('the read-only token allows no command that writes, and a script runs no command that needs the admin token', () =>
  withHarness(TOKENS, {}, async (harness) => {
    for (const row of harness.node.table.byNumber) {
      if ((row.flags & WRITE) !== 0) assert.notEqual(requiredAccess(row), 'read', row.fullName)
      if (requiredAccess(row) !== 'admin') continue
      const args = row.fullName.split('|')
      while (args.length < Math.abs(row.arity)) args.push('1')
      assert.match(
        await rest(harness, '/', ['eval', 'return redis.call(unpack(ARGV))', 0, ...args], WRITER),
        /not allowed from script/,
        row.fullName,
      )
    }
  }))

test("without tokens, a browser can write only from the node's own page, and clients of a local proxy cannot write", () =>
  withHarness({}, {}, async (harness) => {
    const set = (headers: Record<string, string>) => rest(harness, '/', ['SET', 'k', 'v'], headers)
    const unknownPeers = [
      { 'sec-fetch-site': 'same-site' },
      { origin: 'null' },
      { 'x-forwarded-for': '192.0.2.1' },
    ]
    const browsers = [{ 'user-agent': 'Mozilla/5.0' }, { 'sec-fetch-site': 'none' }, { origin: harness.url }]
    for (const headers of [...unknownPeers, ...browsers])
      for (const more of [{}, { authorization: `Basic ${btoa('name')}` }])
        assert.match(await set({ ...headers, ...more }), /^40[03] /)
    for (const headers of unknownPeers)
      assert.match(await set({ ...headers, authorization: 'Bearer' }), /^403 /)
    assert.equal(await rest(harness, '/get/k', undefined, { origin: harness.url }), '200 {"result":null}')
    assert.equal(await set({ origin: harness.url, authorization: 'Bearer' }), '200 {"result":"OK"}')
  }))

test('a request may choose its database, and send its arguments in base64', () =>
  withHarness({}, {}, async (harness) => {
    const [third, base64] = [{ database: '3' }, { 'argument-encoding': 'base64' }]
    const encoded = (...args: string[]) => args.map((word) => btoa(word))
    await rest(harness, '/', encoded('SET', 'k', '\xff\0'), { ...third, ...base64 })
    assert.equal(await rest(harness, '/get/k'), '200 {"result":null}')
    const read = await rest(harness, '/get/k', undefined, { ...third, 'upstash-encoding': 'base64' })
    assert.equal(read, '200 {"result":"/wA="}')
    for (const headers of [{ database: '16' }, { database: '-1' }, { 'argument-encoding': 'hex' }, base64])
      assert.match(await rest(harness, '/', ['GET', 'k'], headers), /^400 /)
    await rest(harness, '/', ['ACL', 'SETUSER', 'ada', 'on', '>secret', '~*', '+get'])
    const ada = { authorization: 'Bearer ada:secret' }
    assert.match(await rest(harness, '/', ['GET', 'k'], { ...ada, ...third }), /^400 .*NOPERM/)
  }))

test('SUBSCRIBE, PSUBSCRIBE and MONITOR are event streams with one line for each message', () =>
  withHarness({}, { heartbeatMs: 1 }, async (harness) => {
    const clients = [
      await listen(harness, '/subscribe/chat/news'),
      await listen(harness, '/psubscribe/ch*'),
      await listen(harness, '/monitor'),
    ]
    for (const message of ['a,b', 'x\ndata: y', '{\r\n"n":1}', 'last'])
      await rest(harness, '/publish/chat', message)
    for (const client of clients) await client.until(/last.*\n:\n/s)
    const [channel, pattern, monitor] = clients.map(({ received }) => received.match(/(?<=^data: ).*/gm)!)
    assert.deepEqual(channel, [
      'subscribe,chat,1',
      'subscribe,news,2',
      'message,chat,a,b',
      'message,chat,"x\\ndata: y"',
      'message,chat,{  "n":1}',
      'message,chat,last',
    ])
    assert.deepEqual(pattern!.slice(0, 2), ['psubscribe,ch*,1', 'pmessage,ch*,chat,a,b'])
    assert.match(monitor!.join('\n'), /^"OK"\n[\d.]+ \[0 127.0.0.1:\d+\] "publish" "chat" "a,b"\n/)
    for (const { socket } of clients) socket.destroy()
    await eventually(
      'the subscriptions end',
      async () => (await rest(harness, '/publish/chat/x')) === '200 {"result":0}',
    )
    await eventually('the monitor ends', () => harness.node.state.monitors.count === 0)
    assert.match(await rest(harness, '/subscribe', []), /^400 .*wrong number/)
  }))

test('event streams share the text of a long message', (t) =>
  withHarness({}, {}, async (harness) => {
    const paths = {
      '/subscribe/c': 'message,c',
      '/subscribe/c/': 'message,c',
      '/psubscribe/*': 'pmessage,*,c',
    }
    const streams = await Promise.all(
      Object.entries(paths).map(async ([path, head]) => ({ client: await listen(harness, path), head })),
    )
    const write = t.mock.method(SocketSink.prototype, 'write')
    const message = `${'x'.repeat(100_000)}\nend`
    await rest(harness, '/publish/c', message)
    for (const { client, head } of streams) {
      await client.until(/end"\n\n$/)
      assert.ok(client.received.endsWith(`\n\ndata: ${head},${JSON.stringify(message)}\n\n`))
    }
    const longWrites = write.mock.calls.filter((call) => call.arguments[1] > 100_000)
    assert.equal(new Set(longWrites.map((call) => call.arguments[0].buffer)).size, 1)
  }))

test('an event stream ends if its client does not read, or if a message is too large', () =>
  withHarness({}, { streamBytesMax: 2 ** 22 }, async (harness) => {
    const [slow, other] = [
      await listen(harness, '/subscribe/slow'),
      await listen(harness, '/subscribe/other'),
    ]
    slow.socket.pause()
    const message = 'x'.repeat(2 ** 20)
    await eventually(
      'the stream ends',
      async () => (await rest(harness, '/publish/slow', message)) === '200 {"result":0}',
    )
    slow.socket.destroy()
    await rest(harness, '/publish/other', message.repeat(16))
    assert.match(await other.closed, /event: error\ndata: .*too large/)
  }))

test('a blocking command waits, and pops nothing after its client disconnects', () =>
  withHarness({}, {}, async (harness) => {
    const blocked = (count: number) =>
      eventually(`${count} blocked`, () => harness.node.state.clients.blockedCount === count)
    const leaver = await harness.connect('POST /blpop/list/0 HTTP/1.1\r\nhost: localhost\r\n\r\n')
    await blocked(1)
    const waiting = rest(harness, '/blpop/list/0')
    await blocked(2)
    leaver.socket.destroy()
    await blocked(1)
    await rest(harness, '/rpush/list/a')
    assert.equal(await waiting, '200 {"result":["list","a"]}')
    const killed = rest(harness, '/blpop/list/0')
    await blocked(1)
    await rest(harness, '/client/kill/type/normal')
    assert.match(await killed, /^400 {"error":"TIMEOUT /)
  }))

test('the commands, the arguments and the replies of a request are limited', () =>
  withHarness({}, {}, async (harness) => {
    const commands = Array(COMMANDS_MAX).fill(['incr', 'n'])
    assert.match(await rest(harness, '/pipeline', [...commands, ['ping']]), /^400 .*at most \d+ commands/)
    assert.ok((await rest(harness, '/pipeline', commands)).endsWith(`{"result":${COMMANDS_MAX}}]`))
    assert.match(
      await rest(harness, '/', ['del', ...Array(ARGS_MAX).fill(1)]),
      /^400 .*at most \d+ arguments/,
    )
    const value = 'x'.repeat(REPLIES_BYTES_MAX / 8)
    await rest(harness, '/set/long', value)
    assert.match(
      await rest(harness, '/pipeline', Array(5000).fill(['get', 'long'])),
      /^400 .*max response size/,
    )
    assert.ok((await rest(harness, '/get/long')) === `200 {"result":"${value}"}`)
    assert.deepEqual(harness.errors, [])
  }))
