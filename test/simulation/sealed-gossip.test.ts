/*
 * Gossip of a mesh with a secret: a packet recorded on its way to one node is refused by the others, which would
 * otherwise reply to the attacker.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { DataMesh } from './data-mesh.ts'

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
  assert.ok(counters.dropped.sealed > 0)
  assert.equal(counters.dropped.sealed + counters.dropped.own, recorded.length)
  assert.equal(counters.datagramsSent, datagramsSent, 'and nobody was answered')
})
