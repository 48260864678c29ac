/*
 * Tests users loaded from files, user limits, and a node that has not yet synced with its mesh. ACL rules are tested in
 * test/system/conformance/scripts/acl.ts.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { loadConfig } from '../../../../src/config/index.ts'
import { weaknessesOf } from '../../../../src/config/weaknesses.ts'
import { UsedSignatures } from '../../../../src/mesh/services/catalogs/used-signatures.ts'
import { beginLogin } from '../../../../src/redis/session/logins.ts'
import { RULES_MAX } from '../../../../src/redis/users/user.ts'
import { NodeHarness } from '../commands/node-harness.ts'

function createHarness(files: Record<string, string>): NodeHarness {
  const { config, errors } = loadConfig({
    argv: ['redis.conf'],
    environment: {},
    readFile: (path) => files[path]!,
  })
  assert.deepEqual(errors, [])
  const harness = new NodeHarness({}, config, files)
  harness.node.state.configFile = 'redis.conf'
  return harness
}

test('CONFIG REWRITE writes the users, and a node starts with them', () => {
  const harness = createHarness({
    'redis.conf': 'user a on ">two words" (+get ~a*)\nmaxclients 9\nuser b off\n',
  })
  harness.run('ACL', 'DELUSER', 'b')
  harness.run('ACL', 'SETUSER', 'c', '~"quoted\\', '+set')
  assert.equal(harness.run('CONFIG', 'REWRITE'), '+OK\r\n')
  const next = createHarness({ 'redis.conf': harness.files.get('redis.conf')! })
  assert.equal(next.run('ACL', 'LIST'), harness.run('ACL', 'LIST'))
  assert.equal(next.run('AUTH', 'a', 'two words'), '+OK\r\n')
})

test('ACL LOAD replaces all users, or none if a line is invalid, and ACL SAVE writes them', () => {
  const harness = createHarness({ 'redis.conf': 'aclfile users.acl', 'users.acl': '# users\nuser a on >p\n' })
  harness.run('ACL', 'SETUSER', 'b')
  assert.equal(harness.run('ACL', 'SAVE'), '+OK\r\n')
  assert.match(harness.files.get('users.acl')!, /^user a on #\w{64} .*\nuser b off .*\n$/)
  harness.files.set('users.acl', 'user c on\nuser d password\n')
  assert.match(harness.run('ACL', 'LOAD'), /^-ERR users.acl:2: Syntax error\. WARNING/)
  harness.files.set('users.acl', 'user default off\n')
  assert.match(harness.run('ACL', 'LOAD'), /no user who can log in/)
  harness.files.set('users.acl', 'user c on\n')
  assert.equal(harness.run('ACL', 'LOAD'), '+OK\r\n')
  assert.equal(harness.run('ACL', 'USERS'), '*2\r\n$1\r\nc\r\n$7\r\ndefault\r\n')
})

test('database rules are read from an ACL file, and written to it', () => {
  const line = 'user a on nopass ~* resetchannels db=3,5 +@all -@admin (resetchannels resetdbs -@all)\n'
  const harness = createHarness({ 'redis.conf': 'aclfile users.acl', 'users.acl': line })
  harness.files.delete('users.acl')
  assert.equal(harness.run('ACL', 'SAVE'), '+OK\r\n')
  assert.equal(harness.files.get('users.acl'), line)
  harness.run('AUTH', 'a', 'x')
  assert.equal(harness.session.database, 3)
})

test('an invalid user prevents startup, and the error quotes no rule', () => {
  const errorOf = (text: string) => createHarness({ 'redis.conf': text }).node.state.users.startError
  assert.equal(errorOf('user a on\nuser b hunter2'), 'user 2 of the configuration: Syntax error')
  assert.match(errorOf('user a\nuser a')!, /defined twice/)
  assert.match(errorOf('user a\naclfile x')!, /one place/)
  assert.match(errorOf('aclfile x')!, /cannot be read/)
})

test('a change that would lock everybody out is refused', () => {
  const harness = new NodeHarness()
  for (const rule of ['off', 'resetpass', '-acl|setuser', 'reset'])
    assert.match(harness.run('ACL', 'SETUSER', 'default', rule), /no user who can log in/, rule)
  harness.run('ACL', 'SETUSER', 'boss', 'on', '>p', '+@all')
  assert.equal(harness.run('ACL', 'SETUSER', 'default', 'off'), '+OK\r\n')
  assert.match(harness.run('ACL', 'DELUSER', 'boss'), /no user who can log in/)
})

test('rules, users, the ACL log and used signatures have limits', () => {
  const harness = new NodeHarness({ 'acllog-max-len': '2' })
  const { users } = harness.node.state
  assert.match(
    harness.run('ACL', 'SETUSER', 'u', ...Array<string>(RULES_MAX + 1).fill('on')),
    /at most \d+ rules/,
  )
  assert.match(harness.run('ACL', 'SETUSER', 'u', `~${'x'.repeat(70_000)}`), /at most \d+ bytes/)
  users.catalog.bytesMax = 1
  assert.match(harness.run('ACL', 'SETUSER', 'u'), /reached its user limit/)
  for (const name of ['a', 'b', 'c'.repeat(9000)]) harness.run('AUTH', name, 'p')
  assert.deepEqual(
    users.log.entries.map(({ userName }) => userName.length),
    [1024, 1],
  )

  let nowMs = 1_000_000
  const usedSignatures = new UsedSignatures(harness.node.state.memory, () => nowMs)
  usedSignatures.countMax = 1
  const found: string[] = []
  const use = (byte: number): void =>
    usedSignatures.use('http-token', nowMs, Buffer.alloc(32, byte), (one) => found.push(one))
  use(1)
  use(2)
  nowMs += 62_000
  use(2)
  assert.deepEqual(found, ['new', 'unknown', 'new'])
})

test('until a node has received the users, it admits only local connections by an administrator from its file', () => {
  const harness = createHarness({ 'redis.conf': 'requirepass top\nuser app on >p +get ~*' })
  const { session } = harness
  const { state } = harness.node
  state.users.isKnown = false
  state.users.refresh()
  const say = (remoteAddress: string, ...args: string[]): string => {
    Object.assign(session, { connection: { ...session.connection, remoteAddress } })
    beginLogin(state, session)
    harness.monotonicUs += 11e6
    return harness.run(...args)
  }
  assert.equal(say('127.0.0.1:1', 'AUTH', 'top'), '+OK\r\n')
  assert.equal(say('127.0.0.1:1', 'AUTH', 'app', 'p'), '', 'the request is held at first')
  assert.match(say('127.0.0.1:1', 'AUTH', 'app', 'p'), /^-LOADING/)
  assert.match(say('192.0.2.77:1', 'AUTH', 'top'), /^-LOADING/)

  say('127.0.0.1:1', 'AUTH', 'top')
  state.clients.add(session)
  state.config.set('requirepass', 'changed while the node was away')
  assert.equal(session.isClosing, true)
})

test('a certificate authenticates its client as the user of the same name, if that user is enabled', () => {
  const { node, session } = createHarness({ 'redis.conf': 'requirepass top\nuser app on\nuser former off' })
  const loginOf = (certificateName: string): unknown[] => {
    Object.assign(session, { connection: { ...session.connection, certificateName } })
    beginLogin(node.state, session)
    return [session.user.name, session.isAuthenticated]
  }
  assert.deepEqual(['app', 'former', 'nobody'].map(loginOf), [
    ['app', true],
    ['default', false],
    ['default', false],
  ])
})

test('doctor reports users without a password, and users that a full restart would revert', () => {
  const harness = createHarness({ 'redis.conf': 'user a on >p' })
  const { config, users } = harness.node.state
  const texts = (): string => String(weaknessesOf(config, users.summary).map(({ text }) => text))
  assert.equal(texts(), '')
  harness.run('ACL', 'SETUSER', 'a', 'nopass')
  harness.run('ACL', 'SETUSER', 'default', '>top')
  assert.match(texts(), /the user a needs no password.*would undo/)
  harness.run('CONFIG', 'REWRITE')
  assert.doesNotMatch(texts(), /would undo/)
})

test("the authenticator's result for a refused AUTH does not carry over to the next one", () => {
  const harness = new NodeHarness()
  harness.run('ACL', 'SETUSER', 'app', 'on', '+@all')
  const decisions: (() => void)[] = []
  harness.node.state.authenticator = ({ password }, decide) =>
    void decisions.push(() => decide(password === 'right' ? 'app' : undefined))
  const logIn = (password: string): string => {
    const early = harness.run('AUTH', 'anybody', password)
    decisions.shift()?.()
    return early + harness.run('PING')
  }
  harness.run('SUBSCRIBE', 'news')
  assert.match(logIn('right'), /^-ERR Can't execute 'auth'/)
  harness.run('UNSUBSCRIBE')
  assert.match(logIn('wrong'), /^-WRONGPASS/)
})

test('a password in a file may have the byte 0xa0, as the UTF-8 of à does', () => {
  const password = '\xc3\xa0-voil\xc3\xa0'
  const harness = createHarness({
    'redis.conf': `aclfile users.acl\r\nrequirepass ${password}\r\n`,
    'users.acl': ` user a on >${password}\r\n`,
  })
  assert.equal(harness.run('AUTH', password), '+OK\r\n')
  assert.equal(harness.run('AUTH', 'a', password), '+OK\r\n')
})

function keyPatterns(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `~k${i}`)
}

test('a user whose stored form would have too many rules is refused', () => {
  const harness = createHarness({ 'redis.conf': 'aclfile users.acl', 'users.acl': '' })
  for (const rules of [
    ['on', '>p', '+@all', ...keyPatterns(RULES_MAX - 3)],
    Array<string>(2000).fill('(~k)'),
  ]) {
    assert.match(harness.run('ACL', 'SETUSER', 'big', ...rules), /at most \d+ rules/)
    harness.files.set('users.acl', `user big ${rules.join(' ')}`)
    assert.match(harness.run('ACL', 'LOAD'), /at most \d+ rules/)
  }
  assert.doesNotMatch(harness.run('ACL', 'USERS'), /big/)
})

test('requirepass gives a password to a default user that has the maximum number of rules', () => {
  const harness = createHarness({
    'redis.conf': `user default on &* +@all ${keyPatterns(RULES_MAX - 3).join(' ')}`,
  })
  harness.node.state.users.restart(harness.wallMs, true)
  assert.equal(harness.run('CONFIG', 'SET', 'requirepass', 'new'), '+OK\r\n')
  assert.equal(harness.run('AUTH', 'new'), '+OK\r\n')
})
