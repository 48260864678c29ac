/*
 * One credential tries to fill a table that all share, and another one must still be served.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { runUntil } from '../../../simulation/harness/data-helpers.ts'
import type { DataNode } from '../../../simulation/harness/data-node.ts'
import { EdgeNodes } from '../../../simulation/harness/edge-nodes.ts'

function twoUsers() {
  const { at, mesh } = createClientFixture(() => ({ 'mesh-secret': 'a secret of the simulated mesh' }))
  for (const user of ['shop', 'bank']) at(0).call(`ACL SETUSER ${user} on ~* +@all -@dangerous`)
  return { mesh, edges: new EdgeNodes(mesh, 0, 'shop') }
}

test('neither an edge key nor a token can fill the table of used signatures', () => {
  const { edges, mesh } = twoUsers()
  const edge = edges.start(0)
  runUntil(mesh, 'the edge node serves', () => edges.areStable)
  for (const node of mesh.up) node.mesh.usedSignatures.countMax = 64
  let serial = 0
  const flood = ({ mesh: { clock, usedSignatures } }: DataNode, tokenName?: string): number => {
    let acceptedCount = 0
    for (let count = 0; count < 64; count++) {
      const signature = Buffer.from(String(serial++).padEnd(32))
      usedSignatures.use(tokenName ?? `forged-${count}`, Math.floor(clock.wallMs()), signature, (result) => {
        if (result === 'new') acceptedCount++
      })
    }
    mesh.world.runFor(1000)
    return acceptedCount
  }
  assert.equal(flood(edge), 56)
  assert.equal(flood(mesh.up[0]!, 'http-read-token'), 7)
  assert.equal(flood(mesh.up[1]!, 'http-token'), 1)
  mesh.world.runFor(62_000)
  assert.equal(flood(edge), 56, 'expired signatures free their share')
})

/** Starts eight edge nodes with one key and then one with another. Returns whether each has a link to the first node. */
function linkedAfterFlood({ edges, mesh }: ReturnType<typeof twoUsers>, needsRelay = false): boolean[] {
  for (let number = 0; number <= 8; number++) {
    const { address } = edges.start(number, mesh.addresses, number < 8 ? 'shop' : 'bank')
    if (needsRelay) mesh.world.cut(address, mesh.addresses[0]!)
    mesh.world.runFor(2000)
  }
  return edges.nodes.map((edge) => mesh.up[0]!.mesh.pool.isUp(edge.mesh.settings.id))
}

const ALL_BUT_THE_EIGHTH = Array.from({ length: 9 }, (_, number) => number !== 7)

test('one edge key cannot use up the limit on edge nodes', () => {
  const scenario = twoUsers()
  Object.assign(scenario.mesh.up[0]!.mesh.pool.limits, { edgesCountMax: 8 })
  assert.deepEqual(linkedAfterFlood(scenario), ALL_BUT_THE_EIGHTH)
})

test('one edge key cannot use up the limit on links', () => {
  const scenario = twoUsers()
  // Two links go to the other data nodes.
  Object.assign(scenario.mesh.up[0]!.mesh.pool.limits, { linksCountMax: 10 })
  assert.deepEqual(linkedAfterFlood(scenario), ALL_BUT_THE_EIGHTH)
})

test('one edge key cannot use up the relayed links of non-members', () => {
  const scenario = twoUsers()
  scenario.mesh.up[1]!.mesh.pool.relays.limits.splicesCountMax = 16
  scenario.mesh.up[2]!.mesh.pool.relays.limits.splicesCountMax = 0
  assert.deepEqual(linkedAfterFlood(scenario, true), ALL_BUT_THE_EIGHTH)
})
