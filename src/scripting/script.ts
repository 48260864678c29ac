/** Script [Data]: a script or a function that a request can run, and the ports through which a node reaches the Lua engine. */
import type { Args } from '../../resp/index.ts'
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

/** All that a thread needs to repeat a run up to the point where the main thread gave it up, and to go on from there. */
export interface ScriptJob extends Pick<Script, 'kind' | 'name' | 'body'> {
  readonly request: Args
  readonly keyCount: number
  readonly protocol: 2 | 3
  readonly limits: ScriptLimits
  readonly randomState: number
  /** The replies to all calls so far, and the fingerprint of these calls. */
  readonly journal: Uint8Array
  readonly fingerprint: number
}

export interface ScriptThreadEvents {
  /** While this is true, only `onTick` is called. */
  readonly isHeld: boolean
  /** Returns the reply, which is copied at once. */
  onCall(kind: HostCall, args: Args): Buffer
  /** Called every few milliseconds. */
  onTick(): void
  onEnd(reply: Uint8Array, isErrorCounted: boolean): void
}

/** Runs one job at a time. */
export interface ScriptThread {
  start(job: ScriptJob, events: ScriptThreadEvents): void
  /** Ends the job with this error. No `onCall` follows, but `onEnd` does. */
  interrupt(error: string): void
}

export interface LuaPorts {
  /** Loads the engine at the first call: a node without scripts pays nothing for it. */
  engine(): ScriptEngine
  /** Null: long scripts stay in the main thread. */
  readonly thread: ScriptThread | null
}
