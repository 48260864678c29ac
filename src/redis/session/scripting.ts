/**
 * Scripting state shared by all sessions of a node: script sources, the current long-running script, and the interface
 * to peers.
 */
import type { Args } from '../../../resp/index.ts'
import type { ScriptLimits } from '../lua/redis/host.ts'
import type { CatalogEntry } from '../scripting/catalog.ts'
import type { FunctionLibraries } from '../scripting/function-libraries.ts'
import type { RefusedScripts } from '../scripting/refused-scripts.ts'
import type { Script } from '../scripting/script.ts'
import type { ScriptCache } from '../scripting/script-cache.ts'
import type { Session } from './session.ts'

export interface Scripting {
  readonly cache: ScriptCache
  readonly libraries: FunctionLibraries
  readonly refused: RefusedScripts
  readonly limits: ScriptLimits
  /** `busy-reply-threshold`, or Infinity if unlimited. */
  busyAfterMs: number
  /** Whether memory was full when the current request arrived. */
  isMemoryFull: boolean
  /** The script running on the worker thread. */
  long: RunningScript | null
  /** Set while another node, the primary of all slots, is believed to reply -BUSY. */
  remote: RemoteScript | null
  /** Null on a node without a mesh. */
  peers: ScriptPeers | null
  /** Runs the script for the running command. */
  run(script: Script, keyCount: number): void
}

export interface RunningScript {
  readonly script: Script
  readonly args: Args
  readonly elapsedMs: number
  /** Whether other clients get `busyError` instead of waiting. */
  readonly isBusy: boolean
  readonly busyError: string
  /** The script has written and must be aborted, but has not been rolled back yet. */
  readonly isOverdue: boolean
  /** Set by dispatch. Called when the script has ended; `writeReply` writes its reply to the session. */
  resume: (writeReply: () => void) => void
  /** Returns false if the script has written, in which case it keeps running. */
  tryKill(): boolean
}

export interface RemoteScript {
  /** Returns the error for the session's request, or undefined if it must be held and dispatched again. */
  confirmBusy(session: Session): string | undefined
}

/** A reply that has been written at offset `start` but must wait for other nodes. */
export interface PendingReply {
  readonly session: Session
  readonly start: number
}

/**
 * Rolls back the current request's writes (src/mesh/replication/writes/script-rollback.ts). `after` is the last version before
 * the request.
 */
export interface Rollback {
  /** The request's changes buffered for replication exceed the memory budget or the frame size limit. */
  readonly hasTooManyEffects: boolean
  /** Whether a replica has the keys as they were before the request. */
  readonly isPossible: boolean
  /** Requires `isPossible`. Undoes the writes with versions above `after`. */
  run(after: number): void
}

export interface ScriptPeers {
  readonly rollback: Rollback
  /** Called repeatedly while this node's clients get -BUSY. */
  announceBusy(): void
  /** Whether this node's event loop can be blocked for this long without a peer taking that for a failure. */
  mayBlockFor(durationMs: number): boolean
  /** Makes all nodes temporarily refuse this script with the arguments of the request. */
  refuse(script: Script, request: Args): void
  /** Sends local changes of the loaded scripts to all peers. */
  share(entries: readonly CatalogEntry[], reply: PendingReply | null): void
  /** Passes a KILL or STATS request to all peers. If a peer runs a script, its reply replaces that of this node. */
  queryRunning(command: string, reply: PendingReply): void
}
