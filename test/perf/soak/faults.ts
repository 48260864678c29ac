/*
 * Chooses and injects the faults of the soak test.
 *
 * One node, the survivor, is only ever paused. A restart frees whatever a process has leaked, so without a survivor no
 * process would live long enough to show a slow leak.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Nodes } from '../../jepsen/nodes.ts'
import type { MeshMember } from '../../support/mesh-processes.ts'
import type { Prng } from '../../support/prng.ts'

/** `kill` sends SIGKILL and `restart` SIGTERM, and both start the node again. `pause` sends SIGSTOP, then SIGCONT. */
const KINDS = ['kill', 'pause', 'restart'] as const
const ROLES = ['primary', 'replica'] as const
const [ABSENCE_MS_MIN, ABSENCE_MS_MAX] = [1000, 20_000]

export interface Fault<Node> {
  readonly kind: (typeof KINDS)[number]
  readonly role: (typeof ROLES)[number]
  readonly victim: Node
  /** For how long the node is down or paused. */
  readonly absenceMs: number
}

export class FaultSchedule<Node> {
  readonly #nodes: readonly Node[]
  readonly #survivor: Node
  readonly #random: Prng
  /** One order is repeated, so that each third of a long run has every fault, and their peaks are comparable. */
  readonly #cycle: readonly Pick<Fault<Node>, 'kind' | 'role'>[]
  #position = 0

  constructor(nodes: readonly Node[], survivor: Node, random: Prng) {
    this.#nodes = nodes
    this.#survivor = survivor
    this.#random = random
    this.#cycle = random.shuffled(KINDS.flatMap((kind) => ROLES.map((role) => ({ kind, role }))))
  }

  next(primary: Node): Fault<Node> {
    const { kind, role } = this.#cycle[this.#position++ % this.#cycle.length]!
    const absenceMs = this.#random.between(ABSENCE_MS_MIN, ABSENCE_MS_MAX)
    if (role === 'primary')
      return { kind: primary === this.#survivor ? 'pause' : kind, role, victim: primary, absenceMs }
    const replicas = this.#nodes.filter((node) => node !== primary)
    const candidates = kind === 'pause' ? replicas : replicas.filter((node) => node !== this.#survivor)
    return { kind, role, victim: this.#random.pick(candidates), absenceMs }
  }
}

/** Resolves once the victim runs again. It may not be ready yet. */
export async function inject(nodes: Nodes, { absenceMs, kind, victim }: Fault<MeshMember>): Promise<void> {
  if (kind === 'pause') victim.freeze()
  else if (kind === 'kill') await nodes.kill(victim)
  else await nodes.stop(victim)
  await sleep(absenceMs)
  if (kind === 'pause') victim.thaw()
  else await nodes.restart(victim)
}
