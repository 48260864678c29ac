/*
 * Tests that changes of users and functions behave as on one Redis, whichever nodes they are sent to
 * (src/mesh/services/catalogs/ordered-changes.ts).
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { TRANSITION_MS } from '../../../../src/runtime/scheduling/timings.ts'
import { connect } from '../../fixtures/client-fixture.ts'
import { Scene } from '../../fixtures/raft-scene.ts'
import { ignoreMessages, runUntilStable, SHARDED, withoutRelays } from '../../harness/data-helpers.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'
import { catalogsAt, giveAclFile, libraryOf } from '../../workloads/catalog-changes.ts'

type Request = string | string[]

const load = (...args: Parameters<typeof libraryOf>): string[] => ['FUNCTION', 'LOAD', libraryOf(...args)]

/** Sends the requests of all nodes at the same moment. Returns the last reply of each. */
function race(scene: Scene, ...parts: (readonly [DataNode, ...Request[]])[]): string[] {
  const clients = parts.map(([node]) => connect(scene.mesh, node))
  for (const [at, [, ...requests]] of parts.entries())
    for (const request of requests) clients[at]!.send(request)
  return parts.map(([, ...requests], at) => requests.map(() => clients[at]!.take()).at(-1)!)
}

function assertEverywhere(scene: Scene, expected: RegExp): void {
  for (const node of scene.mesh.up) assert.match(catalogsAt(node).join('\n'), expected, node.name)
}

function startEdge(scene: Scene): DataNode {
  const edges = new EdgeNodes(scene.mesh, 1)
  scene.runUntil('the edge node serves', () => edges.areStable)
  return edges.nodes[0]!
}

for (const [mode, directives] of Object.entries({ 'single-primary': {}, sharded: SHARDED })) {
  test(`concurrent changes see each other, on owners, standbys and edge nodes, also in MULTI: ${mode}`, () => {
    const scene = new Scene({ size: 4, directives })
    const nodes = [...scene.mesh.up, startEdge(scene)]
    for (const [round, node] of [...nodes, ...nodes].entries()) {
      const other = nodes[(round + 1) % nodes.length]!
      const wrap = (request: Request): Request[] =>
        round < nodes.length ? [request] : ['MULTI', request, 'EXEC']
      const name = `n${round}`
      scene.call(0, `ACL SETUSER ${name} on >p`)
      const replies = race(
        scene,
        [node, ...wrap(`ACL SETUSER ${name} off`)],
        [other, `ACL SETUSER ${name} +set`],
      )
      assert.match(String(replies), /^\[?\+OK\]?,\+OK$/)
      assertEverywhere(scene, new RegExp(`^${name} off .*\\+set`, 'm'))
      const loads = race(scene, [node, ...wrap(load(name, name, 'a'))], [other, load(name, name, 'b')])
      const refused = loads.filter((reply) => reply.includes(`Library '${name}' already exists`))
      assert.equal(refused.length, 1, String(loads))
      assert.equal(connect(scene.mesh, node).call(`FCALL ${name} 0`), refused[0] === loads[0] ? '"b"' : '"a"')
    }
  })
}

