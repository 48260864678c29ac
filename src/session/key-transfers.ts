/**
 * Key transfers [Data]: the port for the commands that move keys over a connection of their own (process/transfer/node-transfers.ts).
 * They run at the node of their client, whichever nodes have the keys. Each replies to its session later.
 */
import type { Session } from './session.ts'

/** A request of MIGRATE. */
export interface Migration {
  readonly host: string
  readonly port: number
  readonly database: number
  readonly timeoutMs: number
  /** The arguments of AUTH; none: it is not sent. */
  readonly credentials: readonly Buffer[]
  readonly keys: readonly Buffer[]
  readonly copies: boolean
  readonly replaces: boolean
}

export interface KeyTransfers {
  migrate(session: Session, migration: Migration): void
  sendSnapshot(session: Session): void
}
