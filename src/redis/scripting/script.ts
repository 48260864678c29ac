/**
 * Types for runnable scripts and functions, and the ports through which a node uses the Lua engine.
 */
import type { Args } from '../../../resp/index.ts'
import type { HostCall, Program, ScriptEngine, ScriptLimits } from '../lua/redis/host.ts'

/** Each kind has its own KILL command. */
export type ScriptKind = 'SCRIPT' | 'FUNCTION'

export interface Script {
  readonly kind: ScriptKind
  /** The SHA-1 of a script, or the name of a function. */
  readonly name: string
  /** The text of the script or of the library, without the `#!` line. */
  readonly body: string
  readonly flags: number
  readonly program: Program
}

/**
 * Everything a worker thread needs to replay a script up to the point where the main thread abandoned it, and continue
 * from there.
 */
export interface ScriptJob extends Pick<Script, 'kind' | 'name' | 'body'> {
  readonly request: Args
  readonly keyCount: number
  readonly protocol: 2 | 3
  readonly limits: ScriptLimits
  readonly randomState: number
  /** The replies to all of the script's calls so far, and a hash of those calls that detects a diverging replay. */
  readonly journal: Uint8Array
  readonly fingerprint: number
}

export interface ScriptThreadEvents {
  /** Returns the reply, which is copied immediately. */
  onCall(kind: HostCall, args: Args): Buffer
  /** Called every few milliseconds. */
  onTick(): void
  onEnd(reply: Uint8Array, isErrorCounted: boolean): void
}

/** Runs one job at a time. */
export interface ScriptThread {
  start(job: ScriptJob, events: ScriptThreadEvents): void
  /** Aborts the job with this error. `onCall` is not called again, but `onEnd` is. */
  interrupt(error: string): void
}

export interface LuaPorts {
  /** Loads the engine on first use, so a node without scripts pays nothing for it. */
  engine(): ScriptEngine
  /** If null, long-running scripts stay on the main thread. */
  readonly thread: ScriptThread | null
}
