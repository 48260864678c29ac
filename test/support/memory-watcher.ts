/*
 * Emulates a container memory limit, which would require root, by killing any node whose RSS has exceeded the limit. It
 * reads the kernel's high-water mark, so it cannot miss a spike between polls.
 */
import { readFileSync } from 'node:fs'
import type { MeshMember } from './mesh-processes.ts'

const POLL_INTERVAL_MS = 10

export type WatchedNode = Pick<MeshMember, 'name' | 'server' | 'kill'>

interface WatchedNodes {
  readonly running: readonly WatchedNode[]
}

export class MemoryWatcher {
  /** Names of the nodes killed so far. */
  readonly killed = new Set<string>()
  /** Peak RSS by node name. */
  readonly peakBytes = new Map<string, number>()
  readonly #mesh: WatchedNodes
  readonly #bytesMax: number
  readonly #timer = setInterval(() => this.poll(), POLL_INTERVAL_MS).unref()

  constructor(mesh: WatchedNodes, bytesMax: number) {
    this.#mesh = mesh
    this.#bytesMax = bytesMax
  }

  poll(): void {
    for (const member of this.#mesh.running) {
      const bytes = peakOf(member)
      this.peakBytes.set(member.name, Math.max(bytes, this.peakBytes.get(member.name) ?? 0))
      if (bytes <= this.#bytesMax) continue
      this.killed.add(member.name)
      void member.kill()
    }
  }

  /** Stops the timer and polls one last time. */
  stop(): void {
    clearInterval(this.#timer)
    this.poll()
  }

  describe(): string {
    return [...this.peakBytes].map(([name, bytes]) => `${name} ${Math.round(bytes / 2 ** 20)} MB`).join(', ')
  }
}

/** Returns the peak RSS, or 0 if the process has just exited. */
function peakOf({ server }: WatchedNode): number {
  try {
    return (
      Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))?.[1] ?? 0) * 1024
    )
  } catch {
    return 0
  }
}
