/*
 * Gossip of an encrypted mesh: recorded packets are refused by their receiver and by other nodes, which would otherwise
 * reply to the attacker, and a removed secret no longer authenticates datagrams.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { meshKeyOf } from '../../../../src/transport/mesh-keys.ts'
import { runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'

const PACKETS = 45

test('packets recorded on their way to one node are refused by others, whatever address they come from', () => {
  const mesh = new DataMesh({
    ...{ seed: 1, size: 3, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: () => ({ 'mesh-secret': 'of the sealed gossip' }),
  })
  assert.ok(
    mesh.world.runUntil(() => mesh.isStable, 60_000, 250),
    mesh.describe(),
  )
  const [, receiver, other] = mesh.nodes.map((node) => node!.mesh)
  const recorded: Uint8Array[] = []
  const take = receiver!.onDatagram.bind(receiver)
  receiver!.onDatagram = (from, bytes) => {
    recorded.push(bytes.slice())
    take(from, bytes)
  }
  assert.ok(mesh.world.runUntil(() => recorded.length >= PACKETS, 60_000, 250))
  const { counters } = other!.membership.messenger
  const { datagramsSent, packetsOpened } = counters
  other!.membership.onTurn()
  for (const bytes of recorded) other!.onDatagram('10.9.9.9:1', bytes)
  assert.equal(counters.packetsOpened, packetsOpened)
  // These include packets that this node has sent itself.
  assert.ok(counters.dropped.undecryptable > 0)
  assert.equal(counters.dropped.undecryptable + counters.dropped.self, recorded.length)
  assert.equal(counters.datagramsSent, datagramsSent, 'and nobody was answered')
})

const SECRET = { 'mesh-secret': 'of the sealed gossip' }
const CERTIFICATES = { 'tls-cluster': 'yes' }

function recordingMesh(directives: Record<string, string>) {
  const mesh = new DataMesh({
    seed: 1,
    size: 2,
    replicationFactor: 2,
    areDatagramsBlocked: false,
    directivesOf: () => directives,
  })
  runUntilStable(mesh)
  const [sender, receiver] = [mesh.up[0]!.mesh, mesh.up[1]!.mesh]
  const recorded: Uint8Array[] = []
  const deliver = receiver.onDatagram.bind(receiver)
  receiver.onDatagram = (from, bytes) => {
    recorded.push(Uint8Array.from(bytes))
    deliver(from, bytes)
  }
  const nextDatagram = (): Uint8Array => {
    recorded.length = 0
    runUntil(mesh, 'a datagram arrives', () => recorded.length > 0, 10)
    return recorded[0]!
  }
  return { mesh, sender, receiver, nextDatagram, counters: receiver.membership.messenger.counters }
}

for (const directives of [SECRET, CERTIFICATES, { ...SECRET, ...CERTIFICATES }]) {
  const names = Object.keys(directives).join(' and ')

  test(`with ${names}, gossip is encrypted once, hides its sender, and cannot be replayed`, () => {
    const { counters, nextDatagram, receiver, sender } = recordingMesh(directives)
    const datagram = nextDatagram()
    assert.deepEqual(sender.membership.keyring.list(), [])
    assert.ok(!Buffer.from(datagram).includes(sender.settings.id))
    const expected = [counters.packetsOpened, counters.dropped.replayed + 1]
    receiver.onDatagram('10.9.9.9:1', datagram)
    assert.deepEqual([counters.packetsOpened, counters.dropped.replayed], expected)
  })

  if (directives === CERTIFICATES) continue
  test(`with ${names}, a rotation loses no datagram, and the removed secret is refused`, () => {
    const { counters, mesh, nextDatagram, receiver, sender } = recordingMesh(directives)
    const [oldKey, newKey] = [sender.settings.keys.first!, meshKeyOf(Buffer.alloc(32, 7))]
    for (const keys of [
      [oldKey, newKey],
      [newKey, oldKey],
    ]) {
      for (const node of [sender, receiver]) {
        node.settings.keys.replace(keys)
        mesh.world.runFor(3000)
      }
    }
    receiver.settings.keys.replace([newKey])
    nextDatagram()
    assert.equal(counters.dropped.undecryptable, 0)
    sender.settings.keys.replace([oldKey])
    mesh.world.runFor(1500)
    assert.ok(counters.dropped.undecryptable > 0)
  })
}
