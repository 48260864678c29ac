/**
 * The Lua engine: compiles scripts and function libraries and runs them for a host (redis/host.ts). Loaded lazily on a
 * node's first script. See docs/internals/lua.md.
 *
 * `meter` counts a run's steps (units of work) and memory, and checks the limits periodically, at each tick.
 * `connection.fingerprint` is a hash of the Redis calls that the run has made so far.
 */
import type { Args, ReplyWriter } from '../../../resp/index.ts'
import { compile } from './compiler/compile.ts'
import { baseLibrary, describe } from './library/base.ts'
import { bitLibrary } from './library/bit.ts'
import { cjsonLibrary } from './library/cjson.ts'
import { cmsgpackLibrary } from './library/cmsgpack.ts'
import { coroutineLibrary } from './library/coroutine.ts'
import { mathLibrary, random } from './library/math.ts'
import { stringLibrary } from './library/string.ts'
import { structLibrary } from './library/struct.ts'
import { tableLibrary } from './library/table.ts'
import {
  ABANDONED,
  type Collection,
  type LibraryHost,
  type Program,
  type RegisteredFunction,
  type RegisteredLibrary,
  type ScriptEngine,
  type ScriptHost,
} from './redis/host.ts'
import { errorLine, writeLuaValue } from './redis/lua-to-reply.ts'
import {
  connection,
  functionMembers,
  loadingMembers,
  osMembers,
  raiseError,
  scriptMembers,
} from './redis/redis-library.ts'
import { readRegistration } from './redis/register-function.ts'
import { INVALID_NAME, isValidName } from './redis/script-flags.ts'
import { libraryOf, type Members } from './runtime/arguments.ts'
import { forgetTailCall } from './runtime/calls.ts'
import { Abort, failureOf, type LuaError, NO_MEMORY } from './runtime/errors.ts'
import { globals, strictTable } from './runtime/globals.ts'
import { beginRun, charge, checkMemory, meter, STEPS_PER_TICK } from './runtime/limits.ts'
import { numberText } from './runtime/numbers.ts'
import { textOfBytes, truncateAtNul } from './runtime/strings.ts'
import { collectGarbage, readHeap } from './runtime/v8.ts'
import { first, isTrue, type LuaFunction, NONE, Table, type Value } from './runtime/values.ts'

const FIRST_KEY_AT = 3
const ARGUMENT_BYTES = 48
const FUNCTIONS_PER_LIBRARY_MAX = 10_000
/**
 * Measuring a library's retained memory takes two garbage collections, so it is only estimated for short libraries that
 * load quickly.
 */
const ESTIMATED_LENGTH_MAX = 2 ** 14
const BYTES_PER_CHARACTER = 16
const BYTES_PER_STEP = 64

/** Valkey calls the library `server`, and accepts both names. */
function withBothNames(library: Table): Members {
  return { redis: library, server: library }
}

function globalsWith(redis: Members): Table {
  const table = strictTable({
    ...baseLibrary,
    coroutine: coroutineLibrary,
    math: mathLibrary,
    os: libraryOf(osMembers),
    string: stringLibrary,
    table: tableLibrary,
    bit: bitLibrary,
    cjson: cjsonLibrary,
    cmsgpack: cmsgpackLibrary,
    struct: structLibrary,
    ...withBothNames(libraryOf(redis)),
  })
  table.set('_G', table)
  return table
}

const scriptGlobals = globalsWith(scriptMembers)
const functionGlobals = globalsWith(functionMembers)
const lastRun = { randomState: random.state }

function begin(host: ScriptHost, table: Table): void {
  beginRun(host)
  if (connection.host !== host) connection.host = host
  if (globals.table !== table) globals.table = table
  connection.protocol = 'resp2'
  connection.fingerprint = 0
  lastRun.randomState = random.state
}

class LuaProgram implements Program {
  readonly #name: string
  readonly #main: LuaFunction
  readonly #globals: Table

  constructor(name: string, main: LuaFunction, table: Table) {
    this.#name = name
    this.#main = main
    this.#globals = table
  }

  run(host: ScriptHost, args: Args, keyCount: number, reply: ReplyWriter): boolean {
    begin(host, this.#globals)
    // Not known until the script has finished, because it may publish a message to its own client.
    let replyStart = -1
    try {
      const result = this.#call(args, FIRST_KEY_AT + keyCount)
      const { memoryBytesMax, replyBytesMax } = host.limits
      replyStart = reply.length
      writeLuaValue(result, reply, connection.protocol === 'resp3', Math.min(memoryBytesMax, replyBytesMax))
      return isCountedError(result)
    } catch (thrown) {
      if (replyStart !== -1) reply.truncate(replyStart)
      return this.#report(failureOf(thrown), reply)
    }
  }

  #call(args: Args, firstArgumentAt: number): Value {
    const keys = tableOf(args, FIRST_KEY_AT, firstArgumentAt)
    const argv = tableOf(args, firstArgumentAt, args.count)
    const main = this.#main
    if (this.#globals === functionGlobals) return first(main(keys, argv))
    globals.KEYS = keys
    globals.ARGV = argv
    try {
      return first(main())
    } finally {
      globals.KEYS = globals.ARGV = undefined
    }
  }

  #report(failure: LuaError | Abort, reply: ReplyWriter): boolean {
    const message = messageOf(failure)
    forgetTailCall()
    if (failure instanceof Abort && message === ABANDONED) return false
    // Collect the script's garbage now, so that it does not inflate the next script's heap baseline.
    if (failure instanceof Abort && message === NO_MEMORY && meter.baseBytes !== Infinity) collectGarbage()
    const { position } = failure
    const suffix =
      position === undefined ? '' : ` script: ${this.#name}, on ${position.source}:${position.line}.`
    reply.error(errorLine(message + suffix))
    return !(failure instanceof Abort) && isCountedError(failure.value as Value)
  }
}

