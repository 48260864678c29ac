/*
 * Scripts publish at every node while random faults hit one node after another. Each script appends its ID to a list and
 * publishes it, so the list is the committed history of the messages. Set RUNS for more seeds.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { Scene } from '../../../simulation/fixtures/raft-scene.ts'
import { runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { LocalConnection } from '../../../simulation/workloads/local-reads/connection.ts'
import type { Reply } from '../../../support/reply.ts'
import { SimulatedRandom } from '../../../support/simulated-random.ts'

const SCRIPT = "redis.call('RPUSH', KEYS[1], ARGV[1]) redis.call('PUBLISH', 'news', ARGV[1]) return 1"
const SIZE = 4
const FAULTS = 8
const PUBLISH_INTERVAL_MS = 20

/** A publisher and a subscriber at one node, which reconnect when they must. */
class Application {
  isStopped = false
  readonly acknowledged: string[] = []
  /** The messages of each subscription. */
  readonly inboxes: string[][] = []
  readonly #scene: Scene
  readonly #number: number
  #publisher: LocalConnection | undefined
  #subscriber: LocalConnection | undefined
  #count = 0

  constructor(scene: Scene, number: number) {
    this.#scene = scene
    this.#number = number
    this.#poll()
  }

  #poll(): void {
    const { mesh } = this.#scene
    if (this.isStopped) return
    mesh.world.at(mesh.world.nowMs + PUBLISH_INTERVAL_MS, () => this.#poll())
    if (!mesh.isUp(this.#number)) return
    const address = mesh.addresses[this.#number]!
    if (isClosed(this.#subscriber)) {
      const inbox: string[] = []
      this.inboxes.push(inbox)
      this.#subscriber = new LocalConnection(mesh, address, ['SUBSCRIBE news'])
      this.#subscriber.onMessage = ({ value }) => inbox.push(String((value as Reply[])[2]!.value))
    }
    if (isClosed(this.#publisher)) this.#publisher = new LocalConnection(mesh, address)
    else if (this.#publisher!.state === 'open' && this.#publisher!.pendingCount < 3) this.#publish()
  }

  #publish(): void {
    const id = `${this.#number}-${++this.#count}`
    const onReply = ({ type }: Reply): unknown => type !== 'error' && this.acknowledged.push(id)
    this.#publisher!.send([[['EVAL', SCRIPT, '1', 'history', id], onReply]])
  }
}

function isClosed(connection: LocalConnection | undefined): boolean {
  return (connection?.state ?? 'closed') === 'closed'
}

function injectFault(scene: Scene, random: SimulatedRandom): void {
  const { mesh } = scene
  const primary = mesh.nodes.findIndex((node) => node!.mesh.replication.host.shards.led.length > 0)
  const number = random.chance(0.7) ? primary : random.below(SIZE)
  const [address, peer] = [number, (number + 1 + random.below(SIZE - 1)) % SIZE].map(
    (at) => mesh.addresses[at]!,
  )
  const faults = [
    [() => mesh.crash(number, false), () => mesh.start(number)],
    [() => mesh.world.pause(address!), () => mesh.world.resume(address!)],
    [() => mesh.isolate(address!, true), () => mesh.isolate(address!, false)],
    [() => mesh.world.cut(address!, peer!), () => mesh.world.mend(address!, peer!)],
  ] as const
  const [begin, end] = faults[random.below(faults.length)]!
  begin()
  scene.runFor(random.between(50, 2500))
  end()
  runUntilStable(mesh)
  scene.runFor(random.between(0, 300))
}

for (let seed = 1; seed <= Number(process.env.RUNS ?? 6); seed++) {
  test(`subscribers get only committed messages, at most once and in order (seed ${seed})`, () => {
    const random = new SimulatedRandom(seed)
    const directives = { placement: 'single-primary', appendonly: seed % 3 === 0 ? 'yes' : 'no' }
    const scene = new Scene({ seed, size: SIZE, directives })
    const applications = Array.from({ length: SIZE }, (_, number) => new Application(scene, number))
    for (let count = 0; count < FAULTS; count++) injectFault(scene, random)
    for (const application of applications) application.isStopped = true
    scene.runFor(5000)

    let history: string[] = []
    const reader = new LocalConnection(scene.mesh, scene.mesh.addresses[scene.primary]!)
    scene.runUntil('the reader is connected', () => reader.state === 'open')
    const onHistory = ({ value }: Reply): unknown =>
      (history = (value as Reply[]).map((item) => String(item.value)))
    reader.send([[['LRANGE', 'history', '0', '-1'], onHistory]])
    scene.runUntil('the history is read', () => history.length > 0)
    const positions = new Map(history.map((id, at) => [id, at]))
    assert.equal(positions.size, history.length, 'no script has run twice')
    for (const { acknowledged, inboxes } of applications) {
      for (const id of acknowledged) assert.ok(positions.has(id), `${id} was acknowledged, but is lost`)
      assert.ok(inboxes.flat().length > 0)
      for (const inbox of inboxes) {
        for (const [at, id] of inbox.entries()) {
          assert.ok(positions.has(id), `${id} was delivered, but not committed`)
          assert.ok(at === 0 || positions.get(id)! > positions.get(inbox[at - 1]!)!, `${id} is out of order`)
        }
      }
    }
    assert.deepEqual(scene.mesh.faults, [])
  })
}
