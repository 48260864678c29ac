/**
 * The `coroutine` library, built on JavaScript generators. Only chunks that mention `coroutine` are compiled to
 * generators.
 */
import { failArgument, libraryOf } from '../runtime/arguments.ts'
import { caught, native, resumableCall, resumeFrames, yielding } from '../runtime/calls.ts'
import { fail, raise } from '../runtime/errors.ts'
import { charge, meter } from '../runtime/limits.ts'
import { toText } from '../runtime/strings.ts'
import { all, Coroutine, type LuaFunction, type Value } from '../runtime/values.ts'

const COROUTINE_BYTES = 1024

let running: Coroutine | undefined

function create(body: Value): Coroutine {
  if (typeof body !== 'function' || body.isNative) failArgument(0, 'Lua function expected')
  charge(COROUTINE_BYTES)
  return new Coroutine(body)
}

function coroutineOf(value: Value): Coroutine {
  return value instanceof Coroutine ? value : failArgument(0, 'coroutine expected')
}

function resume(coroutine: Coroutine, args: Value[]): Value[] {
  if (coroutine.status !== 'suspended') return [false, `cannot resume ${coroutine.status} coroutine`]
  const [caller, wasAllowed] = [running, yielding.isAllowed]
  let isDone = true
  try {
    if (caller !== undefined) caller.status = 'normal'
    running = coroutine
    coroutine.status = 'running'
    yielding.isAllowed = true
    // Resuming pushes all of the coroutine's frames back onto the stack, which the stack usage estimate does not count.
    meter.isStackUnknown = true
    coroutine.frames ??= resumableCall(coroutine.body, args)
    const { done, value } = resumeFrames(coroutine.frames, args)
    isDone = done === true
    return [true, ...all(value)]
  } catch (thrown) {
    return [false, caught(thrown)]
  } finally {
    coroutine.status = isDone ? 'dead' : 'suspended'
    if (caller !== undefined) caller.status = 'running'
    running = caller
    yielding.isAllowed = wasAllowed
  }
}

function wrap(body: Value): LuaFunction {
  const coroutine = create(body)
  return native((...args) => {
    const [isOk, ...results] = resume(coroutine, args)
    if (isOk) return results
    const text = toText(results[0])
    return text === undefined ? raise(results[0]) : fail(text)
  })
}

const yieldValues: LuaFunction = () => raise('attempt to yield across metamethod/C-call boundary')
yieldValues.resumable = function* (...args) {
  return yielding.isAllowed ? yield args : yieldValues()
}

export const coroutineLibrary = libraryOf({
  create,
  resume: (value, ...args) => resume(coroutineOf(value), args),
  running: () => running,
  status: (value) => coroutineOf(value).status,
  wrap,
  yield: yieldValues,
})
