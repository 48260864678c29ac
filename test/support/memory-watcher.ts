/*
 * Memory watcher: stands in for the memory limit of a container, which needs root. It kills each node of a mesh whose resident
 * memory has been above the limit. It reads the peak that the kernel keeps, so it misses none between two looks.
 */
import { readFileSync } from 'node:fs'
import type { MeshMember, MeshProcesses } from './mesh-processes.ts'

const LOOK_MS = 10

export class MemoryWatcher {
  /** The names of the nodes that it has killed. */
  readonly killed = new Set<string>()
  /** By the name of the node. */
  readonly peakBytes = new Map<string, number>()
  readonly #mesh: MeshProcesses
  readonly #bytesMax: number
  readonly #timer = setInterval(() => this.look(), LOOK_MS).unref()

  constructor(mesh: MeshProcesses, bytesMax: number) {
    this.#mesh = mesh
    this.#bytesMax = bytesMax
  }

  look(): void {
    for (const member of this.#mesh.running) {
      const bytes = peakOf(member)
      this.peakBytes.set(member.name, Math.max(bytes, this.peakBytes.get(member.name) ?? 0))
      if (bytes <= this.#bytesMax) continue
      this.killed.add(member.name)
      void member.kill()
    }
  }

  /** Looks a last time. */
  stop(): void {
    clearInterval(this.#timer)
    this.look()
  }

  describe(): string {
    return [...this.peakBytes].map(([name, bytes]) => `${name} ${Math.round(bytes / 2 ** 20)} MB`).join(', ')
  }
}

/** 0: the process has just ended. */
function peakOf({ server }: MeshMember): number {
  try {
    return (
      Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))?.[1] ?? 0) * 1024
    )
  } catch {
    return 0
  }
}
