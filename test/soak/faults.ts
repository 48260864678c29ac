/*
 * Injects seeded faults into a real mesh, one at a time: a node is killed, frozen or partitioned, or its links are
 * degraded. The mesh must recover before the next fault begins.
 *
 * Two nodes are never empty at the same time, so no acknowledged write may be lost. Some nodes are never killed, so
 * that their memory can be tracked over the whole run.
 */
import type { MeshMember, MeshProcesses } from '../support/mesh-processes.ts'
import type { Prng } from '../support/prng.ts'
import { pause } from './workload.ts'

const [GAP_MS_MIN, GAP_MS_MAX] = [2000, 8000]
const [LAST_MS_MIN, LAST_MS_MAX] = [500, 8000]
const WHOLE_MS = 60_000

type Undo = () => Promise<void> | void

export type FaultKind = 'kill' | 'freeze' | 'cut' | 'one-way' | 'drop' | 'delay'

export const ALL_FAULTS: readonly FaultKind[] = ['kill', 'freeze', 'cut', 'one-way', 'drop', 'delay']

/** A phase of the run: no fault (`calm`), an active fault, or the recovery after one. */
export type PhaseName = 'calm' | FaultKind | `after ${FaultKind}`

export class Faults {
  readonly counts = new Map<FaultKind, number>()
  readonly #mesh: MeshProcesses
  readonly #prng: Prng
  readonly #say: (line: string) => void
  /** Only nodes with this index or higher may be killed. */
  readonly #firstMortal: number
  readonly #enter: (phase: PhaseName) => void

  constructor(
    mesh: MeshProcesses,
    prng: Prng,
    say: (line: string) => void = () => {},
    enter: (phase: PhaseName) => void = () => {},
    firstMortal = 1,
  ) {
    this.#firstMortal = firstMortal
    this.#mesh = mesh
    this.#prng = prng
    this.#say = say
    this.#enter = enter
  }

  get total(): number {
    return [...this.counts.values()].reduce((sum, one) => sum + one, 0)
  }

  /** Injects faults until `untilMs`. Resolves once the mesh has recovered, and rejects if it does not. */
  async run(untilMs: number, kinds: readonly FaultKind[] = ALL_FAULTS): Promise<void> {
    for (;;) {
      await pause(this.#prng.between(GAP_MS_MIN, GAP_MS_MAX))
      if (performance.now() >= untilMs) return
      await this.one(this.#prng.pick(kinds))
    }
  }

  /** Injects every fault on every eligible node for the maximum duration, so that all buffers reach their peak size. */
  async drill(kinds: readonly FaultKind[] = ALL_FAULTS): Promise<void> {
    for (const kind of kinds) {
      for (const victim of this.#victimsOf(kind)) {
        await pause(GAP_MS_MIN)
        await this.one(kind, victim, LAST_MS_MAX)
      }
    }
  }

  #victimsOf(kind: FaultKind): readonly MeshMember[] {
    return this.#mesh.members.slice(kind === 'kill' ? this.#firstMortal : 0)
  }

  /** Starts and ends a fault, then waits until the mesh has recovered. */
  async one(
    kind: FaultKind,
    victim: MeshMember = this.#prng.pick(this.#victimsOf(kind)),
    lastMs: number = this.#prng.between(LAST_MS_MIN, LAST_MS_MAX),
  ): Promise<void> {
    const { members } = this.#mesh
    this.#say(`${kind} ${victim.name} for ${lastMs} ms`)
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    this.#enter(kind)
    const undo = await this.#begin(kind, victim)
    await pause(lastMs)
    this.#enter(`after ${kind}`)
    await undo()
    await this.#mesh.formed(members.length, WHOLE_MS)
    this.#enter('calm')
  }

  async #begin(kind: FaultKind, victim: MeshMember): Promise<Undo> {
    const others = this.#mesh.members.filter((one) => one !== victim).map(({ name }) => name)
    const clear = (): Promise<void> => order(victim, 'CLEAR')
    switch (kind) {
      case 'kill':
        await victim.kill()
        return () => this.#mesh.restart(victim)
      case 'freeze':
        victim.freeze()
        return () => victim.thaw()
      case 'cut':
        await order(victim, 'PARTITION', ...others)
        return clear
      case 'one-way':
        await order(victim, this.#prng.chance(0.5) ? 'DEAFEN' : 'MUTE', this.#prng.pick(others))
        return clear
      case 'drop':
        await order(victim, 'DROP', `${this.#prng.between(2, 30)}`)
        return clear
      case 'delay':
        await order(victim, 'DELAY', '1', `${this.#prng.between(5, 200)}`)
        return clear
    }
  }
}

/** Sends a MESH CHAOS subcommand to the node. */
export async function order(member: MeshMember, ...words: readonly string[]): Promise<void> {
  const client = await member.connect()
  const { value } = await client.call('MESH', 'CHAOS', ...words)
  client.destroy()
  if (value !== 'OK') throw new Error(`${member.name}: MESH CHAOS ${words.join(' ')}: ${value}`)
}
