/**
 * Primaries [Machine]: all nodes that are the primary of some slot, each with one of its slots. The list is rebuilt only
 * when the roles have changed. Requests over all slots also ask here whether every slot is served.
 */
import { NO_MEMBER } from '../../replication/ownership/owners-table.ts'
import { NOBODY, type SlotRoles } from '../../replication/ownership/slot-roles.ts'
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export interface Primary {
  readonly id: string
  readonly slot: number
}

export class Primaries {
  readonly #roles: SlotRoles
  #nodes: readonly Primary[] = []
  #madeAt = -1

  constructor(roles: SlotRoles) {
    this.#roles = roles
  }

  all(): readonly Primary[] {
    const roles = this.#roles
    if (this.#madeAt === roles.counters.updates) return this.#nodes
    this.#madeAt = roles.counters.updates
    const slots = new Map<number, number>()
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const primary = roles.primaries[slot]!
      if (primary !== NO_MEMBER && !slots.has(primary)) slots.set(primary, slot)
    }
    this.#nodes = [...slots.values()].map((slot) => ({ id: roles.primaryId(slot)!, slot }))
    return this.#nodes
  }

  /** Does every slot have a primary? */
  get isComplete(): boolean {
    return this.#roles.roles.indexOf(NOBODY) === -1
  }
}
