/**
 * Lets only the primary remove expired keys, which it logs like any deletion. Replicas merely hide them from their clients.
 * A replica that removed a key by its own clock could miss a PERSIST that is still on its way.
 */

import type { ExpiryClock } from '../../../store/keyspace.ts'
import { mayWrite, SERVING, type SlotRoles } from '../roles/slot-roles.ts'

const NO_TIME = Number.NEGATIVE_INFINITY

export class PrimaryExpiry implements ExpiryClock {
  readonly #roles: SlotRoles

  constructor(roles: SlotRoles) {
    this.#roles = roles
  }

  /** Background expiry pauses with the writers, because its deletions could not be committed either. */
  timeIn(slot: number, wallMs: number, isCommand: boolean): number {
    const roles = this.#roles
    if (roles.roles[slot] !== SERVING) return NO_TIME
    return isCommand || !roles.isRestricted || mayWrite(roles.shardAt(slot)!) ? wallMs : NO_TIME
  }

  latestMs(wallMs: number): number {
    return this.#roles.shards.some(mayWrite) ? wallMs : NO_TIME
  }
}
