import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { families } from '../../../../src/redis/commands/families.ts'
import { memoryOf } from '../../../../src/redis/session/client-line.ts'
import { monitorLine } from '../../../../src/redis/session/monitors.ts'
import { isSecretArgument } from '../../../../src/redis/stats/secret-arguments.ts'
import { SessionHarness } from './session-harness.ts'

const WRONG_PASSWORD = '-WRONGPASS invalid username-password pair or user is disabled.'

test('HELLO selects the protocol, authenticates and sets the name in one step', () => {
  const world = new SessionHarness()
  world.setPassword('sesame')
  const client = world.client()
  assert.match(
    client.request('HELLO 3'),
    /^-NOAUTH HELLO must be called with the client already authenticated/,
  )
  assert.equal(client.request('GET a'), '-NOAUTH Authentication required.')
  assert.equal(client.request('HELLO 3 AUTH default bad SETNAME joe'), WRONG_PASSWORD)
  assert.equal(client.session.protocol, 2)
  assert.match(
    client.request('HELLO 3 AUTH default sesame SETNAME joe'),
    /^%7 \$6 server \$5 redis .* \$5 proto :3 /,
  )
  assert.equal(client.request('CLIENT GETNAME'), '$3 joe')
  assert.match(client.request('HELLO'), /^%7 /)
})

test('HELLO refuses the same requests as Redis, and then changes nothing', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('HELLO x'), '-ERR Protocol version is not an integer or out of range')
  assert.equal(client.request('HELLO 4'), '-NOPROTO unsupported protocol version')
  assert.equal(client.request('HELLO 3 AUTH default'), "-ERR Syntax error in HELLO option 'AUTH'")
  assert.equal(client.request('HELLO 3 SETNAME'), "-ERR Syntax error in HELLO option 'SETNAME'")
  assert.match(client.request('HELLO', '3', 'SETNAME', 'a b'), /^-ERR Client names cannot contain spaces/)
  assert.equal(client.session.protocol, 2)
  assert.equal(client.session.name, '')
})

test('AUTH accepts the default user and its password', () => {
  const world = new SessionHarness()
  const client = world.client()
  assert.match(client.request('AUTH x'), /^-ERR AUTH <password> called without any password configured/)
  assert.equal(client.request('AUTH default x'), '+OK')
  assert.equal(client.request('AUTH bob x'), WRONG_PASSWORD)
  assert.equal(client.request('AUTH a b c'), '-ERR syntax error')
  world.setPassword('sesame')
  assert.equal(client.request('AUTH bad'), WRONG_PASSWORD)
  assert.equal(client.request('AUTH sesame'), '+OK')
  assert.equal(client.request('RESET'), '+RESET')
  assert.equal(client.request('PING'), '-NOAUTH Authentication required.')
})

test('SELECT accepts existing databases only', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('SELECT 15'), '+OK')
  assert.equal(client.request('SELECT 16'), '-ERR DB index is out of range')
  assert.equal(client.request('SELECT -1'), '-ERR DB index is out of range')
  assert.equal(client.request('SELECT 01'), '-ERR value is not an integer or out of range')
  assert.match(client.request('SELECT 4294967296'), /^-ERR value is out of range, value must between/)
  assert.equal(client.session.database, 15)
})

test('QUIT replies and closes the connection; PING and ECHO reply', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('PING'), '+PONG')
  assert.equal(client.request('PING a'), '$1 a')
  assert.equal(client.request('PING a b'), "-ERR wrong number of arguments for 'ping' command")
  assert.equal(client.request('ECHO hi'), '$2 hi')
  assert.equal(client.request('QUIT now'), '+OK')
  assert.ok(client.connection.isClosing)
})

