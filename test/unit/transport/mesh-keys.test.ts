/*
 * Tests keys in the handshake: what an edge key proves, and what happens to links when keys change.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { EMPTY_BODY } from '../../../src/transport/link-ports.ts'
import {
  derive,
  edgeIdOf,
  edgeKeyOf,
  type MeshKey,
  MeshKeys,
  meshKeyOf,
  pskIdentityOf,
} from '../../../src/transport/mesh-keys.ts'
import { isOpenToEdgeKeys, verbs } from '../../../src/transport/verbs.ts'
import { TransportHarness } from './transport-harness.ts'

const [OLD, NEW] = [meshKeyOf(Buffer.from('old')), meshKeyOf(Buffer.from('new'))]
const SHOP = edgeKeyOf(OLD, 'shop')
const SHOP_ID = edgeIdOf('1'.repeat(40), 'shop')

/** The dialer does not declare itself an edge node. */
function connectWithKey(id: string, key: MeshKey) {
  const world = new TransportHarness()
  const [keys, ownKeys] = [new MeshKeys([OLD]), new MeshKeys([key])]
  const data = world.node('data', { keys })
  const dialler = world.node(id, { keys: ownKeys })
  dialler.pool.onMembers([{ id: 'data', address: 'data:7000' }])
  dialler.pool.to('data')
  world.run(20)
  return { world, data, dialler, keys, ownKeys }
}

test('an edge key yields an edge link for its user, whatever the peer claims', () => {
  const { data, keys } = connectWithKey(SHOP_ID, SHOP)
  assert.deepEqual([data.pool.edgeUserOf(SHOP_ID), data.pool.to(SHOP_ID)?.peer.isEdge], ['shop', true])
  assert.deepEqual(keys.pskFor(pskIdentityOf(SHOP)), derive(SHOP.root, 'tls'))
  assert.notDeepEqual(keys.pskFor(pskIdentityOf(SHOP)), keys.pskFor(pskIdentityOf(edgeKeyOf(OLD, 'bank'))))
})

test('an edge key cannot pass as the mesh secret or impersonate another user or node', () => {
  const bankId = edgeIdOf(SHOP_ID, 'bank')
  for (const [id, key, refusal] of [
    [SHOP_ID, { ...SHOP, edgeUser: undefined }, 'secret'],
    [bankId, { ...SHOP, edgeUser: 'bank' }, 'secret'],
    [bankId, edgeKeyOf(SHOP, 'bank'), 'secret'],
    [bankId, SHOP, 'identity'],
    ['2'.repeat(40), SHOP, 'identity'],
  ] as const) {
    const { data } = connectWithKey(id, key)
    assert.deepEqual([data.events, data.pool.context.counters.refusals[refusal]], [[], 1])
  }
})

test('a link with an edge key is closed on any message type not allowed for edge nodes, and its real address is logged', () => {
  const closed = Object.values(verbs).filter((row) => !isOpenToEdgeKeys(row))
  for (const row of [
    verbs.manage,
    verbs.directives,
    verbs.gossip,
    verbs.shard,
    verbs.shardCheck,
    verbs.shardIdentify,
    verbs.scrubValue,
  ])
    assert.ok(closed.includes(row), row.name)
  for (const row of closed) {
    const { data, dialler, world } = connectWithKey(SHOP_ID, SHOP)
    data.verbs.bind(row.name, () => assert.fail(row.name))
    // An honest node would not send it.
    const forged = { ...row, isForEdgeKeys: true, fields: [], reply: undefined }
    dialler.pool.send('data', forged, [])
    const { remote } = data.pool.to(SHOP_ID)!
    world.run(5)
    assert.deepEqual([data.events, data.faultsSeen], [[`up ${SHOP_ID}`, `down ${SHOP_ID}`], []])
    assert.match(
      data.logLines.join(),
      new RegExp(`${remote} .*user shop\\) is not permitted to send ${row.name}`),
    )
  }
})

test('an edge node with the mesh secret cannot send the message types of data nodes', () => {
  for (const row of [
    verbs.announcement,
    verbs.catalog,
    verbs.invalidations,
    verbs.registerBroadcaster,
    verbs.shardPrimary,
  ]) {
    const world = new TransportHarness()
    const data = world.node('data')
    const edge = world.node('edge', { isEdge: true })
    data.verbs.bind(row.name, () => assert.fail(row.name))
    edge.pool.onMembers([{ id: 'data', address: 'data:7000' }])
    edge.pool.send('data', { ...row, fields: [], reply: undefined }, [])
    world.run(20)
    assert.deepEqual([data.events, data.faultsSeen], [['up edge', 'down edge'], []])
    assert.match(data.logLines.join(), new RegExp(`an edge node is not permitted to send ${row.name}`))
  }
})

for (const [name, id, before, after] of [
  ['a data node', 'peer', OLD, NEW],
  ['an edge node', SHOP_ID, SHOP, edgeKeyOf(NEW, 'shop')],
] as const) {
  test(`${name} with a new key renews its link, and no request fails or overtakes another`, () => {
    const { data, dialler, keys, ownKeys, world } = connectWithKey(id, before)
    const [served, outcomes]: [unknown[], string[]] = [[], []]
    data.verbs.bind('forward', (from, { correlation, fields }) => {
      served.push(fields[0])
      world.clock.after(30, () => from.reply(correlation, [0, 0]))
    })
    for (let number = 0; number < 700; number++) {
      // The dialer is too early: its first attempt is refused.
      if (number === 10) ownKeys.replace([after])
      if (number === 50) keys.replace([NEW, OLD])
      if (number === 200) keys.replace([NEW])
      dialler.pool.request('data', verbs.forward, [number, 0, 0], EMPTY_BODY, 1000, ({ kind }) =>
        outcomes.push(kind),
      )
      world.run(10)
    }
    world.run(100)
    assert.deepEqual(served, [...Array(700).keys()])
    assert.deepEqual(outcomes, Array(700).fill('reply'))
    assert.deepEqual([data.events, dialler.events, data.pool.linksCount], [[`up ${id}`], ['up data'], 1])
  })

  test(`${name} that keeps a removed key loses its link, and gets no new one`, () => {
    const { data, keys, world } = connectWithKey(id, before)
    keys.replace([NEW])
    world.run(8000)
    assert.deepEqual(data.events, [`up ${id}`, `down ${id}`])
    assert.match(data.logLines.join(), new RegExp(`its key ${OLD.id} was removed`))
  })
}

test('a link left over from before a disconnect times out without closing a renewed link', (t) => {
  const { data, dialler, keys, ownKeys, world } = connectWithKey('peer', OLD)
  data.pool.onMembers([{ id: 'peer', address: 'peer:7000' }])
  keys.replace([OLD, NEW])
  // This connection is half-open: neither the goodbye nor the reset arrives.
  const leftover = data.pool.upLink('peer')!
  t.mock.method(leftover, 'onBytes', () => {})
  t.mock.method(leftover, 'onClosed', () => {})
  ownKeys.replace([NEW, OLD])
  world.run(100)
  dialler.pool.closeLinks()
  world.run(200)
  ownKeys.replace([OLD, NEW])
  world.run(1000)
  const renewed = data.pool.upLink('peer')!
  assert.ok(renewed.isRenewal && leftover.isUp)
  world.run(5000)
  assert.deepEqual([leftover.state, renewed.state], ['closed', 'up'])
})
