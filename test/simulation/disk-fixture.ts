/*
 * Fixture for persistence tests: a stable simulated mesh with a disk on every node.
 */
import { SERVING } from '../../src/mesh/replication/roles/slot-roles.ts'
import { connect, type Directives } from './client-fixture.ts'
import { runUntil, runUntilStable } from './data-helpers.ts'
import { DataMesh } from './data-mesh.ts'
import type { DataNode } from './data-node.ts'

export interface DiskFixtureOptions {
  readonly size?: number
  readonly directives?: Directives
  readonly onNode?: ((node: DataNode) => void) | undefined
}

export class DiskFixture {
  readonly mesh: DataMesh
  readonly lines: string[] = []
  /** Error messages of nodes that exited or refused to start. */
  readonly failures: string[] = []

  constructor({ directives, onNode, size = 3 }: DiskFixtureOptions = {}) {
    this.mesh = new DataMesh({
      ...{ seed: Number(process.env.SEED ?? 1), size, replicationFactor: 3, areDatagramsBlocked: false },
      directivesOf: () => ({ placement: 'auto', appendonly: 'yes', ...directives }),
      onLine: (_name, line) => this.lines.push(line),
      onNode,
    })
    this.mesh.onDiskFailure = (_number, message) => this.failures.push(message)
    runUntilStable(this.mesh)
  }

  get numbers(): number[] {
    return [...this.mesh.addresses.keys()]
  }

  get primary(): number {
    return this.mesh.nodes.findIndex((node) => node?.mesh.roles.roles[0] === SERVING)
  }

  get replicas(): number[] {
    return this.numbers.filter((number) => number !== this.primary)
  }

  diskOf(number: number) {
    return this.mesh.nodes[number]!.mesh.disk!.disk
  }

  at(number: number) {
    return connect(this.mesh, this.mesh.nodes[number]!)
  }

  /** Sends the requests to the primary one at a time and returns the replies. */
  call(...requests: (string | string[])[]): string[] {
    const client = this.at(this.primary)
    return requests.map(client.call)
  }

  runFor(ms: number): void {
    this.mesh.world.runFor(ms)
  }

  save(number: number): void {
    let isDone = false
    this.diskOf(number).save(() => (isDone = true))
    runUntil(this.mesh, 'the snapshot is written', () => isDone, 5)
  }

  losePower(numbers = this.numbers): void {
    for (const number of numbers) this.mesh.crash(number, true)
  }

  start(numbers = this.numbers): void {
    for (const number of numbers) this.mesh.start(number)
  }

  /** Power-cycles all nodes and waits for the mesh to stabilize. */
  restart(): void {
    this.losePower()
    this.start()
    runUntilStable(this.mesh)
  }
}
