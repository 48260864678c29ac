/**
 * Interface for the commands that transfer keys over a separate connection (process/transfer/node-transfers.ts). They
 * run on the client's node regardless of which nodes own the keys, and reply asynchronously.
 */
import type { Session } from './session.ts'

/** A parsed MIGRATE request. */
export interface Migration {
  readonly host: string
  readonly port: number
  readonly database: number
  readonly timeoutMs: number
  /** The AUTH arguments. If empty, AUTH is not sent. */
  readonly credentials: readonly Buffer[]
  readonly keys: readonly Buffer[]
  readonly copies: boolean
  readonly replaces: boolean
}

export interface KeyTransfers {
  migrate(session: Session, migration: Migration): void
  sendSnapshot(session: Session): void
  /** Replies to SYNC with `error` after a pause, because a Redis replica reconnects as soon as it is refused. */
  refuseReplica(session: Session, error: string): void
}
