/*
 * Tests ACL users in a mesh: one user set for all nodes, enforcement on every request path, returning nodes, and edge
 * keys.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { headOf, requestBody } from '../../../../src/mesh/routing/forwarding/forward-codec.ts'
import { CatalogSync } from '../../../../src/mesh/services/catalogs/catalog-sync.ts'
import { ADMIN, NO_AUTH, NOSCRIPT } from '../../../../src/redis/commands/command.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { Catalog } from '../../../../src/redis/scripting/catalog.ts'
import { textOf } from '../../../../src/redis/users/user.ts'
import { Verbs } from '../../../../src/transport/verb-handlers.ts'
import { isOpenToEdgeKeys, verbs } from '../../../../src/transport/verbs.ts'
import { connect, createClientFixture } from '../../fixtures/client-fixture.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes, forge } from '../../harness/edge-nodes.ts'
import { giveAclFile } from '../../workloads/catalog-changes.ts'

const NO_COMMAND = /no permissions to run the '|no permission to execute/

function wordsOf({ arity, fullName }: CommandSpec): string[] {
  const args = fullName.split('|')
  while (args.length < Math.abs(arity)) args.push('1')
  return args
}

function namesAt({ node }: DataNode): string {
  return String(node.state.users.all().map(({ name }) => name))
}

test('a user without permission is refused every command: direct, forwarded, in MULTI and in a script', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const admin = at(primary)
  const rows = mesh.nodes[0]!.node.table.byNumber.filter(
    (row) => (row.flags & NO_AUTH) === 0 && row.acceptsCount(wordsOf(row).length) && (row.run ?? row.serve),
  )
  assert.ok(rows.length > 300)
  admin.call('ACL SETUSER u on >p ~* &*')
  const clients = [at(primary), at(replica)]
  for (const client of clients) client.call('AUTH u p')
  for (const row of rows) {
    const args = wordsOf(row)
    assert.match(admin.call(`ACL SETUSER u +@all -${row.fullName}`), /OK/)
    for (const { call } of clients) {
      assert.match(call(args), NO_COMMAND, row.fullName)
      if ((row.flags & (NOSCRIPT | ADMIN)) === 0)
        assert.match(
          call(['EVAL', 'return redis.call(unpack(ARGV))', '0', ...args]),
          NO_COMMAND,
          row.fullName,
        )
      if (row.group === 'transactions') continue
      call('MULTI')
      assert.match(call(args), NO_COMMAND, row.fullName)
      assert.match(call('EXEC'), /EXECABORT/, row.fullName)
    }
  }
})

test('a SELECT that is refused only at EXEC does not change the database of the client', () => {
  const { at, primary, replica } = createClientFixture()
  const admin = at(primary)
  for (const { call } of [at(primary), at(replica)]) {
    admin.call('ACL SETUSER u on >p ~* +@all')
    for (const request of ['AUTH u p', 'MULTI', 'SELECT 1', 'SET k v', 'SELECT 2']) call(request)
    assert.match(admin.call('ACL SETUSER u -select +select|1'), /OK/)
    assert.match(call('EXEC'), /OK.*OK.*NOPERM/s)
    assert.match(call('CLIENT INFO'), / db=1 /)
  }
})

test("a request that is split by node is refused as a whole, and a forwarded script carries its user's rules", () => {
  const { at, mesh } = createClientFixture(() => ({ placement: 'sharded' }))
  const admin = at(0)
  admin.call('ACL SETUSER u on >p +@all -incr ~a*')
  const client = at(0)
  client.call('AUTH u p')
  const keys = ['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'a7', 'a8']
  assert.match(client.call(['MSET', ...keys.flatMap((key) => [key, '1']), 'b', '1']), /NOPERM/)
  assert.match(admin.call('DBSIZE'), /\b0$/)
  const script = "return redis.call('incr', KEYS[1])"
  const sha = /[0-9a-f]{40}/.exec(client.call(['SCRIPT', 'LOAD', script]))![0]
  // The script source is resent to the primaries after their -NOSCRIPT.
  for (const { node } of mesh.up.slice(1)) node.state.scripting.cache.catalog.clear(mesh.world.nowMs)
  for (const key of keys) assert.match(client.call(['EVALSHA', sha, '1', key]), NO_COMMAND)
  assert.match(client.call('XREADGROUP COUNT 1 GROUP g STREAMS STREAMS b >'), /NOPERM/)
  assert.match(admin.call('ACL LOG 100'), /lua.*incr/s)
})

test('a transaction that deletes its own user inside MULTI runs to its end, and nothing runs after it', () => {
  const { at, mesh, primary, replica } = createClientFixture()
  const admin = at(primary)
  for (const number of [primary, replica]) {
    admin.call('ACL SETUSER u on >p +@all ~*')
    const client = at(number)
    for (const args of ['AUTH u p', 'MULTI', 'SET k first', 'ACL DELUSER u', 'SET k last']) client.call(args)
    client.write(Buffer.from('EXEC\r\nSET k after\r\n'))
    runUntil(mesh, 'the client is closed', () => client.state.isClosed)
    assert.match(admin.call('GET k'), /last/)
  }
})

test('a change at any node reaches all nodes, ends the sessions of a deleted user, and needs a majority', () => {
  const { at, mesh, other, primary, replica } = createClientFixture()
  assert.match(at(replica).call('ACL SETUSER u on >p +@all ~*'), /OK/)
  assert.deepEqual(mesh.up.map(namesAt), ['default,u', 'default,u', 'default,u'])
  const [blocked, queuing] = [at(other), at(primary)]
  for (const client of [blocked, queuing]) assert.match(client.call('AUTH u p'), /OK/)
  blocked.send('BLPOP jobs 0')
  queuing.call('MULTI')
  const admin = at(replica)
  assert.match(admin.call('ACL DELUSER u'), /1/)
  runUntil(mesh, 'both are closed', () => blocked.state.isClosed && queuing.state.isClosed)
  admin.call('RPUSH jobs one')
  assert.match(admin.call('LLEN jobs'), /1/)
  assert.match(admin.call('ACL SETUSER default -acl'), /no user who can log in/)
  for (const number of [primary, other]) mesh.crash(number, false)
  mesh.world.runFor(3000)
  assert.match(admin.call('ACL SETUSER v'), /NOREPLICAS ACL changes all nodes/)
})

test('a node that restarts with an old file admits no deleted user, even before it has synced with the mesh', () => {
  const { at, mesh, other, replica } = createClientFixture(() => ({
    user: 'old on >p +@all ~*\nkept on >p +ping',
  }))
  at(replica).call('ACL DELUSER old')
  mesh.crash(other, false)
  mesh.isolate(mesh.addresses[other]!, true)
  mesh.start(other)
  mesh.world.runFor(100)
  assert.match(at(other).call('AUTH old p'), /LOADING this node has not received the users/)
  assert.match(at(other).call('GET k'), /LOADING/)
  assert.match(at(other).call('PING'), /PONG/)
  mesh.isolate(mesh.addresses[other]!, false)
  runUntilStable(mesh)
  assert.match(at(other).call('AUTH old p'), /WRONGPASS/)
  assert.match(at(other).call('AUTH kept p'), /OK/)
})

test('the file of the most recently started node defines the users on all nodes', () => {
  let user = 'a on >p\nb on >p'
  const { at, mesh, other } = createClientFixture(() => ({ user }))
  at(other).call('ACL SETUSER c')
  user = 'b on >q'
  mesh.crash(other, false)
  mesh.world.runFor(100)
  mesh.start(other)
  runUntilStable(mesh)
  assert.deepEqual(mesh.up.map(namesAt), ['b,c,default', 'b,c,default', 'b,c,default'])
})

test('a node that was away during ACL LOAD does not bring back its older file', () => {
  const { at, mesh, other, replica } = createClientFixture(() => ({ user: 'a on >p\nb on >p' }))
  mesh.crash(other, false)
  giveAclFile(mesh.nodes[replica]!, 'user b on nopass')
  assert.equal(at(replica).call('ACL LOAD'), '+OK')
  mesh.start(other)
  runUntilStable(mesh)
  assert.deepEqual(mesh.up.map(namesAt), ['b,default', 'b,default', 'b,default'])
  assert.ok(mesh.up.every(({ node }) => node.state.users.get('b')!.needsNoPassword))
})

test('a user that deletes itself gets its reply, and is disconnected', () => {
  const { at, mesh, replica } = createClientFixture()
  const client = at(replica)
  client.call('ACL SETUSER u on >p +@all')
  client.call('AUTH u p')
  assert.match(client.call('ACL DELUSER u'), /1/)
  runUntil(mesh, 'the connection is closed', () => client.state.isClosed, 1)
})

test('CONFIG SET requirepass replaces the passwords of a default user that has rules of its own', () => {
  const { at, other, replica } = createClientFixture()
  const admin = at(replica)
  admin.call('ACL SETUSER default -keys >one')
  admin.call('CONFIG SET requirepass two')
  const client = at(other)
  assert.match(client.call('AUTH one'), /WRONGPASS/)
  assert.match(client.call('AUTH two'), /OK/)
  assert.match(client.call('KEYS *'), /NOPERM/)
})

function edgeScenario(rules: string) {
  const scenario = createClientFixture(() => ({ 'mesh-secret': 'a secret of the simulated mesh' }))
  const admin = scenario.at(scenario.replica)
  admin.call(`ACL SETUSER lambda on ${rules}`)
  admin.call('ACL SETUSER boss on >top +@all ~*')
  const edges = new EdgeNodes(scenario.mesh, 1, 'lambda')
  runUntil(scenario.mesh, 'the edge node serves', () => edges.areStable)
  return {
    ...scenario,
    admin,
    edge: edges.nodes[0]!,
    primaryId: scenario.mesh.nodes[scenario.primary]!.mesh.settings.id,
  }
}

test("clients of a node with an edge key are limited to that key's user, and the node has no administrator password hash", () => {
  const { admin, edge, mesh } = edgeScenario('+@all -@admin -flushall ~a* &c*')
  const client = connect(mesh, edge)
  assert.match(client.call('SET a 1'), /OK/)
  assert.match(client.call(['EVAL', "return redis.call('get', KEYS[1])", '1', 'a']), /1/)
  assert.match(client.call(['EVAL', "return redis.call('get', 'b')", '0']), /No permissions to access a key/)
  for (const request of ['SET b 1', 'FLUSHALL', 'PUBLISH d m', 'ACL SETUSER x', 'CONFIG SET maxmemory 1'])
    assert.match(client.call(request), /NOPERM/, request)
  assert.doesNotMatch(textOf(edge.node.state.users.get('boss')!), /#/)
  assert.match(client.call('AUTH boss top'), /WRONGPASS/)
  admin.call('ACL SETUSER lambda off')
  mesh.world.runFor(50)
  assert.match(client.call('GET a'), /NOPERM/)
})

test('data nodes check every request of a link with an edge key against its user', () => {
  const { admin, edge, mesh, primaryId } = edgeScenario(
    '+@all -@admin -flushall -function -script|flush ~a* &c*',
  )
  admin.call('SET b secret')
  const forwarded = (...args: (string | Buffer)[]): string => {
    const body = requestBody(headOf(0, true, false), 0, Args.fromList(args).bytes)
    const { deadlineMs, generation } = edge.mesh.routing.forwardProtocol.fencing.issue(primaryId)
    return forge(mesh, edge, primaryId, verbs.forward, [0, generation, deadlineMs], body)
  }
  const bytes = (...args: string[]): Buffer => Args.fromList(args).bytes
  assert.match(forwarded('SET', 'a', '1'), /\+OK/)
  for (const args of [
    ['GET', 'b'],
    ['FLUSHALL'],
    ['MESH-ENTRIES', 'b'],
    ['MESH-TRANSACTION', bytes('DEL', 'b')],
    ['MESH-AS', 'default', '~* &* +@all', bytes('GET', 'b')],
  ])
    assert.match(forwarded(...args), /NOPERM/, String(args[0]))
  assert.match(admin.call('GET b'), /secret/)
  assert.equal(
    forge(mesh, edge, primaryId, verbs.nodeCommand, [false, false], bytes('CLIENT', 'PAUSE', '9')),
    'failed',
  )

  for (const [channel, reply] of [
    ['d', /NOPERM/],
    ['c', /:0/],
  ] as const)
    assert.match(forwarded('PUBLISH', channel, 'm'), reply)
  const received: string[] = []
  const { channels } = edge.node.state
  channels.subscribe(edge.node.executor.call.session, 'pattern', '*')
  channels.publish = (channel) => received.push(channel)
  mesh.world.runFor(50)
  for (const channel of ['d', 'c']) admin.call(`PUBLISH ${channel} m`)
  mesh.world.runFor(50)
  assert.deepEqual(received, ['c'])

  assert.match(forwarded('MESH-CATALOG', 'request', bytes('FUNCTION', 'FLUSH')), /NOPERM/)
  const catalog = new Catalog({ onChanged() {} })
  const sync = new CatalogSync(catalog, {
    peers: edge.mesh.pool,
    handlers: new Verbs(),
    verb: verbs.scripts,
    isValid: () => true,
    isTooNew: () => false,
    frameBytes: Number.POSITIVE_INFINITY,
  })
  catalog.flush(edge.mesh.clock.wallMs())
  let isTaken: boolean | undefined
  sync.send(primaryId, [], (digest) => void (isTaken = digest !== undefined))
  runUntil(mesh, 'the outcome', () => isTaken !== undefined)
  assert.equal(isTaken, false)

  // Not even the key of an administrator reads or changes the users.
  admin.call('ACL SETUSER lambda +@all')
  for (const args of [
    ['ACL', 'LIST'],
    ['ACL', 'GETUSER', 'boss'],
    ['ACL', 'SETUSER', 'x'],
    ['MESH-TRANSACTION', bytes('ACL', 'DELUSER', 'boss')],
    ['MESH-CATALOG', 'request', bytes('ACL', 'SETUSER', 'x')],
    ['MESH-CATALOG', 'file', 'x on nopass +@all'],
    ['MESH-CATALOG', 'password', 'nopass'],
  ])
    assert.match(forwarded(...args), /NOPERM .* only an edge key/, String(args))
  for (const verb of [
    verbs.catalog,
    verbs.userFile,
    verbs.shard,
    verbs.shardIdentify,
    verbs.outcome,
    verbs.clientName,
  ])
    assert.equal(isOpenToEdgeKeys(verb), false, verb.name)
})

test('a signature that one node has accepted is refused by the others', () => {
  const { mesh } = createClientFixture()
  const timeMs = Math.floor(mesh.nodes[0]!.mesh.clock.wallMs())
  const use = (number: number): string => {
    let novelty: string | undefined
    mesh.nodes[number]!.mesh.usedSignatures.use(
      'http-token',
      timeMs,
      Buffer.alloc(32, 7),
      (found) => void (novelty = found),
    )
    runUntil(mesh, 'the check has finished', () => novelty !== undefined)
    return novelty!
  }
  assert.deepEqual([0, 1, 2, 0].map(use), ['new', 'used', 'used', 'used'])
})
