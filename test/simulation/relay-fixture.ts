/*
 * A simulated mesh with a counting client at every node, for tests of relayed links.
 */
import assert from 'node:assert/strict'
import { checkHistory } from './check-history.ts'
import { DataClient } from './data-client.ts'
import { runUntil, runUntilStable } from './data-helpers.ts'
import { DataMesh, type DataMeshOptions } from './data-mesh.ts'
import { formatOperation, type Operation } from './history.ts'
import { PermanentFaults } from './permanent-faults.ts'

export class RelayFixture {
  readonly mesh: DataMesh
  readonly faults: PermanentFaults
  readonly history: Operation[] = []

  constructor(size: number, options: Partial<DataMeshOptions> = {}) {
    const seed = Number(process.env.SEED ?? 1)
    this.mesh = new DataMesh({ seed, size, replicationFactor: 3, areDatagramsBlocked: false, ...options })
    this.faults = new PermanentFaults(this.mesh)
    runUntilStable(this.mesh)
  }

  startClients(thinkMs = 100): void {
    const { addresses, wires, world } = this.mesh
    for (const [number, address] of addresses.entries()) {
      new DataClient(world, wires, this.history, {
        name: `client${number}`,
        addresses: [address],
        readLevel: 'quorum',
        thinkMsMin: 0,
        thinkMsMax: thinkMs,
        pipeline: 1,
        next: () => ['INCR', `c${number}`],
      })
    }
    world.runFor(500)
  }

  /** The numbers of the nodes that relay a link, or undefined if the link is down. */
  via(from: number, to: number): number[] | undefined {
    const ids = this.mesh.nodes.map((node) => node?.mesh.settings.id)
    return this.mesh.nodes[from]!.mesh.pool.upLink(ids[to]!)?.via.map((id) => ids.indexOf(id))
  }

  awaitRelay(a: number, b: number): void {
    const isRelayed = () => Boolean(this.via(a, b)?.length && this.via(b, a)?.length)
    runUntil(this.mesh, `a relayed link between ${a} and ${b}`, isRelayed, 10)
  }

  /** Asserts that the clients at these nodes make progress without a single error while `run` runs. */
  assertServes(run: () => void, numbers = [...this.mesh.addresses.keys()]): void {
    const from = this.history.length
    run()
    const operations = this.history.slice(from)
    this.mesh.world.runFor(300)
    for (const number of numbers) {
      const own = operations.filter(({ client }) => client === `client${number}`)
      assert.ok(own.length > 0, `the client at node ${number} is stuck`)
      assert.deepEqual(own.filter(({ outcome }) => outcome !== 'done').map(formatOperation), [])
    }
    assert.deepEqual(checkHistory(this.history).violations, [])
  }

  /** Ends all faults, and asserts that every link returns to its direct path without an error. */
  assertHeals(): void {
    const { mesh } = this
    this.faults.heal()
    this.assertServes(() => {
      runUntil(mesh, 'no node relays', () =>
        mesh.up.every((node) => node.mesh.pool.relays.splicesCount === 0),
      )
      mesh.world.runFor(300)
    })
  }
}
