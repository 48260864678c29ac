/*
 * Tests users loaded from files, user limits, and a node that has not yet synced with its mesh. ACL rules are tested in
 * test/conformance/scripts/acl.ts.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { loadConfig } from '../../src/config/index.ts'
import { weaknessesOf } from '../../src/config/weaknesses.ts'
import { UsedSignatures } from '../../src/mesh/used-signatures.ts'
import { beginLogin } from '../../src/session/logins.ts'
import { RULES_MAX } from '../../src/users/user.ts'
import { NodeStage } from '../commands/node-stage.ts'

function stageOf(files: Record<string, string>): NodeStage {
  const { config, errors } = loadConfig({
    argv: ['redis.conf'],
    environment: {},
    readFile: (path) => files[path]!,
  })
  assert.deepEqual(errors, [])
  const stage = new NodeStage({}, config, files)
  stage.node.state.configFile = 'redis.conf'
  return stage
}

test('CONFIG REWRITE writes the users, and a node starts with them', () => {
  const stage = stageOf({ 'redis.conf': 'user a on ">two words" (+get ~a*)\nmaxclients 9\nuser b off\n' })
  stage.say('ACL', 'DELUSER', 'b')
  stage.say('ACL', 'SETUSER', 'c', '~"quoted\\', '+set')
  assert.equal(stage.say('CONFIG', 'REWRITE'), '+OK\r\n')
  const next = stageOf({ 'redis.conf': stage.files.get('redis.conf')! })
  assert.equal(next.say('ACL', 'LIST'), stage.say('ACL', 'LIST'))
  assert.equal(next.say('AUTH', 'a', 'two words'), '+OK\r\n')
})

test('ACL LOAD replaces all users, or none if a line is invalid, and ACL SAVE writes them', () => {
  const stage = stageOf({ 'redis.conf': 'aclfile users.acl', 'users.acl': '# users\nuser a on >p\n' })
  stage.say('ACL', 'SETUSER', 'b')
  assert.equal(stage.say('ACL', 'SAVE'), '+OK\r\n')
  assert.match(stage.files.get('users.acl')!, /^user a on #\w{64} .*\nuser b off .*\n$/)
  stage.files.set('users.acl', 'user c on\nuser d password\n')
  assert.match(stage.say('ACL', 'LOAD'), /^-ERR users.acl:2: Syntax error\. WARNING/)
  stage.files.set('users.acl', 'user default off\n')
  assert.match(stage.say('ACL', 'LOAD'), /no user who can log in/)
  stage.files.set('users.acl', 'user c on\n')
  assert.equal(stage.say('ACL', 'LOAD'), '+OK\r\n')
  assert.equal(stage.say('ACL', 'USERS'), '*2\r\n$1\r\nc\r\n$7\r\ndefault\r\n')
})

test('an invalid user prevents startup, and the error quotes no rule', () => {
  const errorOf = (text: string) => stageOf({ 'redis.conf': text }).node.state.users.startError
  assert.equal(errorOf('user a on\nuser b hunter2'), 'user 2 of the configuration: Syntax error')
  assert.match(errorOf('user a\nuser a')!, /defined twice/)
  assert.match(errorOf('user a\naclfile x')!, /one place/)
  assert.match(errorOf('aclfile x')!, /cannot be read/)
})

test('a change that would lock everybody out is refused', () => {
  const stage = new NodeStage()
  for (const rule of ['off', 'resetpass', '-acl|setuser', 'reset'])
    assert.match(stage.say('ACL', 'SETUSER', 'default', rule), /no user who can log in/, rule)
  stage.say('ACL', 'SETUSER', 'boss', 'on', '>p', '+@all')
  assert.equal(stage.say('ACL', 'SETUSER', 'default', 'off'), '+OK\r\n')
  assert.match(stage.say('ACL', 'DELUSER', 'boss'), /no user who can log in/)
})

test('rules, users, the ACL log and used signatures have limits', () => {
  const stage = new NodeStage({ 'acllog-max-len': '2' })
  const { users } = stage.node.state
  assert.match(
    stage.say('ACL', 'SETUSER', 'u', ...Array<string>(RULES_MAX + 1).fill('on')),
    /at most \d+ rules/,
  )
  assert.match(stage.say('ACL', 'SETUSER', 'u', `~${'x'.repeat(70_000)}`), /at most \d+ bytes/)
  users.catalog.bytesMax = 1
  assert.match(stage.say('ACL', 'SETUSER', 'u'), /reached its user limit/)
  for (const name of ['a', 'b', 'c'.repeat(9000)]) stage.say('AUTH', name, 'p')
  assert.deepEqual(
    users.log.entries.map(({ userName }) => userName.length),
    [1024, 1],
  )

  let nowMs = 1_000_000
  const signatures = new UsedSignatures(() => nowMs)
  signatures.countMax = 1
  const found: string[] = []
  const use = (byte: number): void => signatures.use(nowMs, Buffer.alloc(32, byte), (one) => found.push(one))
  use(1)
  use(2)
  nowMs += 62_000
  use(2)
  assert.deepEqual(found, ['new', 'unknown', 'new'])
})

test('until a node has received the users, it admits only local connections by an administrator from its file', () => {
  const stage = stageOf({ 'redis.conf': 'requirepass top\nuser app on >p +get ~*' })
  const { session } = stage
  const { state } = stage.node
  state.users.isKnown = false
  state.users.refresh()
  const say = (remoteAddress: string, ...words: string[]): string => {
    Object.assign(session, { connection: { ...session.connection, remoteAddress } })
    beginLogin(state, session)
    stage.monotonicUs += 11e6
    return stage.say(...words)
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
  const { node, session } = stageOf({ 'redis.conf': 'requirepass top\nuser app on\nuser former off' })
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
  const stage = stageOf({ 'redis.conf': 'user a on >p' })
  const { config, users } = stage.node.state
  const texts = (): string => String(weaknessesOf(config, users.facts).map(({ text }) => text))
  assert.equal(texts(), '')
  stage.say('ACL', 'SETUSER', 'a', 'nopass')
  stage.say('ACL', 'SETUSER', 'default', '>top')
  assert.match(texts(), /the user a needs no password.*would undo/)
  stage.say('CONFIG', 'REWRITE')
  assert.doesNotMatch(texts(), /would undo/)
})

test("the authenticator's result for a refused AUTH does not carry over to the next one", () => {
  const stage = new NodeStage()
  stage.say('ACL', 'SETUSER', 'app', 'on', '+@all')
  const decisions: (() => void)[] = []
  stage.node.state.authenticator = ({ password }, decide) =>
    void decisions.push(() => decide(password === 'right' ? 'app' : undefined))
  const logIn = (password: string): string => {
    const early = stage.say('AUTH', 'anybody', password)
    decisions.shift()?.()
    return early + stage.say('PING')
  }
  stage.say('SUBSCRIBE', 'news')
  assert.match(logIn('right'), /^-ERR Can't execute 'auth'/)
  stage.say('UNSUBSCRIBE')
  assert.match(logIn('wrong'), /^-WRONGPASS/)
})

test('a password in a file may have the byte 0xa0, as the UTF-8 of à does', () => {
  const password = '\xc3\xa0-voil\xc3\xa0'
  const stage = stageOf({
    'redis.conf': `aclfile users.acl\r\nrequirepass ${password}\r\n`,
    'users.acl': ` user a on >${password}\r\n`,
  })
  assert.equal(stage.say('AUTH', password), '+OK\r\n')
  assert.equal(stage.say('AUTH', 'a', password), '+OK\r\n')
})

function keyPatterns(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `~k${i}`)
}

test('a user whose stored form would have too many rules is refused', () => {
  const stage = stageOf({ 'redis.conf': 'aclfile users.acl', 'users.acl': '' })
  for (const rules of [
    ['on', '>p', '+@all', ...keyPatterns(RULES_MAX - 3)],
    Array<string>(2000).fill('(~k)'),
  ]) {
    assert.match(stage.say('ACL', 'SETUSER', 'big', ...rules), /at most \d+ rules/)
    stage.files.set('users.acl', `user big ${rules.join(' ')}`)
    assert.match(stage.say('ACL', 'LOAD'), /at most \d+ rules/)
  }
  assert.doesNotMatch(stage.say('ACL', 'USERS'), /big/)
})

test('requirepass gives a password to a default user that has the maximum number of rules', () => {
  const stage = stageOf({ 'redis.conf': `user default on &* +@all ${keyPatterns(RULES_MAX - 3).join(' ')}` })
  stage.node.state.users.restart(stage.wallMs, true)
  assert.equal(stage.say('CONFIG', 'SET', 'requirepass', 'new'), '+OK\r\n')
  assert.equal(stage.say('AUTH', 'new'), '+OK\r\n')
})