test('RESET restores the initial state of the connection', () => {
  const world = new SessionHarness()
  const client = world.client()
  client.requestAll(
    'CLIENT NO-EVICT on',
    'CLIENT NO-TOUCH on',
    'CLIENT SETNAME q',
    'SELECT 2',
    'MONITOR',
    'SUBSCRIBE a',
  )
  client.requestAll('CLIENT REPLY OFF', 'RESET')
  assert.equal(world.node.monitors.count, 0)
  assert.match(
    client.request('CLIENT INFO'),
    /name= age=0 idle=0 flags=N db=0 sub=0 .* resp=2 lib-name= lib-ver=$/,
  )
})

test('CLIENT INFO has the fields of Redis 7.4 in their order', () => {
  const world = new SessionHarness()
  const client = world.client()
  world.nowMs += 5000
  const fields = client
    .request('CLIENT INFO')
    .replace(/^\$\d+ /, '')
    .trim()
    .split(' ')
  assert.equal(
    fields.map((field) => field.split('=')[0]).join(' '),
    'id addr laddr fd name age idle flags db sub psub ssub multi watch qbuf qbuf-free argv-mem multi-mem rbs rbp obl oll ' +
      'omem tot-mem events cmd user redir resp lib-name lib-ver',
  )
  for (const field of [
    'id=1',
    'age=5',
    'flags=N',
    'multi=-1',
    'cmd=client|info',
    'user=default',
    'redir=-1',
  ]) {
    assert.ok(fields.includes(field), `${field} in ${fields.join(' ')}`)
  }
})

test('CLIENT LIST filters by type and by id', () => {
  const world = new SessionHarness()
  const [client, listener] = [world.client(), world.client()]
  listener.request('SUBSCRIBE x')
  const ids = (reply: string) => [...reply.matchAll(/(?<![a-z])id=(\d+)/g)].map((match) => match[1])
  assert.deepEqual(ids(client.request('CLIENT LIST')), ['1', '2'])
  assert.deepEqual(ids(client.request('CLIENT LIST TYPE pubsub')), ['2'])
  assert.deepEqual(ids(client.request('CLIENT LIST TYPE normal')), ['1'])
  assert.equal(client.request('CLIENT LIST TYPE slave'), '$0')
  assert.deepEqual(ids(client.request('CLIENT LIST ID 2 9 1 2')), ['2', '1', '2'])
  assert.equal(client.request('CLIENT LIST TYPE x'), "-ERR Unknown client type 'x'")
  assert.equal(client.request('CLIENT LIST ID'), '-ERR syntax error')
  assert.equal(client.request('CLIENT LIST ID x'), '-ERR Invalid client ID')
  assert.equal(client.request('CLIENT LIST FOO'), '-ERR syntax error')
})

test('CLIENT KILL closes connections by address or filter, and removes them from the list immediately', () => {
  const world = new SessionHarness()
  const [client, a, b] = [world.client(), world.client(), world.client()]
  a.requestAll('SUBSCRIBE x', 'SSUBSCRIBE y')
  b.request('WATCH k')
  assert.equal(client.request('CLIENT KILL 127.0.0.1:50002'), '+OK')
  assert.equal(a.connection.destroyedBy, 'killed')
  assert.equal(client.request('PUBLISH x m'), ':0')
  assert.equal(client.request('CLIENT KILL 127.0.0.1:50002'), '-ERR No such client')
  assert.equal(client.request('CLIENT KILL ID 3 ADDR 1.2.3.4:5'), ':0')
  assert.equal(client.request('CLIENT KILL ID 3 LADDR 127.0.0.1:6379 USER default TYPE normal'), ':1')
  assert.equal(world.node.watches.keyCount, 0)
  assert.equal(client.request('CLIENT KILL ID 1'), ':0')
  assert.equal(client.request('CLIENT KILL ID 1 SKIPME no'), ':1')
  assert.ok(client.connection.isClosing)
  assert.equal(client.connection.destroyedBy, '')
})

