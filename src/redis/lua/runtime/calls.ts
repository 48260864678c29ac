/**
 * Calls that need more than a plain JavaScript call: `__call`, tail calls, calls from library functions, and calls that
 * can yield. positions.ts identifies four of these functions by name, so keep the two files in sync.
 */
import { Abort, fail, failureOf } from './errors.ts'
import { meter, step, useStack } from './limits.ts'
import { allocated } from './strings.ts'
import { type LuaFunction, metamethod, type Results, type Resumable, typeOf, type Value } from './values.ts'

const NATIVE_FRAME_BYTES = 1024
/** The cost of finding an error's source position, in execution steps (limits.ts). */
const STEPS_PER_ERROR = 200

/** Moves a call out of tail position, where JavaScriptCore would drop the caller's frame from the stack. */
const keepingFrame = <Result>(result: Result): Result => result

export function native(run: LuaFunction): LuaFunction {
  run.isNative = true
  return run
}

/** `operand` is the value's index among the operands of the failing operation, or -1 if it is not one of them. */
export function failType(action: string, value: Value, operand: number): never {
  const type = `a ${typeOf(value)} value`
  // The hidden variable of a for loop is named only in errors about arguments.
  fail(
    ({ [operand]: name }) =>
      `attempt to ${action} ${name && !name.startsWith("'") ? `${name} (${type})` : type}`,
  )
}

/**
 * Returns the function to run when this value is called. Errors are deferred to the call, so the arguments are
 * evaluated first.
 */
export function callee(value: Value, operand = 0): LuaFunction {
  return typeof value === 'function' ? value : handlerOf(value, operand)
}

function callHandlerOf(value: Value): LuaFunction | undefined {
  const handler = typeof value === 'function' ? undefined : metamethod(value, '__call')
  return typeof handler === 'function' ? handler : undefined
}

function handlerOf(value: Value, operand: number): LuaFunction {
  return native((...args) => {
    const handler = metamethod(value, '__call')
    useStack(NATIVE_FRAME_BYTES + 16 * args.length)
    return typeof handler === 'function' ? handler(value, ...args) : failType('call', value, operand)
  })
}

export function callFromNative(value: Value, ...args: Value[]): Results {
  useStack(NATIVE_FRAME_BYTES + 16 * args.length)
  return keepingFrame(callee(value)(...args))
}

/** Returns the Lua error value for `pcall` and similar functions. Rethrows an Abort. */
export function caught(thrown: unknown): Value {
  const failure = failureOf(thrown)
  if (failure instanceof Abort) throw failure
  step(STEPS_PER_ERROR)
  // Charge the message to the memory limit, because it may quote a long string from the script.
  return typeof failure.value === 'string' ? allocated(failure.value) : (failure.value as Value)
}

/** The result of a function that ends in a tail call, and the `this` of a function whose caller expects that result. */
const TAIL_CALL: Value[] = []
let nextFunction: LuaFunction | undefined
let nextArgs = TAIL_CALL

/**
 * Implements `return f(x)` without growing the stack: the first function in a chain runs a trampoline, and later ones
 * return to it. `receiver` is the calling function's `this`.
 */
export function tailCall(receiver: unknown, value: Value, args: Value[]): Results {
  const handler = callHandlerOf(value)
  if (handler !== undefined) return tailCall(receiver, handler, [value, ...args])
  const target = callee(value)
  if (target.isNative) return target(...args)
  nextFunction = target
  nextArgs = args
  return receiver === TAIL_CALL ? TAIL_CALL : runTailCalls()
}

function runTailCalls(): Results {
  let results: Results = TAIL_CALL
  while (results === TAIL_CALL) results = nextFunction!.apply(TAIL_CALL, nextArgs)
  forgetTailCall()
  return results
}

/** A call in a chunk that uses coroutines. */
export function* resumableCall(value: Value, args: Value[], isTailCall = false): Resumable {
  const handler = callHandlerOf(value)
  if (handler !== undefined) return yield* resumableCall(handler, [value, ...args], isTailCall)
  const target = callee(value)
  useStack(NATIVE_FRAME_BYTES)
  if (target.resumable === undefined) return target(...args)
  if (isTailCall && !target.isNative) {
    nextFunction = target
    nextArgs = args
    return TAIL_CALL
  }
  const results = yield* target.resumable(...args)
  return results === TAIL_CALL ? yield* resumeTailCalls() : results
}

function* resumeTailCalls(): Resumable {
  let results: Results = TAIL_CALL
  while (results === TAIL_CALL) results = yield* nextFunction!.resumable!(...nextArgs)
  forgetTailCall()
  return results
}

export function resumeFrames(frames: Resumable, args: Value[]): IteratorResult<Value[], Results> {
  return keepingFrame(frames.next(args))
}

/** Clears the pending tail call, which would otherwise keep a failed script's values alive. */
export function forgetTailCall(): void {
  nextFunction = undefined
  nextArgs = TAIL_CALL
}

/**
 * Wraps a generator as a Lua function. As in Lua 5.1, it cannot yield when called from a library function or as a
 * metamethod.
 */
export function resumableFunction(generator: (...args: Value[]) => Resumable): LuaFunction {
  const run: LuaFunction = (...args) => {
    const wasAllowed = yielding.isAllowed
    yielding.isAllowed = false
    yielding.lastRun = meter.run
    try {
      return resumableCall(run, args).next().value
    } finally {
      yielding.isAllowed = wasAllowed
    }
  }
  run.resumable = generator
  return run
}

export const yielding = {
  /** True if all frames between the running function and `coroutine.resume` are resumable. */
  isAllowed: false,
  /** The last run that has called a resumable function. Chunks that it loads must be resumable too. */
  lastRun: 0,
}
