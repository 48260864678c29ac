/*
 * Tests where the database rules depart from Valkey: home databases and confinement. The rules themselves are compared
 * with Valkey in test/system/conformance/scripts/acl-databases.ts.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { loadConfig } from '../../../../src/config/index.ts'
import { beginLogin } from '../../../../src/redis/session/logins.ts'
import { restrictUser, type User } from '../../../../src/redis/users/user.ts'
import { NodeHarness } from '../commands/node-harness.ts'

const OK = '+OK\r\n'
const NO_DATABASE = '-NOPERM No permissions to access database\r\n'
const APPLICATION = 'on nopass ~* &* +@all -@admin'

function createHarness(users: Record<string, string>, argv: string[] = []) {
  const harness = new NodeHarness({}, loadConfig({ argv, environment: {}, readFile: () => '' }).config)
  const run = (request: string): string => harness.runList(request.split(' '))
  for (const [name, rules] of Object.entries(users)) assert.equal(run(`ACL SETUSER ${name} ${rules}`), OK)
  return { node: harness.node, run, session: harness.session }
}

function userOf(rules: string): User {
  const { users } = new NodeHarness().node.state
  assert.equal(users.set('u', rules.split(' ')), undefined)
  return users.get('u')!
}

test('a user with a database rule is confined unless it has every admin command', () => {
  for (const [rules, homeDatabase, isConfined] of [
    ['+@all -@admin', 0, false],
    ['+ping', 0, false],
    ['+@all db=3', 3, false],
    ['+@all -@admin db=7,3', 3, true],
    ['+@all -@admin +monitor db=3', 3, true],
    ['+@all -debug db=3', 3, true],
    ['+@pubsub db=3', 3, true],
    ['(db=3 ~* +@read)', 3, true],
    ['+@read db=3 (+ping +sync)', 3, true],
    ['+@read db=3 (+get db=1)', 1, true],
    ['+@read db=3 (+get ~shared:*)', 0, false],
    ['+@read resetdbs', 0, true],
    ['+@read db=35', 0, true],
  ] as const) {
    const user = userOf(rules)
    assert.deepEqual([user.homeDatabase, user.isConfined], [homeDatabase, isConfined], rules)
  }
  assert.equal(userOf('+@read db=35').mayUseDatabase(3), false)
  assert.equal(userOf('+@read db=3').mayUseDatabase(35), false)
})

test('the user of an edge key limits the databases of its clients', () => {
  const user = restrictUser(userOf('+@all db=1,2,3'), userOf('+@read db=2,3,4'))
  assert.deepEqual([user.homeDatabase, user.isConfined], [2, true])
  assert.deepEqual([1, 2, 3, 4].map(user.mayUseDatabase), [false, true, true, false])
})

test("a login moves a client to its user's lowest database, unless it has selected one other than 0", () => {
  const { run, session } = createHarness({ three: `${APPLICATION} db=3,4`, five: `${APPLICATION} db=5` })
  for (const [request, database] of [
    ['AUTH three x', 3],
    ['SELECT 0', 3],
    ['HELLO 2 AUTH five x', 5],
    ['AUTH nobody x', 5],
    ['AUTH default x', 0],
    ['SELECT 0', 0],
    ['AUTH three x', 3],
    ['SELECT 4', 4],
    ['AUTH three x', 4],
    ['AUTH five x', 4],
    ['RESET', 0],
    ['AUTH five x', 5],
  ] as const) {
    run(request)
    assert.equal(session.database, database, request)
  }
})

test('the default user, a certificate and an authenticator also lead to the home database', () => {
  const { node, run, session } = createHarness({ default: 'db=2', app: `${APPLICATION} db=3` })
  const databaseWith = (certificateName: string): number => {
    Object.assign(session, { connection: { ...session.connection, certificateName } })
    beginLogin(node.state, session)
    return session.database
  }
  assert.deepEqual(['app', ''].map(databaseWith), [3, 2])
  node.state.authenticator = (_credentials, done) => done('app')
  assert.equal(run('AUTH somebody token'), '')
  assert.equal(run('AUTH somebody token'), OK)
  assert.equal(session.database, 3)
})

test('a user whose databases do not exist can use none', () => {
  const { run } = createHarness({ app: `${APPLICATION} db=5` }, ['--databases', '4'])
  run('AUTH app x')
  assert.equal(run('SET k v'), NO_DATABASE)
})

test('MOVE, COPY and CLUSTER GETKEYSINSLOT need the selected database, and COPY needs each that it names', () => {
  const { run } = createHarness({ app: `${APPLICATION} db=3` })
  for (const request of ['SELECT 5', 'SET k v', 'AUTH app x']) run(request)
  for (const request of [
    'MOVE k 3',
    'COPY k c DB 3',
    'CLUSTER GETKEYSINSLOT 1 1',
    'CLUSTER COUNTKEYSINSLOT 1',
  ])
    assert.equal(run(request), NO_DATABASE, request)
  run('SELECT 3')
  assert.equal(run('COPY k c REPLACE DB 3 DB 0'), NO_DATABASE)
  assert.match(run('INFO stats'), /acl_access_denied_db:5\r/)
})

test('a confined user is refused the commands by which it could escape, even if a rule allows them', () => {
  const { node, run } = createHarness({
    root: 'on nopass ~* +@all -shutdown db=3',
    selector: `${APPLICATION} db=3 (+acl +config +sync +debug|digest +function +migrate ~*)`,
    administrator: 'on nopass ~* +@all db=3',
  })
  const escapes = [
    'ACL SETUSER root alldbs',
    'ACL LIST',
    'CONFIG GET requirepass',
    'CONFIG SET requirepass x',
    'SYNC',
    'DEBUG DIGEST',
    'FUNCTION LOAD REPLACE x',
    'FUNCTION DELETE x',
    'FUNCTION STATS',
    'MIGRATE localhost 6379 k 0 1',
  ]
  for (const name of ['root', 'selector']) {
    run(`AUTH ${name} x`)
    for (const request of escapes) assert.match(run(request), /^-NOPERM/, request)
    assert.equal(node.state.users.may(node.state.users.get(name)!, 'sync'), false)
  }
  run('AUTH administrator x')
  assert.equal(run('ACL SETUSER root alldbs'), OK)
})

test('a change that would confine the last administrator is refused', () => {
  assert.match(createHarness({}).run('ACL SETUSER default db=3 -debug'), /no user who can log in/)
})

test('a user without a database rule is shown as in Redis', () => {
  const { run } = createHarness({ app: 'db=3 alldbs (alldbs +get)' })
  assert.doesNotMatch(run('ACL LIST') + run('ACL GETUSER app'), /alldbs|databases/)
})
