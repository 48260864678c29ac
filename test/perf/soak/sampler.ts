/*
 * Samples all nodes in the background, for the whole soak test.
 */
import type { MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { sampleNode } from './sample-node.ts'
import type { Sample } from './samples.ts'
import type { Reading } from './thirds.ts'

const SAMPLE_MS = 2000
/** Resident memory has short spikes, and reading it costs the nodes nothing. */
const RESIDENT_SAMPLE_MS = 50

export class Sampler {
  /** In chronological order. */
  readonly samples: Sample[] = []
  /** The resident memory of whichever node had the most. The kernel's high-water mark cannot tell when a peak recurs. */
  readonly resident: Reading[] = []
  readonly #mesh: MeshProcesses
  #timers: NodeJS.Timeout[] = []

  constructor(mesh: MeshProcesses) {
    this.#mesh = mesh
  }

  start(): void {
    this.#timers = [
      setInterval(() => this.#recordSamples(), SAMPLE_MS),
      setInterval(() => this.#recordResident(), RESIDENT_SAMPLE_MS),
    ]
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer)
  }

  /** Samples the nodes that reply, without recording the result. */
  async sampleNow(): Promise<Sample[]> {
    return (await Promise.all(this.#mesh.running.map(sampleNode))).filter((sample) => sample !== undefined)
  }

  #recordSamples(): void {
    for (const member of this.#mesh.running)
      void sampleNode(member).then((sample) => sample && this.samples.push(sample))
  }

  #recordResident(): void {
    const bytes = Math.max(0, ...this.#mesh.running.map(residentBytesOf))
    this.resident.push({ atMs: performance.now(), bytes })
  }
}

/** Returns 0 if the process has just exited. */
export function residentBytesOf({ server }: MeshMember): number {
  try {
    return server.residentBytes
  } catch {
    return 0
  }
}
