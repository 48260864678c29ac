/*
 * Tests HTTP authentication and authorization: ACL users, signed requests, anonymous requests, and custom
 * authenticators.
 */
import assert from 'node:assert/strict'
import { createHash, createHmac, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import test from 'node:test'
import { NO_AUTH } from '../../src/commands/command.ts'
import { authenticatorOf, QUESTIONS_MAX } from '../../src/embedding/authenticator.ts'
import { TimerGroup } from '../../src/scheduling/timers.ts'
import { eventually } from '../support/eventually.ts'
import { type HttpStage, withStage } from './http-stage.ts'

const TOKEN = 'a-token-of-sixteen-characters'
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })
const APP = bearer('app:p')
const setUser = (stage: HttpStage, rules: string) =>
  stage.node.state.users.set('app', rules.split(' '), Date.now())

test('a user without permission is denied every command over REST', () =>
  withStage({ user: 'app on >p ~* &*' }, {}, async (stage) => {
    for (const row of stage.node.table.byNumber) {
      const words = row.fullName.split('|')
      while (words.length < Math.abs(row.arity)) words.push('1')
      if ((row.flags & NO_AUTH) !== 0 || (row.run ?? row.serve) === undefined) continue
      setUser(stage, `+@all -${row.fullName}`)
      const { json } = await stage.request('POST', '/', words, APP)
      assert.match(
        String(json.error),
        /^NOPERM this user|not available over REST|is an event stream/,
        row.fullName,
      )
    }
  }))