test('CLIENT KILL refuses unknown filters', () => {
  const client = new SessionHarness().client()
  for (const id of ['0', '-5', 'x', '999999999999999999999']) {
    assert.equal(client.request(`CLIENT KILL ID ${id}`), '-ERR client-id should be greater than 0')
  }
  assert.equal(client.request('CLIENT KILL TYPE x'), "-ERR Unknown client type 'x'")
  assert.equal(client.request('CLIENT KILL USER bob'), "-ERR No such user 'bob'")
  for (const rest of ['USER default SKIPME x', 'FOO 1', 'ID 1 FOO', 'ID 1 ADDR', 'MINAGE 1']) {
    assert.equal(client.request(`CLIENT KILL ${rest}`), '-ERR syntax error')
  }
})

test('client names are printable and without spaces', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('CLIENT GETNAME'), '$-1')
  assert.equal(client.request('CLIENT SETNAME ~!'), '+OK')
  assert.equal(client.request('CLIENT GETNAME'), '$2 ~!')
  for (const name of ['a b', 'a\n', '\x7f', '\x80']) {
    assert.match(client.request('CLIENT', 'SETNAME', name), /^-ERR Client names cannot contain/)
  }
  assert.equal(client.request('CLIENT', 'SETNAME', ''), '+OK')
  assert.equal(client.request('CLIENT GETNAME'), '$-1')
  assert.equal(client.request('CLIENT SETINFO lib-name ioredis'), '+OK')
  assert.equal(client.request('CLIENT SETINFO lib-ver 5.0'), '+OK')
  assert.deepEqual([client.session.libName, client.session.libVersion], ['ioredis', '5.0'])
  assert.equal(client.request('CLIENT SETINFO foo 1'), "-ERR Unrecognized option 'foo'")
})

test('CLIENT REPLY suppresses the next reply, or all of them', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('CLIENT REPLY SKIP'), '')
  assert.equal(client.request('CLIENT REPLY SKIP'), '')
  assert.equal(client.request('PING'), '')
  assert.equal(client.request('PING'), '+PONG')
  assert.equal(
    client.requestAll('CLIENT REPLY OFF', 'PING', 'CLIENT REPLY FOO', 'CLIENT REPLY SKIP', 'PING', 'PING'),
    '',
  )
  assert.equal(client.request('CLIENT REPLY ON'), '+OK')
  assert.equal(client.request('CLIENT REPLY FOO'), '-ERR syntax error')
})

test('CLIENT PAUSE suspends writes or all requests until its end; a second pause never shortens it', () => {
  const world = new SessionHarness()
  const [client, writer] = [world.client(), world.client()]
  assert.equal(client.request('CLIENT PAUSE 1000 WRITE'), '+OK')
  client.request('CLIENT PAUSE 10 WRITE')
  assert.equal(world.node.pausedUntilMs, world.nowMs + 1000)
  assert.equal(writer.request('GET k'), '$-1')
  assert.equal(writer.request('SET k v'), '')
  assert.ok(writer.connection.isBlocked)
  assert.equal(world.node.clients.heldCount, 1)
  client.request('CLIENT PAUSE 10 ALL')
  assert.equal(world.node.pausesWritesOnly, false)
  client.request('CLIENT UNPAUSE')
  world.endPause()
  assert.equal(writer.read(), '+OK')
  assert.ok(!writer.connection.isBlocked)
  assert.equal(client.request('CLIENT PAUSE 0'), '+OK')
  assert.equal(client.request('CLIENT PAUSE 9223372036854775807'), '-ERR timeout is out of range')
  assert.equal(world.node.pausedUntilMs, 0)
  assert.equal(client.request('CLIENT PAUSE -1'), '-ERR timeout is negative')
  assert.equal(client.request('CLIENT PAUSE 1.5'), '-ERR timeout is not an integer or out of range')
  assert.equal(client.request('CLIENT PAUSE x FOO'), '-ERR CLIENT PAUSE mode must be WRITE or ALL')
  assert.match(
    client.request('CLIENT PAUSE 1 ALL x'),
    /^-ERR unknown subcommand or wrong number of arguments for 'PAUSE'/,
  )
})

