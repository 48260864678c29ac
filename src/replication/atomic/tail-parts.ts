/**
 * Tail parts [Data]: the parts of a node that the machines of this folder work with.
 */
import type { Clock } from '../../scheduling/clock.ts'
import type { EffectLog } from '../../store/effects/effect-log.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import type { Claims } from '../ownership/claims.ts'
import type { SlotRoles } from '../ownership/slot-roles.ts'
import type { PeerPort } from '../peer-port.ts'
import type { Batches } from '../writes/batches.ts'
import type { Replica } from '../writes/replica.ts'
import type { Tails } from './tails.ts'

/** For one request about tails; a long reply is given more. */
export const DEADLINE_MS = 1500

export interface TailParts {
  readonly space: Keyspace
  readonly effects: EffectLog
  readonly roles: SlotRoles
  readonly claims: Claims
  readonly batches: Batches
  readonly replica: Replica
  readonly tails: Tails
  readonly peers: PeerPort
  readonly clock: Clock
}
