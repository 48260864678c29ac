/*
 * Injects seeded faults into a real mesh, one at a time: a node is killed, frozen or partitioned, or its links are
 * degraded. The mesh must recover before the next fault begins.
 *
 * Two nodes are never empty at the same time, so no acknowledged write may be lost. Some nodes are never killed, so
 * that their memory can be tracked over the whole run.
 */
import type { MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import type { Prng } from '../../support/prng.ts'
import { pause } from './workload.ts'

const [GAP_MS_MIN, GAP_MS_MAX] = [2000, 8000]
const [DURATION_MS_MIN, DURATION_MS_MAX] = [500, 8000]
const RECOVERY_TIMEOUT_MS = 60_000

type Undo = () => Promise<void> | void

export type FaultKind = 'kill' | 'freeze' | 'cut' | 'one-way' | 'drop' | 'delay'

export const ALL_FAULTS: readonly FaultKind[] = ['kill', 'freeze', 'cut', 'one-way', 'drop', 'delay']

/** A phase of the run: no fault (`calm`), an active fault, or the recovery after one. */
export type PhaseName = 'calm' | FaultKind | `after ${FaultKind}`

export class Faults {
  readonly counts = new Map<FaultKind, number>()
  readonly #mesh: MeshProcesses
  readonly #prng: Prng
  readonly #log: (line: string) => void
  /** Only nodes with this index or higher may be killed. */
  readonly #firstKillable: number
  readonly #onPhase: (phase: PhaseName) => void

  constructor(
    mesh: MeshProcesses,
    prng: Prng,
    log: (line: string) => void = () => {},
    onPhase: (phase: PhaseName) => void = () => {},
    firstKillable = 1,
  ) {
    this.#firstKillable = firstKillable
    this.#mesh = mesh
    this.#prng = prng
    this.#log = log
    this.#onPhase = onPhase
  }

  get total(): number {
    return [...this.counts.values()].reduce((sum, item) => sum + item, 0)
  }

  /** Injects faults until `untilMs`. Resolves once the mesh has recovered, and rejects if it does not. */
  async run(untilMs: number, kinds: readonly FaultKind[] = ALL_FAULTS): Promise<void> {
    for (;;) {
      await pause(this.#prng.between(GAP_MS_MIN, GAP_MS_MAX))
      if (performance.now() >= untilMs) return
      await this.inject(this.#prng.pick(kinds))
    }
  }

  /** Injects every fault on every eligible node for the maximum duration, so that all buffers reach their peak size. */
  async warmUp(kinds: readonly FaultKind[] = ALL_FAULTS): Promise<void> {
    for (const kind of kinds) {
      for (const victim of this.#victimsOf(kind)) {
        await pause(GAP_MS_MIN)
        await this.inject(kind, victim, DURATION_MS_MAX)
      }
    }
  }

  #victimsOf(kind: FaultKind): readonly MeshMember[] {
    return this.#mesh.members.slice(kind === 'kill' ? this.#firstKillable : 0)
  }

  /** Starts and ends a fault, then waits until the mesh has recovered. */
  async inject(
    kind: FaultKind,
    victim: MeshMember = this.#prng.pick(this.#victimsOf(kind)),
    durationMs: number = this.#prng.between(DURATION_MS_MIN, DURATION_MS_MAX),
  ): Promise<void> {
    const { members } = this.#mesh
    this.#log(`${kind} ${victim.name} for ${durationMs} ms`)
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    this.#onPhase(kind)
    const undo = await this.#begin(kind, victim)
    await pause(durationMs)
    this.#onPhase(`after ${kind}`)
    await undo()
    await this.#mesh.formed(members.length, RECOVERY_TIMEOUT_MS)
    this.#onPhase('calm')
  }

  async #begin(kind: FaultKind, victim: MeshMember): Promise<Undo> {
    const others = this.#mesh.members.filter((item) => item !== victim).map(({ name }) => name)
    const clear = (): Promise<void> => sendChaos(victim, 'CLEAR')
    switch (kind) {
      case 'kill':
        await victim.kill()
        return () => this.#mesh.restart(victim)
      case 'freeze':
        victim.freeze()
        return () => victim.thaw()
      case 'cut':
        await sendChaos(victim, 'PARTITION', ...others)
        return clear
      case 'one-way':
        await sendChaos(victim, this.#prng.chance(0.5) ? 'DEAFEN' : 'MUTE', this.#prng.pick(others))
        return clear
      case 'drop':
        await sendChaos(victim, 'DROP', `${this.#prng.between(2, 30)}`)
        return clear
      case 'delay':
        await sendChaos(victim, 'DELAY', '1', `${this.#prng.between(5, 200)}`)
        return clear
    }
  }
}

/** Sends a MESH CHAOS subcommand to the node. */
export async function sendChaos(member: MeshMember, ...args: readonly string[]): Promise<void> {
  const client = await member.connect()
  const { value } = await client.call('MESH', 'CHAOS', ...args)
  client.destroy()
  if (value !== 'OK') throw new Error(`${member.name}: MESH CHAOS ${args.join(' ')}: ${value}`)
}