test('a token maps to a user whose ACL also applies to transactions, scripts, streams and routes', () =>
  withStage(
    { requirepass: 'top', user: 'app on >p +@string +eval +subscribe +acl|whoami ~a* &c' },
    {},
    async (stage) => {
      const say = async (path: string, body?: unknown, headers = APP): Promise<string> =>
        JSON.stringify((await stage.request(body === undefined ? 'GET' : 'POST', path, body, headers)).json)
      assert.match(await say('/acl/whoami'), /app/)
      assert.match(await say('/acl/whoami', undefined, bearer('top')), /default/)
      assert.match(await say('/set/a/1'), /OK/)
      for (const path of [
        '/set/b/1',
        '/cluster/members',
        '/internal/keys',
        '/internal/get?key=b',
        '/cluster/doctor',
      ])
        assert.match(await say(path), /NOPERM/, path)
      assert.match(await say('/multi-exec', [['SET', 'a', '2']]), /NOPERM/)
      assert.match(await say('/', ['EVAL', "return redis.call('get', 'b')", 0]), /can't access/)
      const subscribe = (channel: string) =>
        stage.connect(`GET /subscribe/${channel} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer app:p\r\n\r\n`)
      const [refused, stream] = [await subscribe('d'), await subscribe('c')]
      await refused.until(/NOPERM/)
      await stream.until(/subscribe,c,1/)
      setUser(stage, 'resetpass >q')
      await stream.closed
      assert.match(await say('/get/a'), /WRONGPASS/)
    },
  ))

test('failed logins are logged at a bounded rate, without the credentials', () =>
  withStage({ 'http-token': TOKEN }, {}, async (stage) => {
    for (let i = 0; i < 30; i++)
      assert.equal((await stage.request('GET', '/ping', undefined, bearer('hunter2:x'))).status, 401)
    assert.equal(stage.errors.filter((line) => /login failed/.test(String(line))).length, 10)
    assert.doesNotMatch(String(stage.errors), /hunter2/)
    assert.equal(stage.node.state.users.log.entries[0]!.count, 30)
  }))

test('without an Authorization header a GET may only read', () =>
  withStage({}, {}, async (stage) => {
    for (const path of ['/config/set/protected-mode/no', '/flushall', '/set/k/v?_token=x'])
      assert.match(
        String((await stage.request('GET', path)).json.error),
        /needs the header Authorization: Bearer, or a POST/,
      )
    assert.equal((await stage.request('GET', '/get/k')).status, 200)
    assert.equal((await stage.request('POST', '/set/k/v')).status, 200)
    assert.equal((await stage.request('GET', '/set/k/v', undefined, bearer('local'))).status, 200)
  }))

test('a browser that sends neither Sec-Fetch-Site nor Authorization gets only the static web UI files', () =>
  withStage({}, {}, async (stage) => {
    const statusOf = async (path: string, more = ''): Promise<string> =>
      (
        await stage.raw(
          `GET ${path} HTTP/1.1\r\nHost: 0.0.0.0\r\nUser-Agent: Mozilla/5.0\r\n${more}Connection: close\r\n\r\n`,
        )
      ).slice(9, 12)
    assert.equal(await statusOf('/xread/block/1/streams/k/0'), '403')
    assert.equal(await statusOf('/'), '200')
    assert.equal(await statusOf('/get/k', 'Authorization: Bearer\r\n'), '200')
  }))

/** Signs a request as described in docs/use/http.md. */
function signed(
  token: string,
  path: string,
  body: string,
  time = Math.floor(Date.now() / 1000),
  headerLines: readonly string[] = [],
) {
  const [nonce, hash] = [randomUUID(), createHash('sha256').update(body).digest('hex')]
  const signature = createHmac('sha256', token)
    .update([time, nonce, 'POST', path, hash, ...headerLines].join('\n'))
    .digest('hex')
  return { authorization: `HMAC-SHA256 time=${time}, nonce=${nonce}, body=${hash}, signature=${signature}` }
}

test("a signed request runs once with its token's permissions, and is refused if tampered with, expired or forged", () =>
  withStage({ 'http-token': TOKEN }, {}, async (stage) => {
    const say = async (path: string, body: string, headers: Record<string, string>): Promise<string> =>
      JSON.stringify((await stage.request('POST', path, body, headers)).json)
    const body = '["INCR","n"]'
    const headers = signed(TOKEN, '/', body)
    assert.match(await say('/', '["DEL","n"]', signed(TOKEN, '/', body)), /does not match/)
    assert.match(await say('/pipeline', body, headers), /does not match/)
    assert.equal(await say('/', body, headers), '{"result":1}')
    assert.match(await say('/', body, headers), /has already been used/)
    assert.match(await say('/', body, signed(`${TOKEN}x`, '/', body)), /does not match/)
    assert.match(await say('/', body, signed('', '/', body)), /does not match/)
    for (const seconds of [-100, 100])
      assert.match(
        await say('/', body, signed(TOKEN, '/', body, Math.floor(Date.now() / 1000) + seconds)),
        /from the clock/,
      )
    assert.match(await say('/config/get/port', '', signed(TOKEN, '/config/get/port', '')), /NOPERM/)
    assert.equal(await say('/', body, signed(TOKEN, '/', body)), '{"result":2}')
  }))

test('login fails if the authenticator throws, returns no user or hangs, and calls to it are limited', () =>
  withStage({ user: 'app on +ping' }, {}, async (stage) => {
    const { state } = stage.node
    const timers = new TimerGroup()
    state.authenticator = authenticatorOf(
      ({ password }) =>
        password === 'hang' ? new Promise(() => {}) : password === 'throw' ? assert.fail() : password,
      timers,
      state.log,
    )
    const statusOf = async (token: string) =>
      (await stage.request('GET', '/ping', undefined, bearer(token))).status
    assert.deepEqual(
      [await statusOf('x:app'), await statusOf('x:throw'), await statusOf('x:nobody')],
      [200, 401, 401],
    )
    let count = 0
    for (let i = 0; i <= QUESTIONS_MAX; i++)
      state.authenticator({ user: '', password: 'hang', address: '' }, () => count++)
    await eventually('the question beyond the limit is refused', () => count >= 1)
    timers.close()
  }))

test('a user change between the request headers and body applies to that request', () =>
  withStage({ requirepass: 'top' }, {}, async (stage) => {
    for (const [path, change, expected] of [
      ['/subscribe/c', 'off', /WRONGPASS/],
      ['/subscribe/c', 'resetchannels', /NOPERM/],
      ['/set/a', '-set', /NOPERM/],
      ['/set/a', '-get', /"OK"/],
    ] as const) {
      setUser(stage, 'reset on >p +@all ~* &*')
      const client = await stage.connect(
        `POST ${path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer app:p\r\n`,
        'Expect: 100-continue\r\nContent-Length: 2\r\n\r\n',
      )
      await client.until(/100 Continue/)
      setUser(stage, change)
      client.socket.write('[]')
      await client.until(/data: .*\n|}/)
      assert.match(client.received, expected)
    }
  }))

