// How the log names nodes.

import assert from 'node:assert/strict'
import test from 'node:test'
import type { MemberRecord } from '../../../../gossip/index.ts'
import { Config } from '../../../../src/config/index.ts'
import { NAMES_MAX, NodeNames } from '../../../../src/mesh/membership/node-names.ts'
import { encodeNodeMeta, PeerStatuses } from '../../../../src/mesh/membership/peer-status.ts'
import { meshSettings } from '../../../../src/mesh/membership/settings.ts'

const SETTINGS = meshSettings(new Config(), 'a'.repeat(40), 6379, '10.0.0.1')
const SELF = SETTINGS.id

function idOf(number: number): string {
  return number.toString(16).padStart(40, '0')
}

function harness(): { readonly names: NodeNames; readonly peerStatuses: PeerStatuses } {
  const peerStatuses = new PeerStatuses(
    SELF,
    () => true,
    () => undefined,
  )
  return {
    peerStatuses,
    names: new NodeNames(SETTINGS, peerStatuses),
  }
}

function recordOf(id: string, name: string): MemberRecord {
  const nodeMeta = { clientPort: 6379, httpPort: 8379, hasCaughtUp: true, host: '10.0.0.2', name }
  return {
    id,
    generation: 1,
    incarnation: 0,
    address: '10.0.0.2:16379',
    roles: [],
    meta: encodeNodeMeta(nodeMeta),
  }
}

test('a node without a name is shown by its client address', () => {
  const { peerStatuses, names } = harness()
  peerStatuses.onGossip(recordOf(idOf(1), 'node-1'), true)
  peerStatuses.onGossip(recordOf(idOf(2), ''), true)
  assert.equal(names.of(SELF), '10.0.0.1:6379')
  assert.equal(names.replaceIds(`${idOf(1)} and ${idOf(2)}`), 'node-1 and 10.0.0.2:6379')
})

test('names of removed nodes are remembered, up to a limit', () => {
  const { peerStatuses, names } = harness()
  for (let number = 0; number < NAMES_MAX + 10; number++) {
    peerStatuses.onGossip(recordOf(idOf(number), `node-${number}`), true)
    names.learn(idOf(number))
    peerStatuses.forget(idOf(number))
  }
  assert.equal(names.count, NAMES_MAX)
  assert.equal(names.of(idOf(NAMES_MAX)), `node-${NAMES_MAX}`)
  assert.equal(names.of(idOf(0)), '0'.repeat(8))
})
