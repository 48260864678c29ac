/**
 * Other nodes [Data]: how the commands that observe or administer clients reach the rest of the mesh (mesh/observers.ts).
 */
import type { Args } from '../../resp/index.ts'
import type { Session } from './session.ts'
import type { SlowLogEntry } from './slow-log.ts'

export interface OtherNodes {
  /**
   * Runs this request at all other nodes. `done` gets the replies of those that have answered in time, each of them well-formed
   * and in this version of the protocol. It may be called within the call.
   */
  run(args: Args, protocol: 2 | 3, done: (replies: readonly Buffer[]) => void): void
  /** Holds back the reply that begins at `start` until the other nodes know of the subscriptions and monitors of this node. */
  awaitCounts(session: Session, start: number): void
  /** Asks the coordinator of this forwarded request who its client is, and writes that into the entry. */
  nameClient(session: Session, entry: SlowLogEntry): void
}