test('a user who may not run SELECT reaches only database 0 through the item routes', () =>
  withStage({ 'http-items': 'yes', user: 'app on >p ~* +@all -select' }, {}, async (stage) => {
    const statuses = async (database: number): Promise<number[]> => [
      (await stage.request('POST', '/internal/set', { key: 'k', value: 'v', database }, APP)).status,
      (await stage.request('GET', `/internal/get?key=k&database=${database}`, undefined, APP)).status,
      (await stage.request('DELETE', `/internal/del?key=k&database=${database}`, undefined, APP)).status,
    ]
    assert.deepEqual(await statuses(0), [200, 200, 200])
    assert.deepEqual(await statuses(1), [403, 403, 403])
    setUser(stage, '+select')
    assert.deepEqual(await statuses(1), [200, 200, 200])
  }))

test('the headers that change what a request does are signed', () =>
  withStage({ 'http-token': TOKEN }, {}, async (stage) => {
    const body = '["PING"]'
    const errorOf = async (signedLines: string[], sent: Record<string, string>): Promise<string> => {
      const headers = { ...signed(TOKEN, '/', body, undefined, signedLines), ...sent }
      return String((await stage.request('POST', '/', body, headers)).json.error)
    }
    const all = { 'argument-encoding': 'base64', database: '3', 'read-consistency': 'one' }
    for (const [name, value] of Object.entries(all)) {
      assert.match(await errorOf([], { [name]: value }), /does not match/, `${name} is added`)
      assert.match(await errorOf([`${name}:${value}`], {}), /does not match/, `${name} is removed`)
    }
    assert.match(await errorOf(['database:3'], { database: '4' }), /does not match/)
    const lines = ['database:3', 'read-consistency:one']
    assert.equal(await errorOf(lines, { 'Read-Consistency': 'one', Database: '3' }), 'undefined')
  }))

/** Sends only the headers of a POST and returns the first response. `100` means the node is waiting for the body. */
async function responseToHead(stage: HttpStage, authorization: string): Promise<string> {
  const client = await stage.connect(
    `POST / HTTP/1.1\r\nHost: x\r\nAuthorization: ${authorization}\r\n`,
    'Expect: 100-continue\r\nContent-Length: 1048576\r\n\r\n',
  )
  await client.until(/100 Continue|}/)
  client.socket.destroy()
  return client.received
}

test('no body is read for a signature that is expired or used, or for a token that the authenticator refuses', () =>
  withStage({ 'http-token': TOKEN, user: 'app on +ping' }, {}, async (stage) => {
    const tenDaysAgo = Math.floor(Date.now() / 1000) - 864_000
    const expired = signed(TOKEN, '/', '', tenDaysAgo).authorization
    assert.match(await responseToHead(stage, expired), / 401 .*from the clock/s)
    const { authorization } = signed(TOKEN, '/', '')
    assert.match(await responseToHead(stage, authorization), / 100 /)
    assert.match(await responseToHead(stage, authorization), / 401 .*has already been used/s)

    stage.node.state.authenticator = ({ password }, done) => void setImmediate(() => done(password))
    assert.match(await responseToHead(stage, 'Bearer x:nobody'), / 401 /)
    assert.match(await responseToHead(stage, 'Bearer x:app'), / 100 /)
    const ping =
      'POST / HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer x:app\r\nContent-Length: 8\r\n\r\n["PING"]'
    const pipelined = await stage.connect(ping + ping)
    pipelined.socket.end()
    assert.equal((await pipelined.closed).match(/PONG/g)?.length, 2)
  }))

test('the metrics token allows /metrics, and no command or request body', () =>
  withStage({ 'http-metrics-token': TOKEN }, {}, async (stage) => {
    assert.equal(
      (await fetch(`${stage.url}/metrics`, { method: 'HEAD', headers: bearer(TOKEN) })).status,
      200,
    )
    for (const path of ['/get/k', '/ping', '/info', '/subscribe/c', '/cluster/overview'])
      assert.equal((await stage.request('GET', path, undefined, bearer(TOKEN))).status, 403, path)
    assert.match(await responseToHead(stage, `Bearer ${TOKEN}`), / 403 .*--http-read-token/s)
  }))

