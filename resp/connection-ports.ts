/**
 * Connection ports [Data]: what a connection needs from its environment, and what it reports.
 *
 * connection.ts reaches the socket, the commands and other connections only through these ports. No port calls back during
 * the call: results arrive later as inputs.
 */

import type { Buffer } from 'node:buffer'
import type { Args } from './args.ts'
import type { ConnectionLimits, ConnectionStats } from './limits.ts'
import type { RequestScan } from './request-scan.ts'
import type { SlabPool } from './slab-pool.ts'

/** 'address:port' of the client and of this side. Looking them up costs system calls, so it is done only on request. */
export interface Ends {
  readonly remote: string
  readonly local: string
}

/** The output to the socket. */
export interface Outlet extends Ends {
  /** Sends bytes and returns how many the kernel has not taken yet; 0: none. */
  write(bytes: Buffer): number
  pauseReading(): void
  resumeReading(): void
  /** Closes the stream after all written bytes were sent. */
  close(): void
  destroy(): void
}

/** Processes the requests of a connection. */
export interface Conversation {
  readonly isAuthenticated: boolean
  /** Called before the requests of one chunk; they all run with this time. */
  onTurnStart?(nowMs: number): void
  onTurnEnd?(): void
  /** These requests follow; `scan` contains their keys. Only a hint. */
  onAhead?(scan: RequestScan): void
  onRequest(args: Args): void
  /** The kernel has taken output that had to wait. */
  onDrain?(): void
  onClose(reason: CloseReason): void
}

/** What the turn queue needs from a connection. */
export interface TurnTaker {
  isDirty: boolean
  isKeeping: boolean
  readonly isRunning: boolean
  readonly pending: { readonly openCount: number; readonly hasReleasable: boolean }
  onTurn(nowMs: number): void
  flush(): void
}

/** Schedules connections. */
export interface Turns {
  /** Calls `onTurn` after the other waiting connections had their turn. */
  later(connection: TurnTaker): void
  /** Calls `flush` when the current chunk or turn ends. */
  dirty(connection: TurnTaker): void
}

export type CloseReason =
  | 'client'
  | 'closed'
  | 'error'
  | 'killed'
  | 'idle'
  | 'slow-request'
  | 'query-buffer-limit'
  | 'output-buffer-limit'

/** Shared by all connections of a listener. */
export interface ConnectionContext {
  readonly args: Args
  readonly scan: RequestScan
  readonly slabs: SlabPool
  readonly limits: ConnectionLimits
  readonly stats: ConnectionStats
  readonly turns: Turns
  readonly clock: { nowMs(): number }
}
