/*
 * Reads of the whole keyspace wait for a failover, as reads of a key do.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { PermanentFaults } from '../../../simulation/faults/permanent-faults.ts'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { SHARDED } from '../../../simulation/harness/data-helpers.ts'

const REPLIES: Readonly<Record<string, string>> = {
  'GET key': '"value"',
  DBSIZE: ':1',
  'KEYS *': '["key"]',
  'SCAN 0 COUNT 1000': '["0", ["key"]]',
  RANDOMKEY: '"key"',
}
const ROUND_COUNT = 20

/**
 * Repeats each request at the node, on a connection of its own. The fault strikes just after a round was sent. Nothing is
 * pipelined, because a deposed primary cannot repeat a read without reordering it with the requests after it.
 */
function assertKeyIsSeen(scene: Scene, number: number, strike: () => void): void {
  const clients = Object.keys(REPLIES).map((request) => ({ request, ...scene.connect(number) }))
  scene.mesh.world.setLinks({ latencyMsMin: 5, latencyMsMax: 10 })
  for (let round = 0; round < ROUND_COUNT; round++) {
    for (const { request, send } of clients) send(request)
    if (round === 5) strike()
    for (const { request, take } of clients) assert.equal(take(), REPLIES[request], request)
  }
}

for (const [mode, directives] of Object.entries({ 'single-primary': {}, sharded: SHARDED })) {
  function sceneWithKey(): { scene: Scene; primary: number } {
    const scene = new Scene({ directives })
    assert.equal(scene.call(0, 'SET key value'), '+OK')
    const slot = Number(scene.call(0, 'CLUSTER KEYSLOT key').slice(1))
    const primaryId = scene.nodeAt(0).mesh.roles.primaryId(slot)
    return { scene, primary: scene.mesh.nodes.findIndex((node) => node!.mesh.settings.id === primaryId) }
  }

  for (const delayMs of [0, 15, 30])
    test(`${mode}: keyspace reads through a replica succeed if the primary dies after ${delayMs} ms`, () => {
      const { scene, primary } = sceneWithKey()
      assertKeyIsSeen(scene, (primary + 1) % 3, () => {
        scene.runFor(delayMs)
        scene.mesh.crash(primary, false)
      })
    })

  for (const freezeMs of [700, 1000, 3000, 8000])
    test(`${mode}: keyspace reads succeed at a primary that was frozen for ${freezeMs} ms`, () => {
      const { scene, primary } = sceneWithKey()
      const faults = new PermanentFaults(scene.mesh)
      assertKeyIsSeen(scene, primary, () => {
        faults.freeze(primary)
        scene.runFor(freezeMs)
        faults.heal()
      })
    })
}