const STREAM_PATHS = ['/cluster/events', '/subscribe/c', '/psubscribe/c', '/monitor']

async function openStreams(stage: HttpStage, token: string, paths = STREAM_PATHS) {
  const request = (path: string) =>
    `GET ${path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${token}\r\n\r\n`
  const streams = await Promise.all(paths.map((path) => stage.connect(request(path))))
  for (const stream of streams) await stream.until(/text\/event-stream.*data: /s)
  return streams
}

test('an event stream closes without further events when its user, password or token is revoked', async () => {
  const setToken = (stage: HttpStage) => stage.node.state.config.setMany(['http-admin-token', `new-${TOKEN}`])
  const withToken = { 'http-admin-token': TOKEN }
  const cases: [Record<string, string>, token: string, revoke: (stage: HttpStage) => unknown][] = [
    [withToken, 'app:p', (stage) => stage.node.state.users.remove(['app'], Date.now())],
    [withToken, 'app:p', (stage) => setUser(stage, 'off')],
    [withToken, 'app:p', (stage) => setUser(stage, 'resetpass >q')],
    [withToken, 'app:p', (stage) => setUser(stage, '-@all resetchannels')],
    [withToken, TOKEN, setToken],
    [{}, 'local', setToken],
  ]
  for (const [settings, token, revoke] of cases) {
    await withStage(settings, {}, async (stage) => {
      setUser(stage, 'on >p +@all ~* &*')
      const streams = await openStreams(stage, token)
      revoke(stage)
      stage.node.state.channels.publish('c', Buffer.from('too late'), 0, 8)
      await eventually(`all streams end after ${revoke}`, () => streams.every(({ socket }) => socket.closed))
      for (const { received } of streams) assert.doesNotMatch(received, /too late/)
    })
  }
})

test('an event stream survives a user change that still permits it', () =>
  withStage({ requirepass: 'top' }, {}, async (stage) => {
    setUser(stage, 'on >p +@all ~* &*')
    const [stream] = await openStreams(stage, 'app:p', ['/subscribe/c'])
    setUser(stage, '>q -get')
    stage.node.state.channels.publish('c', Buffer.from('still here'), 0, 10)
    await stream!.until(/still here/)
  }))

test('revoking a token aborts its blocked requests and those still awaiting a body', () =>
  withStage({ 'http-token': TOKEN }, { servingMs: 0 }, async (stage) => {
    const head = `HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer ${TOKEN}\r\n`
    const blocked = await stage.connect(`GET /blpop/jobs/0 ${head}\r\n`)
    const upload = await stage.connect(`POST /set/k ${head}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n`)
    await upload.until(/100 Continue/)
    await eventually('BLPOP blocks', () => [...stage.node.state.clients.all()].some((one) => one.isBlocked))
    stage.node.state.config.setMany(['http-token', `new-${TOKEN}`])
    upload.socket.write('v')
    await upload.until(/ 401 /)
    await blocked.until(/ 400 /)
  }))

test("the documentation's example user can neither list other users' keys nor change functions or scripts", () => {
  const page = readFileSync(new URL('../../docs/run/users.md', import.meta.url), 'utf8')
  const rules = /acl setuser shop (.*)/.exec(page)![1]!.replaceAll("'", '')
  return withStage({ user: `shop ${rules}` }, {}, async (stage) => {
    const call = async (request: string): Promise<string> =>
      JSON.stringify(
        (await stage.request('POST', '/', request.split(' '), bearer('shop:secret-of-the-shop'))).json,
      )
    assert.match(await call('SET shop:open yes'), /OK/)
    for (const request of [
      'SCAN 0',
      'RANDOMKEY',
      'KEYS *',
      'CLUSTER GETKEYSINSLOT 0 1',
      'FUNCTION LOAD x',
      'FUNCTION DELETE x',
      'FUNCTION FLUSH',
      'SCRIPT FLUSH',
    ])
      assert.match(await call(request), /NOPERM/, request)
  })
})
