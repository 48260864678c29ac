/*
 * Faults aimed at reply caches, injected on top of those in random-faults.ts. Most hit an edge node or its path to the
 * primary, and last about as long as a freshness proof.
 */
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import type { EdgeNodes } from '../../harness/edge-nodes.ts'

const GAP_MS_MAX = 2200
const DURATIONS_MS_MAX = [300, 1500, 4000]
const CLOCK_STEPS_MS_MAX = [300, 5000, 86_400_000]

interface Target {
  readonly mesh: DataMesh
  /** The addresses of an edge node and of a primary. */
  readonly edge: string
  readonly primary: string
  restartEdge(): void
}

type Undo = () => void

function cut({ world }: DataMesh, links: readonly (readonly [string, string])[]): Undo {
  for (const [from, to] of links) world.cut(from, to)
  return () => {
    for (const [from, to] of links) world.mend(from, to)
  }
}

function linksBetween(address: string, others: readonly string[]): [string, string][] {
  return others.flatMap((other): [string, string][] => [
    [address, other],
    [other, address],
  ])
}

const FAULTS: Readonly<Record<string, (target: Target) => Undo | undefined>> = {
  freeze({ edge, mesh: { world } }) {
    world.pause(edge)
    return () => world.resume(edge)
  },
  /** Only the wall clock reveals how long a virtual machine was suspended. */
  suspend({ edge, mesh: { world } }) {
    const [proc, sinceMs] = [world.processAt(edge), world.nowMs]
    world.pause(edge)
    return () => {
      proc.suspendedMs += world.nowMs - sinceMs
      world.resume(edge)
    }
  },
  isolate: ({ edge, mesh }) => cut(mesh, linksBetween(edge, mesh.addresses)),
  'force a relay': ({ edge, mesh, primary }) => cut(mesh, linksBetween(edge, [primary])),
  'delay invalidations': ({ edge, mesh, primary }) => cut(mesh, [[primary, edge]]),
  'depose a primary that edge nodes still reach': ({ mesh, primary }) =>
    cut(mesh, linksBetween(primary, mesh.addresses)),
  'reset at the edge node': ({ edge, mesh, primary }) =>
    void mesh.wires.resetConnections(edge, primary, mesh.world.rng.chance(0.5)),
  'reset at the primary': ({ edge, mesh, primary }) => void mesh.wires.resetConnections(primary, edge, false),
  'drop NAT mappings': ({ edge, mesh }) => void mesh.wires.dropMappings(mesh.world.processAt(edge)),
  restart: ({ restartEdge }) => void restartEdge(),
  'step the clock'({ edge, mesh: { world } }) {
    const limitMs = CLOCK_STEPS_MS_MAX[world.rng.below(CLOCK_STEPS_MS_MAX.length)]!
    return void world.stepWallClock(edge, world.rng.between(-limitMs, limitMs))
  },
}

export class CacheFaults {
  readonly log: string[] = []
  readonly #mesh: DataMesh
  readonly #edges: EdgeNodes
  readonly #restartEdge: (number: number) => void
  readonly #names: readonly string[]
  readonly #undo = new Set<Undo>()
  #isOver = false

  constructor(mesh: DataMesh, edges: EdgeNodes, restartEdge: (number: number) => void) {
    this.#mesh = mesh
    this.#edges = edges
    this.#restartEdge = restartEdge
    // A node cannot measure time if one of its clocks stops and the other is set back.
    const excluded = mesh.world.rng.chance(0.5) ? 'suspend' : 'step the clock'
    this.#names = Object.keys(FAULTS).filter((name) => name !== excluded)
    this.#scheduleNext()
  }

  end(): void {
    this.#isOver = true
    for (const undo of this.#undo) undo()
    this.#undo.clear()
  }

  #scheduleNext(): void {
    const { world } = this.#mesh
    world.at(world.nowMs + world.rng.between(50, GAP_MS_MAX), () => {
      if (this.#isOver) return
      this.#inject()
      this.#scheduleNext()
    })
  }

  #inject(): void {
    const mesh = this.#mesh
    const { world } = mesh
    const pick = <T>(list: readonly T[]): T | undefined => list[world.rng.below(list.length)]
    const number = world.rng.below(this.#edges.nodes.length)
    const edge = this.#edges.nodes[number]!.address
    const primary = pick(mesh.up.filter((node) => node.mesh.roles.roles.includes(SERVING)))?.address
    if (primary === undefined || world.isPaused(edge)) return
    const name = pick(this.#names)!
    const undo = FAULTS[name]!({ mesh, edge, primary, restartEdge: () => this.#restartEdge(number) })
    const endMs = world.nowMs + world.rng.between(20, pick(DURATIONS_MS_MAX)!)
    const until = undo === undefined ? '' : ` until ${endMs.toFixed(0)}`
    this.log.push(`${world.nowMs.toFixed(0)} ${name}${until} (edge node ${edge}, primary ${primary})`)
    if (undo === undefined) return
    this.#undo.add(undo)
    world.at(endMs, () => this.#undo.delete(undo) && undo())
  }
}
