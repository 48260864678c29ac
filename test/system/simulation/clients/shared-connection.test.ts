/*
 * An application that sends all of its requests over one connection sees no error when primaries or shards change as planned.
 *
 * A deposed primary refuses the reads that it has not confirmed. On such a connection they cannot be repeated, because later
 * writes may have run already. A primary must therefore confirm its reads before it gives up its role.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { failOver } from '../../../simulation/fixtures/failover-helpers.ts'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { ignoreMessages } from '../../../simulation/harness/data-helpers.ts'
import { LocalConnection } from '../../../simulation/workloads/local-reads/connection.ts'

const TASK_COUNT = 8

/** Concurrent tasks that each write a key and read it back. */
class Application {
  readonly errors: string[] = []
  readCount = 0
  readonly #connection: LocalConnection

  constructor({ mesh }: Scene, number: number) {
    this.#connection = new LocalConnection(mesh, mesh.addresses[number]!)
    assert.ok(mesh.world.runUntil(() => this.#connection.state === 'open', 1000, 1))
    for (let task = 0; task < TASK_COUNT; task++) this.#runRound(task, 0)
  }

  #runRound(task: number, round: number): void {
    const key = `${task}:${round % 50}`
    this.#call(['SET', key, String(round)], 'OK', () =>
      this.#call(['GET', key], String(round), () => {
        this.readCount++
        this.#runRound(task, round + 1)
      }),
    )
  }

  #call(request: string[], expected: string, next: () => void): void {
    this.#connection.send([
      [
        request,
        ({ value }) => {
          if (String(value) !== expected) this.errors.push(`${request.join(' ')}: ${value}`)
          next()
        },
      ],
    ])
  }
}

/** QUORUM reads always wait for a read round. Default reads do so only if a busy primary has not renewed its lease in time. */
function assertNoErrorDuring(scene: Scene, change: () => void): void {
  scene.mesh.world.setLinks({ latencyMsMin: 1, latencyMsMax: 20 })
  const application = new Application(scene, 0)
  change()
  assert.deepEqual(application.errors, [])
  assert.ok(application.readCount > 100)
}

const QUORUM_READS = { 'read-consistency': 'quorum' }

test('manual failovers among five voters refuse no read', () => {
  const scene = new Scene({ size: 5, replicationFactor: 5, directives: QUORUM_READS })
  assertNoErrorDuring(scene, () => {
    for (let count = 1; count <= 30; count++) {
      const target = (scene.primary + 1) % 5
      assert.equal(failOver(scene.mesh, target, target), 'OK')
      scene.runFor(300)
    }
  })
})

for (const seed of [1, 2])
  test(`a split refuses no read, although one ack confirms the read and commits the split (seed ${seed})`, () => {
    const scene = new Scene({ seed, directives: { placement: 'single-primary', ...QUORUM_READS } })
    const shard = scene.shardAt(scene.primary)
    // A busy replica acknowledges several appends at once.
    ignoreMessages(
      scene.nodeAt(scene.primary),
      (body) =>
        body.type === 'ack' && shard.primary !== null && body.position.index < shard.state.log.lastIndex,
    )
    assertNoErrorDuring(scene, () => {
      scene.runFor(1000)
      scene.switchTo('sharded')
    })
  })
