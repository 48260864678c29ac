/**
 * The interface between the Lua engine and the node that runs scripts. Commands and replies cross it as bytes, so the
 * engine is independent of the store and can run in another thread.
 */
import type { Args, ReplyWriter } from '../../../../resp/index.ts'

/**
 * The calls that a script can make to its host:
 * - `resp2`, `resp3`: run a command and reply in that protocol.
 * - `check`: reply 1 if the user may run the command, 0 if not, and -1 if it does not exist.
 * - `log`: the arguments are a level and a message.
 * - `clock`: reply with the CPU time of the process in microseconds.
 */
export const HOST_CALLS = ['resp2', 'resp3', 'check', 'log', 'clock'] as const
export type HostCall = (typeof HOST_CALLS)[number]

/** Result of `ScriptHost.call`: nothing was run, and `interruption` gives the reason. */
export const INTERRUPTED = -1

/**
 * Result of `ScriptHost.interruption`: the run ends without a reply, because the host will replay it on a worker
 * thread.
 */
export const ABANDONED = 'abandoned'

export interface ScriptLimits {
  memoryBytesMax: number
  /** The part of that memory retained by function libraries. */
  keptBytes: number
  replyBytesMax: number
}

export interface ScriptHost {
  readonly limits: ScriptLimits
  /** The last reply ends at `length`. */
  readonly replies: { readonly bytes: Buffer; readonly length: number }
  /** Returns where the reply begins in `replies`, or INTERRUPTED. `fingerprint`: a hash of the calls of this run so far. */
  call(kind: HostCall, args: Args, fingerprint: number): number
  /**
   * Polled every few thousand execution steps. Returning a string aborts the script with that error, which `pcall`
   * cannot catch.
   */
  interruption(): string | undefined
}

/** The host during library loading, when commands cannot be run. */
export interface LibraryHost extends Pick<ScriptHost, 'limits' | 'interruption'> {
  /** False if the host already knows how much memory the library retains. */
  readonly isMeasured: boolean
  log(args: Args): void
}

/** A compiled script, or one function of a library. */
export interface Program {
  /**
   * Runs a request of the form `command script numkeys key ... arg ...` and writes the reply. Returns true if the reply
   * is an inner command's error, which the error stats have already counted.
   */
  run(host: ScriptHost, args: Args, keyCount: number, reply: ReplyWriter): boolean
}

export interface RegisteredFunction {
  readonly name: string
  readonly description: string | undefined
  readonly flags: number
  readonly program: Program
}

export interface RegisteredLibrary {
  readonly functions: readonly RegisteredFunction[]
  /** Memory retained by its compiled code and values. */
  readonly keptBytes: number
}

export type Collection = 'none' | 'minor' | 'major'

/** A string result is an error reply. */
export interface ScriptEngine {
  compileScript(sha: string, body: string): Program | string
  loadLibrary(body: string, host: LibraryHost): RegisteredLibrary | string
  /** Runs the given garbage collection and returns this thread's heap usage. */
  heapBytes(collection: Collection): number
  /** The state of `math.random` when the last run began. */
  randomStateOfLastRun(): number
  setRandomState(state: number): void
  /** Drops the reference to the last run's host, which would keep a closed node in memory. Call only between runs. */
  releaseHost(): void
}
