/**
 * Request router [Data]: the interface through which dispatch asks, for each request with keys, on
 * which node it runs. A single node has no router.
 */
import type { Args } from '../../resp/index.ts'
import type { Session } from './session.ts'

/** The parts of a command's row that the router reads. */
export interface RoutedRow {
  readonly fullName: string
  readonly flags: number
  readonly keys: { readonly first: number; readonly last: number; readonly step: number }
  readonly spread: string | undefined
}

/** Sees the commands that may use keys of several slots, before they run (routing/placement-guard.ts). */
export interface RequestGuard {
  /** `isInner`: a transaction or script runs the command. */
  onCommand(session: Session, row: RoutedRow, args: Args, isInner: boolean): void
  /** The next EXEC has watched these keys at another node. */
  onWatched(keys: readonly Buffer[]): void
}

/** WAIT: how many replicas have the writes so far (mesh/replica-waits.ts). */
export interface ReplicaCounter {
  /** What this node knows without asking. */
  countNow(): number
  /** The replicas of this primary that have caught up, and were heard within this time. */
  countInStep(lagMs: number): number
  /** Blocks the client, and replies when there are so many, or the time is over; 0: it never is. `isSynced`: WAITAOF, where the primary counts too. */
  wait(session: Session, wanted: number, timeoutMs: number, isSynced?: boolean): void
  /** CLIENT UNBLOCK; false: the session does not wait. */
  unblock(session: Session, withError: boolean): boolean
}

/** What the router knows of a running script. */
export interface ScriptScope {
  readonly flags: number
  /** The slot of the first declared key; -1: there is none. */
  readonly slot: number
}

export interface RequestRouter {
  /** The error for all requests with keys, while this node must not serve any. */
  readonly refusal: string | undefined
  /** True if one node is the primary of all slots, and not by chance. */
  readonly isTogether: boolean
  /** Why this command of a script cannot run here and now, or undefined. */
  refusesInScript(session: Session, row: RoutedRow, args: Args, script: ScriptScope): string | undefined
  /** True: run the request here and now. False: the router has forwarded, parked, split or refused it. */
  route(session: Session, row: RoutedRow, args: Args): boolean
  /**
   * For a request for which `route` returned false. True: it runs on another node or in steps. False: it was
   * refused (error at `replyPlace`) or parked.
   */
  hasTakenOver(session: Session, replyPlace: number): boolean
  /** Do only other nodes hold some key of the request? */
  hasKeysElsewhere(row: RoutedRow, args: Args): boolean
  /** Would this request write a key here of which another owner has no memory left? */
  growsFullOwner(row: RoutedRow, args: Args): boolean
  /** Is this node the primary of the slot while another owner has no memory left? */
  isFullAt(slot: number): boolean
  /** Why this request cannot join the session's open transaction, or undefined. */
  refusesQueued(session: Session, row: RoutedRow, args: Args): string | undefined
  /** The session's last request has written, or its reply depends on a quorum; the reply begins at `replyPlace`. */
  onWritten(session: Session, replyPlace: number): void
  /** Must even reads at level ONE be confirmed by other owners at the moment? */
  readonly confirmsReads: boolean
  /** Must a write leave a version even on the keys that it does not change (orphaned-writes.ts)? */
  readonly mayHaveOrphans: boolean
  /** A command has run on this node and changed nothing, or not all of its keys. */
  onUnchanged(session: Session, row: RoutedRow, args: Args): void
  /** Are there new effects, or replies that may have to wait for other owners, since the last call of `onWritten`? */
  readonly hasWritten: boolean
  /** Writes outside a client's request (expiry, eviction, a woken client that has disconnected): no reply waits for them. */
  forgetWritten(): void
  /** The effects since `onTurnStart`. */
  readonly turnEffectBytes: number
  onTurnStart(): void
  onTurnEnd(session: Session): void
  /** CLIENT UNBLOCK; false: the session does not wait on another node. */
  unblock(session: Session, withError: boolean): boolean
  /** The client has disconnected. */
  forget(session: Session): void
}
