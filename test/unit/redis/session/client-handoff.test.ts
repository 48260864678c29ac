/*
 * Tests that a leaving node redirects clients to another node if they have opted in to notifications.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import type { NodeInfo } from '../../../../src/redis/session/mesh-interface.ts'
import { member, meshOf } from '../commands/mesh-double.ts'
import { type Client, SessionHarness } from './session-harness.ts'

const ENABLE = 'CLIENT MAINT_NOTIFICATIONS ON MOVING-ENDPOINT-TYPE'

function meshWorld(...others: readonly NodeInfo[]): SessionHarness {
  const world = new SessionHarness()
  world.settings['client-handoff'] = 'yes'
  world.node.mesh = meshOf([member('a'), ...others], [])
  return world
}

function modern(world: SessionHarness): Client {
  const client = world.client()
  client.request('HELLO 3')
  return client
}

test('clients that requested notifications are distributed among the remaining nodes, and others get none', () => {
  const world = meshWorld(member('b'), member('c', { port: 7001 }))
  const clients = Array.from({ length: 4 }, () => modern(world))
  for (const client of clients) assert.equal(client.request(`${ENABLE} internal-ip`), '+OK')
  const [old, silent] = [world.client(), modern(world)]
  assert.match(old.request('CLIENT MAINT_NOTIFICATIONS ON'), /^-ERR .* need RESP3/)
  assert.equal(world.node.handoff.begin(), 4)
  const notices = clients.map((client) => client.read())
  assert.deepEqual(
    notices.map((push) => push.slice(0, push.lastIndexOf(' $'))),
    [1, 2, 3, 4].map((sequence) => `>4 $6 MOVING :${sequence} :3`),
  )
  const places = notices.map((push) => push.slice(push.lastIndexOf(' ') + 1))
  assert.deepEqual(places.sort(), ['10.0.0.2:7000', '10.0.0.2:7000', '10.0.0.3:7001', '10.0.0.3:7001'])
  assert.equal(old.read() + silent.read(), '')
})

test('no client is sent to a node that is leaving, not ready or unreachable, or whose address it may not be able to parse', () => {
  const bad: Partial<NodeInfo>[] = [
    { status: 'leaving' },
    { health: 'loading' },
    { health: 'suspect' },
    { isLinkUp: false },
    { circuit: 'open' },
    { host: 'fd00::2' },
  ]
  const world = meshWorld(...bad.map((changes, i) => member('bcdefg'[i]!, changes)))
  const client = modern(world)
  client.request(`${ENABLE} external-ip`)
  assert.equal(world.node.handoff.begin(), 0)
  assert.equal(client.read(), '')
  assert.equal(world.node.handoff.waitingCount(), 0, 'and nobody is waited for')
})

test('a remote client is not sent to a loopback address', () => {
  const world = meshWorld(member('b', { host: '127.0.0.1' }))
  const [near, far] = [modern(world), modern(world)]
  far.connection.localAddress = '10.0.0.1:7000'
  for (const client of [near, far]) client.request(ENABLE.replace(/ MOVING.*/, ''))
  world.node.handoff.begin()
  assert.match(near.read(), /127\.0\.0\.1:7000$/)
  assert.equal(far.read(), '')
})

test('a client that requests host names gets one, and a client that requests no endpoint gets only the notification', () => {
  const world = meshWorld(member('b', { host: 'fd00::2', hostname: 'two.example' }))
  const [named, free] = [modern(world), modern(world)]
  named.request(`${ENABLE} internal-fqdn`)
  free.request(`${ENABLE} none`)
  world.node.handoff.begin()
  assert.match(named.read(), /\$16 two\.example:7000$/)
  assert.match(free.read(), / _$/)
})

test('nodes in the same data center are preferred', () => {
  const world = meshWorld()
  const [far, near] = [member('b', { roles: ['dc-east'] }), member('c', { roles: ['dc-west'] })]
  world.node.mesh = meshOf([member('a', { roles: ['dc-west'] }), far, near], [])
  const clients = [modern(world), modern(world)]
  for (const client of clients) client.request(`${ENABLE} internal-ip`)
  world.node.handoff.begin()
  for (const client of clients) assert.match(client.read(), /10\.0\.0\.3:7000$/)
})

test('the node waits until these clients have left or are idle, but at most three seconds', () => {
  const world = meshWorld(member('b'))
  const [gone, idle, waiting] = [modern(world), modern(world), modern(world)]
  for (const client of [gone, idle, waiting]) client.request(`${ENABLE} internal-ip`)
  const { clients, handoff } = world.node
  handoff.begin()
  assert.equal(handoff.waitingCount(), 3)
  clients.remove(gone.session)
  assert.equal(handoff.waitingCount(), 2)
  waiting.session.isBlocked = true
  world.nowMs += 1000
  assert.equal(handoff.waitingCount(), 1)
  world.nowMs += 2000
  assert.equal(handoff.waitingCount(), 0)
})

test('a client that opts in while the node leaves is notified immediately; one that subscribed, opted out or sent RESET is not', () => {
  const world = meshWorld(member('b'))
  const [listener, stable, fresh] = [modern(world), modern(world), modern(world)]
  for (const client of [listener, stable, fresh]) client.request(`${ENABLE} internal-ip`)
  listener.request('SUBSCRIBE news')
  assert.equal(stable.request('CLIENT MAINT_NOTIFICATIONS OFF'), '+OK')
  fresh.request('RESET')
  assert.equal(world.node.handoff.begin(), 0)
  assert.equal(listener.read() + stable.read() + fresh.read(), '')
  const late = modern(world)
  assert.match(late.request(`${ENABLE} internal-ip`), /^\+OK >4 \$6 MOVING :1 :3 \$13 10\.0\.0\.2:7000$/)
})

test('an invalid endpoint type is refused', () => {
  const client = modern(meshWorld())
  for (const args of [
    'PERHAPS',
    'ON MOVING-ENDPOINT-TYPE',
    'ON MOVING-ENDPOINT-TYPE planet',
    'ON MOVING-ENDPOINT-TYPE constructor',
    'ON x none',
  ]) {
    assert.equal(client.request(`CLIENT MAINT_NOTIFICATIONS ${args}`), '-ERR syntax error')
  }
})

test('without client-handoff, only the clients that keep their own address are notified', () => {
  const world = meshWorld(member('b'))
  world.settings['client-handoff'] = ''
  const [redirected, free] = [modern(world), modern(world)]
  redirected.request(`${ENABLE} internal-ip`)
  free.request(`${ENABLE} none`)
  assert.equal(world.node.handoff.begin(), 1)
  assert.equal(redirected.read(), '')
  assert.match(free.read(), /MOVING/)
})