function tableOf({ bytes, ends, starts }: Args, from: number, to: number): Table {
  if (from === to) return new Table([])
  const start = starts[from]!
  // Decode all arguments as one string, since slices are cheaper than separate strings.
  const text = textOfBytes(bytes, start, ends[to - 1]!)
  if (to - from === 1) return new Table([text])
  const values: Value[] = []
  charge(ARGUMENT_BYTES * (to - from))
  for (let i = from; i < to; i++) values.push(text.slice(starts[i]! - start, ends[i]! - start))
  return new Table(values)
}

function isCountedError(value: Value): boolean {
  return (
    value instanceof Table &&
    typeof value.get('err') === 'string' &&
    isTrue(value.get('ignore_error_stats_update'))
  )
}

function messageOf(failure: LuaError | Abort): string {
  if (failure instanceof Abort) return failure.message
  const value = failure.value as Value
  const shown = value instanceof Table ? (value.get('err') ?? 'ERR unknown error') : value
  // The run is over, so nothing here may count steps.
  const text = truncateAtNul(typeof shown === 'number' ? numberText(shown) : describe(shown))
  return value instanceof Table ? text : `ERR ${text}`
}

function heapBytes(collection: Collection): number {
  if (collection === 'major') collectGarbage()
  else if (collection === 'minor') collectGarbage({ type: 'minor' })
  return readHeap().usedBytes
}

function loadLibrary(body: string, host: LibraryHost): RegisteredLibrary | string {
  const estimatedBytes = (): number =>
    BYTES_PER_CHARACTER * body.length + BYTES_PER_STEP * (STEPS_PER_TICK - meter.steps)
  let baseBytes = host.isMeasured && body.length > ESTIMATED_LENGTH_MAX ? heapBytes('major') : undefined
  // The first tick comes before the first large allocation.
  const interruption = (): string | undefined => {
    if (host.isMeasured) baseBytes ??= heapBytes('major') - estimatedBytes()
    return host.interruption()
  }
  const functions = registerFunctions(body, { ...host, interruption })
  if (typeof functions === 'string') return functions
  const keptBytes = baseBytes === undefined ? estimatedBytes() : Math.max(0, heapBytes('major') - baseBytes)
  return { functions, keptBytes }
}

function registerFunctions(body: string, host: LibraryHost): RegisteredFunction[] | string {
  const main = compile(body, '@user_function')
  if (typeof main === 'string') return `ERR Error compiling function: ${main}`
  const functions = new Map<string, RegisteredFunction>()
  const register: LuaFunction = (...args) => {
    if (globals.table !== table)
      raiseError('redis.register_function can only be called on FUNCTION LOAD command')
    const { callback, description, flags, name } = readRegistration(args)
    if (!isValidName(name)) raiseError(INVALID_NAME)
    if (functions.has(name)) raiseError('Function already exists in the library')
    if (functions.size >= FUNCTIONS_PER_LIBRARY_MAX)
      raiseError(`A library can have at most ${FUNCTIONS_PER_LIBRARY_MAX} functions`)
    functions.set(name, {
      name,
      description,
      flags,
      program: new LuaProgram(name, callback, functionGlobals),
    })
    return NONE
  }
  const table = strictTable(withBothNames(strictTable({ ...loadingMembers, register_function: register })))
  const bytes = Buffer.from('+OK\r\n')
  const call: ScriptHost['call'] = (_kind, args) => {
    host.log(args)
    return 0
  }
  begin({ ...host, call, replies: { bytes, length: bytes.length } }, table)
  try {
    main()
    checkMemory(0)
    return [...functions.values()]
  } catch (thrown) {
    return `ERR Error registering functions: ${messageOf(failureOf(thrown))}`
  } finally {
    // The table and the host reference the functions. Release them, so that a discarded library does not inflate the
    // next heap baseline.
    globals.table = functionGlobals
    releaseHost()
  }
}

function releaseHost(): void {
  connection.host = undefined
  Object.assign(meter, { supervisor: undefined })
}

export const scriptEngine: ScriptEngine = {
  compileScript(sha, body) {
    const main = compile(body, '@user_script', scriptGlobals)
    return typeof main === 'string'
      ? `ERR Error compiling script (new function): ${main}`
      : new LuaProgram(sha, main, scriptGlobals)
  },
  loadLibrary,
  heapBytes,
  randomStateOfLastRun: () => lastRun.randomState,
  setRandomState(state) {
    random.state = state
  },
  releaseHost,
}