test('CLIENT UNBLOCK returns whether the client was blocked', () => {
  const client = new SessionHarness().client()
  assert.equal(client.request('CLIENT UNBLOCK 1'), ':0')
  assert.equal(client.request('CLIENT UNBLOCK 77 ERROR'), ':0')
  assert.equal(client.request('CLIENT UNBLOCK x'), '-ERR value is not an integer or out of range')
  assert.equal(
    client.request('CLIENT UNBLOCK 1 FOO'),
    '-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR',
  )
})

test('MONITOR shows requests with escaped bytes and without passwords', () => {
  const world = new SessionHarness()
  const [monitor, client] = [world.client(), world.client()]
  assert.equal(monitor.request('MONITOR'), '+OK')
  assert.equal(monitor.request('MONITOR'), '')
  client.request('SET', Buffer.from('a"\\\n\r\t\x07\x08\x00\xffz', 'latin1'), "it's")
  assert.equal(
    monitor.read(),
    '+1700000000.123000 [0 127.0.0.1:50002] "SET" "a\\"\\\\\\n\\r\\t\\a\\b\\x00\\xffz" "it\'s"',
  )
  client.request('HELLO 2 AUTH default secret SETNAME x')
  assert.match(monitor.read(), /"HELLO" "2" "AUTH" "\(redacted\)" "\(redacted\)" "SETNAME" "x"$/)
  client.request('AUTH default secret')
  assert.match(monitor.read(), /"AUTH" "\(redacted\)" "\(redacted\)"$/)
  client.request('CLIENT LIST')
  assert.equal(monitor.read(), '')
  monitor.request('RESET')
  client.request('GET a')
  assert.equal(monitor.read(), '')
})

test('a MONITOR entry is always one line', () => {
  const lineOf = (arg: Buffer | string): string =>
    String(monitorLine(3, 'lua', {}, Args.from('GET', arg), 1000.5))
  assert.match(lineOf(Buffer.from(Array.from({ length: 256 }, (_, byte) => byte))), /^[ -~]+\r\n$/)
  assert.equal(lineOf('a'), '+1.000500 [3 lua] "GET" "a"\r\n')
  assert.equal(
    lineOf(Buffer.from('\\"\n\r\t\x07\b\x00\x1f ~\x7f\xff', 'latin1')),
    `${String.raw`+1.000500 [3 lua] "GET" "\\\"\n\r\t\a\b\x00\x1f ~\x7f\xff"`}\r\n`,
  )
})

test('secret arguments are recognized for each command', () => {
  const table = new CommandTable(families)
  const secrets = (...words: string[]) => {
    const args = Args.from(...words)
    return words.filter((_, i) => isSecretArgument(table.specOf(args)!, args, i)).join(' ')
  }
  assert.equal(secrets('AUTH', 'p'), 'p')
  assert.equal(secrets('hello', '3', 'SETNAME', 'n', 'AUTH', 'u', 'p'), 'u p')
  assert.equal(secrets('HELLO', '3', 'SETNAME', 'AUTH', 'x', 'y'), '')
  assert.equal(secrets('CONFIG', 'SET', 'port', '1', 'requirepass', 'p'), 'p')
  assert.equal(secrets('ACL', 'SETUSER', 'u', '>p'), 'u >p')
  assert.equal(secrets('SET', 'requirepass', 'p'), '')
})

for (const command of ['WATCH', 'SUBSCRIBE']) {
  test(`the memory of a client includes the overhead of each name in ${command}`, () => {
    const client = new SessionHarness().client()
    client.request(`${command} ${Array.from({ length: 1000 }, (_, i) => i).join(' ')}`)
    assert.ok(memoryOf(client.session) > 1000 * 300)
  })
}
