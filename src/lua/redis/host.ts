/**
 * Script host [Data]: the interface between the Lua engine and the node that runs scripts. Commands and replies cross it as
 * bytes, so the engine knows nothing of the store, and can run in another thread.
 */
import type { Args, ReplyWriter } from '../../../resp/index.ts'

/**
 * What a script asks of its host. `resp2`, `resp3`: run a command and reply in this protocol. `check`: reply 1 if the user may
 * send this request, 0 if not, -1 if there is no such command. `log`: the arguments are a level and a message.
 */
export const HOST_CALLS = ['resp2', 'resp3', 'check', 'log'] as const
export type HostCall = (typeof HOST_CALLS)[number]

/** Result of `ScriptHost.call`: nothing was run, and `interruption` gives the reason. */
export const INTERRUPTED = -1

/** Result of `ScriptHost.interruption`: the run ends without a reply, because the host repeats it elsewhere. */
export const ABANDONED = 'abandoned'

export interface ScriptLimits {
  memoryBytesMax: number
  /** The part of that memory which function libraries keep. */
  keptBytes: number
  replyBytesMax: number
}

export interface ScriptHost {
  readonly limits: ScriptLimits
  /** The last reply ends at `length`. */
  readonly replies: { readonly bytes: Buffer; readonly length: number }
  /** Returns where the reply begins in `replies`, or INTERRUPTED. `fingerprint`: a hash of the calls of this run so far. */
  call(kind: HostCall, args: Args, fingerprint: number): number
  /** Asked every few thousand steps. A text ends the script with this error, and no `pcall` catches it. */
  interruption(): string | undefined
}

/** Code that loads a library can run no commands. */
export interface LibraryHost extends Pick<ScriptHost, 'limits' | 'interruption'> {
  /** False: the host knows already what the library keeps. */
  readonly isMeasured: boolean
  log(args: Args): void
}

/** A compiled script, or one function of a library. */
export interface Program {
  /**
   * Runs a request in the form `command script numkeys key ... arg ...` and writes the reply. True: the reply is the error of an
   * inner command, which the statistics have counted already.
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
  /** The memory of its compiled code and its values. */
  readonly keptBytes: number
}

export type Collection = 'none' | 'minor' | 'major'

/** A string result is an error reply. */
export interface ScriptEngine {
  compileScript(sha: string, body: string): Program | string
  loadLibrary(body: string, host: LibraryHost): RegisteredLibrary | string
  /** The size of the heap of this thread, after this garbage collection. */
  heapBytes(collection: Collection): number
  /** The state of `math.random` when the last run began. */
  randomStateOfLastRun(): number
  setRandomState(state: number): void
  /** Between runs: lets go of the host of the last run, which would keep a closed node in memory. */
  releaseHost(): void
}