test('ACL LOAD takes the file of its node, and CONFIG SET requirepass does not undo a concurrent change', () => {
  const scene = new Scene()
  const [, replica, other] = scene.roles
  giveAclFile(scene.nodeAt(replica), 'user filed on >p\nuser default on nopass ~* +@all -flushall')
  scene.call(other, 'ACL SETUSER old on')
  assert.equal(scene.call(replica, 'ACL LOAD'), '+OK')
  assertEverywhere(scene, /^default .*-flushall\nfiled [^\n]*$/)
  const replies = race(
    scene,
    [scene.nodeAt(replica), 'CONFIG SET requirepass new'],
    [scene.nodeAt(other), 'ACL SETUSER default -keys'],
  )
  assert.deepEqual(replies, ['+OK', '+OK'])
  assertEverywhere(scene, /^default on #\w+ .*-flushall -keys$/m)
  assert.match(scene.call(replica, 'AUTH new', 'MULTI', 'ACL LOAD', 'EXEC'), /send it alone/)
})

test('a transaction reads and changes the users in order, and in sharded mode has no keys besides', () => {
  const scene = new Scene()
  const requests = ['ACL USERS', 'ACL SETUSER u', 'SET k v', 'ACL USERS', 'ACL DELUSER u']
  assert.equal(
    scene.call(scene.roles[1], 'MULTI', ...requests, 'EXEC'),
    '[["default"], +OK, +OK, ["default", "u"], :1]',
  )
  const self = scene.connect(scene.roles[1])
  for (const request of ['ACL SETUSER u on >p +@all', 'AUTH u p', 'MULTI', 'ACL DELUSER u'])
    self.call(request)
  assert.equal(self.call('EXEC'), '[:1]')
  scene.runUntil('the client is closed', () => self.state.isClosed)
  scene.switchTo('sharded')
  assert.match(
    scene.call(0, 'MULTI', ...requests, 'EXEC'),
    /^-CROSSSLOT ACL DELUSER runs on the primary of slot 0/,
  )
})

test('a deposed primary with a clock that is ahead acknowledges nothing, and undoes nothing when it returns', () => {
  const scene = new Scene()
  const { mesh } = scene
  const [primary, replica] = scene.roles
  scene.call(replica, 'ACL SETUSER u on >p')
  const clients = [scene.connect(primary), scene.connect(primary)]
  mesh.world.stepWallClock(mesh.addresses[primary]!, 3_600_000)
  mesh.isolate(mesh.addresses[primary]!, true)
  for (const request of ['MULTI', ...Array<string>(5).fill('ACL SETUSER u +set'), 'EXEC'])
    clients[0]!.send(request)
  clients[1]!.send(load('deposed', 'f'))
  scene.awaitService(replica)
  assert.deepEqual(
    [scene.call(replica, 'ACL SETUSER u off'), scene.call(replica, load('elected', 'f'))],
    ['+OK', '"elected"'],
  )
  mesh.isolate(mesh.addresses[primary]!, false)
  runUntilStable(mesh)
  scene.runFor(5000)
  for (const { replies } of clients) assert.match(replies.at(-1)!, /^-TIMEOUT/)
  assertEverywhere(scene, /\nu off [^\n]*\n#!lua name=elected\n[^\n]*$/)
})

test('a member gets the changes with the entries that follow them, even if it has missed the broadcast', () => {
  const scene = new Scene({ size: 5, replicationFactor: 5 })
  const { mesh } = scene
  const [primary, second, third, ...missing] = scene.roles
  withoutRelays(mesh)
  for (const { mesh: node } of mesh.up) node.catalogs.repair = () => {}
  scene.call(primary, 'ACL SETUSER u on >p')
  // Only the primary and two others have the revocation. The one that survives passes it on with its log.
  for (const number of missing) mesh.world.cut(mesh.addresses[primary]!, mesh.addresses[number]!)
  assert.equal(scene.call(primary, 'ACL SETUSER u off'), '+OK')
  for (const number of [primary, third]) mesh.crash(number, false)
  scene.awaitService(second)
  for (const number of missing) assert.match(catalogsAt(scene.nodeAt(number)).join('\n'), /^u off /m)
})

/** The primary disables a user while it is cut off from `other`. No background repair delivers that change. */
function withMissedChange() {
  const scene = new Scene()
  const { mesh } = scene
  const [primary, replica, other] = scene.roles
  withoutRelays(mesh)
  for (const { mesh: node } of mesh.up) node.catalogs.repair = () => {}
  scene.call(primary, 'ACL SETUSER u on >p')
  mesh.world.cut(mesh.addresses[primary]!, mesh.addresses[other]!)
  assert.equal(scene.call(primary, 'ACL SETUSER u off'), '+OK')
  return { mesh, other, primary, replica, scene }
}

test('a voter that lacks an acknowledged change is not elected', () => {
  const { mesh, other, primary, replica, scene } = withMissedChange()
  // The other voter gets a head start.
  const stopIgnoring = ignoreMessages(scene.nodeAt(replica), ({ type }) => type === 'vote-reply')
  mesh.crash(primary, false)
  scene.runFor(2000)
  stopIgnoring()
  scene.awaitService(other)
  assert.equal(scene.call(other, 'ACL SETUSER u +set'), '+OK')
  assertEverywhere(scene, /^u off .*\+set/m)
})

test('a candidate gets the changes with the entries that a damaged copy passes on', () => {
  const { mesh, other, primary, replica: damaged, scene } = withMissedChange()
  mesh.crash(primary, true)
  scene.shardAt(damaged).state.markDamaged()
  scene.awaitService(other)
  assert.equal(scene.call(other, 'ACL SETUSER u +set'), '+OK')
  assertEverywhere(scene, /^u off .*\+set/m)
})

test('without a primary, users and functions stay as they are, but CONFIG SET works', () => {
  const scene = new Scene()
  const [primary, replica, other] = scene.roles
  scene.call(replica, 'ACL SETUSER default -flushall')
  const before = catalogsAt(scene.nodeAt(replica))
  for (const number of [replica, other])
    ignoreMessages(scene.nodeAt(number), ({ type }) => type === 'vote-request')
  scene.mesh.crash(primary, false)
  scene.runFor(TRANSITION_MS + 500)
  for (const request of ['ACL SETUSER u', load('lib'), 'CONFIG SET requirepass new'])
    assert.match(
      scene.call(replica, request),
      /^-CLUSTERDOWN .* none is available: nothing was changed/,
      String(request),
    )
  assert.match(scene.call(replica, 'MULTI', 'ACL SETUSER u', 'EXEC'), /^-CLUSTERDOWN/)
  assert.equal(scene.call(replica, 'CONFIG SET maxmemory-samples 7'), '+OK')
  for (const node of scene.mesh.up) assert.deepEqual(catalogsAt(node), before)
})

test('a catalog from a later epoch than that of the mesh does not block changes for good', () => {
  const scene = new Scene()
  scene.call(0, 'ACL SETUSER u on')
  scene.nodeAt(scene.roles[1]).node.state.users.catalog.claim([2 ** 45, 0, 1])
  scene.runFor(3000)
  assert.equal(scene.call(0, 'ACL SETUSER u +set'), '+OK')
  assertEverywhere(scene, /^u on .*\+set/m)
})

test('an edge node follows a mesh whose data nodes have all restarted', () => {
  const scene = new Scene()
  const { mesh } = scene
  const edge = startEdge(scene)
  for (let count = 0; count < 3; count++) {
    scene.restart(scene.primary)
    runUntilStable(mesh)
  }
  scene.call(0, 'ACL SETUSER u on', load('old'))
  for (const number of mesh.nodes.keys()) mesh.crash(number, false)
  for (const number of mesh.nodes.keys()) mesh.start(number)
  runUntilStable(mesh)
  scene.runFor(5000)
  scene.call(0, 'ACL SETUSER u off')
  scene.runFor(100)
  assert.deepEqual(catalogsAt(edge), catalogsAt(scene.nodeAt(0)))
  assertEverywhere(scene, /\nu off [^\n]*$/)
})
