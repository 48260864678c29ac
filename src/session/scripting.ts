/** Scripting [Data]: what all sessions of a node share about scripts: the sources, the script that runs long, the other nodes. */
import type { Args } from '../../resp/index.ts'
import type { ScriptLimits } from '../lua/redis/host.ts'
import type { Catalog, CatalogEntry } from '../scripting/catalog.ts'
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
  /** `busy-reply-threshold`; Infinity: no limit. */
  busyAfterMs: number
  /** Memory was full when the present request arrived. */
  isMemoryFull: boolean
  /** The script that runs in the thread. */
  long: RunningScript | null
  /** Null on a node without a mesh. */
  peers: ScriptPeers | null
  /** Runs the script for the running command. */
  run(script: Script, keyCount: number): void
}

export interface RunningScript {
  readonly script: Script
  readonly args: Args
  readonly elapsedMs: number
  /** True: other clients get `busyError`. False: they wait. */
  readonly isBusy: boolean
  readonly busyError: string
  /** It has written and has to end, but is not rolled back yet. */
  readonly isOverdue: boolean
  /** Set by dispatch. Called when the script has ended; `writeReply` writes its reply to the session. */
  resume: (writeReply: () => void) => void
  /** False: the script has written, and runs on. */
  tryKill(): boolean
}

/** A reply that is written already, from `start` on, but must wait for other nodes. */
export interface PendingReply {
  readonly session: Session
  readonly start: number
}

/** Takes back the writes of the running request (replication/atomic/script-rollback.ts). `after`: the last version before it. */
export interface Rollback {
  /** The effects that wait for the end of the request take more memory than a node or a frame has for them. */
  readonly hasTooManyEffects: boolean
  /** Enough owners have replied to `queryOwners` that they hold the keys. */
  readonly areKeysHeld: boolean
  queryOwners(after: number): void
  areOwnersUpToDate(after: number): boolean
  /** Only if `areKeysHeld` and nothing was written since the question, or if `areOwnersUpToDate`. */
  run(after: number): void
}

export interface ScriptPeers {
  readonly rollback: Rollback
  /** All nodes refuse this script for a while. */
  refuse(script: Script): void
  /** The error if a change of the libraries could not reach a majority of the nodes. */
  refusesLibraryChange(): string | undefined
  /** Sends changes of this node to all peers. */
  share(catalog: Catalog, entries: readonly CatalogEntry[], reply: PendingReply | null): void
  /** Passes a KILL or STATS request to all peers. If a peer runs a script, its reply replaces that of this node. */
  queryRunning(command: string, reply: PendingReply): void
}
