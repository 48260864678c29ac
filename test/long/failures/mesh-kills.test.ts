/*
 * A short soak test with a fixed failure sequence. Under load, each node is killed in turn, with one freeze in between.
 * Afterward every node must have all acknowledged writes, for every data type.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Ledger } from '../../perf/soak/ledger.ts'
import { pause, Workload } from '../../perf/soak/workload.ts'
import {
  type MeshMember,
  type MeshProcesses,
  PLACEMENT_FLAGS,
  PLACEMENTS,
  withMesh,
} from '../../support/mesh-processes.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'

const KEYS = 3000
const RATE = 1000
const DOWN_MS = 1000
/**
 * The freeze alone blocks that node's keys for 2 s out of about 30 s: all keys in single-primary mode, a third in
 * sharded mode.
 */
const FAILED_SHARE_MAX = { 'single-primary': 0.2, sharded: 0.1 }

type Accident = (mesh: MeshProcesses) => Promise<void>

function kill(victim: MeshMember): Accident {
  return async (mesh) => {
    await victim.kill()
    await pause(DOWN_MS)
    await mesh.restart(victim)
  }
}

function freeze(victim: MeshMember): Accident {
  return async () => {
    victim.freeze()
    await pause(4 * DOWN_MS)
    victim.thaw()
  }
}

for (const placement of PLACEMENTS)
  test(`five kills and a freeze, one after the other: nothing acknowledged is lost, nothing deleted comes back: ${placement}`, {
    timeout: 180_000,
  }, async () => {
    const seed = seedOfRun()
    await withMesh(3, PLACEMENT_FLAGS[placement], async (mesh) => {
      const ledger = new Ledger(new Prng(seed), KEYS)
      const workload = new Workload(ledger, mesh.members, RATE)
      try {
        workload.start()
        // In single-primary mode, the first five failures hit the primary and the last one hits a replica.
        const [a, b, c] = await mesh.primaryAndReplicas()
        for (const accident of [kill(a), kill(b), freeze(c), kill(c), kill(a), kill(c)]) {
          await accident(mesh)
          await mesh.formed(3)
        }
        await workload.stop()
        const unread = await workload.readAll()
        const { violations, failedShare } = ledger
        assert.deepEqual(violations, [], `SEED=${seed}`)
        assert.equal(unread, 0, 'every key is told by every node')
        assert.ok(failedShare < FAILED_SHARE_MAX[placement], `${failedShare} of all requests failed`)
      } finally {
        workload.end()
      }
    })
  })
