/**
 * Seeking [Machine]: what a node does while it is in no mesh. It asks every node it knows for a mesh, and founds one when
 * it is this node's turn (founding.ts).
 *
 * A member replies with the state of its mesh, and a node in no mesh says so. So a node soon knows if a mesh exists, and
 * seeds that start together need not wait for a timeout.
 */
import type { StateMember } from './agreement/mesh-state.ts'
import { Founding, IDLE_MAX, type Lived, type Sight } from './founding.ts'
import type { Life } from './life.ts'
import { compareAddresses } from './member.ts'
import type { MembershipTimings } from './membership-timings.ts'
import type { Address, Timing } from './ports.ts'
import type { MemberView } from './swim/members.ts'
import { isGone } from './swim/precedence.ts'

export interface SeekingPorts extends Pick<Timing, 'monotonicMs' | 'after'> {
  /** One machine may have several addresses: equal names are one place. */
  placeOf(address: Address): string
}

export class Seeking {
  readonly founding: Founding
  readonly #ports: SeekingPorts
  readonly #timings: MembershipTimings
  #seeds: readonly Address[] = []

  constructor(ports: SeekingPorts, timings: MembershipTimings) {
    this.#ports = ports
    this.#timings = timings
    this.founding = new Founding(timings)
  }

  get seeds(): readonly Address[] {
    return this.#seeds
  }

  set seeds(seeds: readonly Address[]) {
    this.#seeds = [...new Set(seeds)]
  }

  /** All seeds except this node itself. */
  othersThan(self: Address): Address[] {
    const place = this.#ports.placeOf(self)
    return this.#seeds.filter((seed) => this.#ports.placeOf(seed) !== place)
  }

  silentSeeds({ swim }: Life): Address[] {
    const present = new Set<string>()
    for (const view of swim.members())
      if (isThere(view)) present.add(this.#ports.placeOf(view.record.address))
    return this.#seeds.filter((seed) => !present.has(this.#ports.placeOf(seed)))
  }

  /** Runs until this life is a member of a mesh, or is over. */
  begin(life: Life): void {
    this.founding.onLife(this.#ports.monotonicMs())
    const seek = (): void => {
      if (life.isOver || life.agreement.state.members.size > 0) return
      const { id } = life.swim.self
      const others = [...life.swim.members()].filter((one) => isThere(one) && one.record.id !== id)
      if (others.length <= IDLE_MAX) for (const { record } of others) life.agreement.pull(record.address)
      this.foundIfDue(life)
      this.#ports.after(this.#timings.seekingMs, seek)
    }
    this.#ports.after(this.#timings.seekingMs, seek)
    // Clients wait for the first mesh, so found it as soon as allowed. Timers count whole milliseconds.
    this.#ports.after(this.#timings.seedsHeardMs + 1, () => {
      if (!life.isOver) this.foundIfDue(life)
    })
  }

  foundIfDue(life: Life): void {
    const { agreement } = life
    if (agreement.state.members.size > 0) return
    if (this.founding.isDue(this.#ports.monotonicMs(), this.#sightOf(life))) agreement.form()
  }

  /** Does this life wait to join a mesh in which no member is up any more? */
  isMeshOver(life: Life): boolean {
    const { agreement, swim } = life
    const lifeOf = ({ birth, id }: StateMember): Lived => {
      const view = swim.get(id)
      if (view !== undefined && view.record.birth > birth) return 'over'
      return view !== undefined && view.record.birth === birth && isThere(view) ? 'seen' : 'unseen'
    }
    return this.founding.isOver(this.#ports.monotonicMs(), agreement.state, lifeOf)
  }

  #sightOf({ swim }: Life): Sight {
    const { address, id } = swim.self
    const seeds = this.#seeds.length === 0 ? [address] : this.#seeds
    const places = new Set(seeds.map((seed) => this.#ports.placeOf(seed)))
    const alive = [...swim.members()].filter(isThere).map(({ record }) => record)
    const present = alive.filter((record) => places.has(this.#ports.placeOf(record.address)))
    present.sort((a, b) => compareAddresses(a.address, b.address))
    return {
      selfId: id,
      isFirstSeed: this.#ports.placeOf(seeds[0]!) === this.#ports.placeOf(address),
      aliveIds: alive.map((record) => record.id),
      seedIds: present.map((record) => record.id),
      seedsCount: places.size,
    }
  }
}

function isThere({ liveness }: MemberView): boolean {
  return !isGone(liveness)
}
