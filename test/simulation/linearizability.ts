/*
 * Linearizability checker: searches for a sequential order of the operations that is consistent with their timestamps
 * and replies.
 *
 * This is the Wing and Gong algorithm with Lowe's memoization. Pick an operation that may come next (no remaining
 * operation returned before it was invoked), apply it to the model, and continue. Skip any state already reached with
 * the same set of operations. An operation with an unknown outcome may be placed anywhere after its invocation, or
 * omitted. If it is fenced (history.ts), it may not follow an acknowledged write that began after the fence. Among
 * identical operations with unknown outcomes, the one fenced earliest is placed first, which excludes no solution.
 */
import type { Operation } from './history.ts'

export interface Model {
  readonly initial: string
  /**
   * Returns the next state, or undefined if the reply is impossible in `state`. An operation with an unknown outcome
   * has no reply to check.
   */
  step(state: string, operation: Operation): string | undefined
  /** Whether an operation with an unknown outcome can be omitted, because its effect would be invisible. */
  isIdle?(operation: Operation, all: readonly Operation[]): boolean
}

export type Result = 'linearizable' | 'impossible' | 'undecided'

export interface Judgement {
  readonly result: Result
  readonly steps: number
  /** The operation that could not be placed: the earliest to return among those missing from the longest order found. */
  readonly stuckAt: Operation | undefined
}

const STEPS_MAX = 400_000
/** Writes whose reply does not show whether the value changed. A resent one may be a no-op now but have an effect later. */
const BLIND_WRITES: ReadonlySet<string> = new Set(['SET', 'MSET', 'HSET', 'ZADD'])

interface Frame {
  readonly choices: readonly number[]
  readonly state: string
  next: number
  /** The operation that led here, -1 at the start. */
  readonly taken: number
}

export function judge(model: Model, operations: readonly Operation[], stepsMax = STEPS_MAX): Judgement {
  return new Search(model, operations).run(stepsMax)
}

class Search {
  readonly #model: Model
  readonly #all: readonly Operation[]
  readonly #isDone: Uint8Array
  readonly #kinds: readonly string[]
  readonly #tried = new Set<string>()
  #closedLeft: number
  #fewestLeft: number
  #stuckAt: Operation | undefined

  constructor(model: Model, operations: readonly Operation[]) {
    this.#model = model
    const relevant = operations.filter(({ outcome }) => outcome !== 'failed')
    const isKept = (one: Operation): boolean => one.outcome === 'done' || (one.isWrite && !isIdle(one))
    const isIdle = (one: Operation): boolean => model.isIdle?.(one, relevant) ?? false
    this.#all = relevant.filter(isKept).sort((a, b) => a.invokedMs - b.invokedMs)
    this.#isDone = new Uint8Array(this.#all.length)
    this.#kinds = this.#all.map(({ outcome, words }) => (outcome === 'open' ? words.join(' ') : ''))
    this.#closedLeft = this.#all.filter(({ outcome }) => outcome === 'done').length
    this.#fewestLeft = this.#closedLeft + 1
  }

  run(stepsMax: number): Judgement {
    let steps = 0
    const stack: Frame[] = [this.#frame(this.#model.initial, -1)]
    while (stack.length > 0) {
      const top = stack.at(-1)!
      if (this.#closedLeft === 0) return { result: 'linearizable', steps, stuckAt: undefined }
      if (steps++ > stepsMax) return { result: 'undecided', steps, stuckAt: this.#stuckAt }
      if (top.next === top.choices.length) {
        stack.pop()
        if (top.taken >= 0) this.#undo(top.taken)
        continue
      }
      const choice = top.choices[top.next++]!
      const state = this.#model.step(top.state, this.#all[choice]!)
      if (state === undefined) continue
      this.#do(choice)
      if (this.#isNew(state)) stack.push(this.#frame(state, choice))
      else this.#undo(choice)
    }
    return { result: 'impossible', steps, stuckAt: this.#stuckAt }
  }

  #do(at: number): void {
    this.#isDone[at] = 1
    if (this.#all[at]!.outcome === 'done') this.#closedLeft--
  }

  #undo(at: number): void {
    this.#isDone[at] = 0
    if (this.#all[at]!.outcome === 'done') this.#closedLeft++
  }

  #isNew(state: string): boolean {
    const name = `${Buffer.from(this.#isDone).toString('latin1')}${state}`
    if (this.#tried.has(name)) return false
    this.#tried.add(name)
    return true
  }

  /** Collects the candidates for the next operation: completed ones by return time, then those with unknown outcomes. */
  #frame(state: string, taken: number): Frame {
    let firstEndMs = Number.POSITIVE_INFINITY
    let first: Operation | undefined
    for (const [at, { returnedMs }] of this.#all.entries()) {
      if (this.#isDone[at] === 1 || returnedMs >= firstEndMs) continue
      firstEndMs = returnedMs
      first = this.#all[at]
    }
    if (this.#closedLeft < this.#fewestLeft) {
      this.#fewestLeft = this.#closedLeft
      this.#stuckAt = first
    }
    const lastWriteMs = this.#lastWriteMs()
    const closed: number[] = []
    const open = new Map<string, number>()
    let firstFenceMs = Number.POSITIVE_INFINITY
    for (const [at, { invokedMs, outcome }] of this.#all.entries()) {
      if (invokedMs > firstEndMs) break
      if (this.#isDone[at] === 1) continue
      if (outcome === 'done') closed.push(at)
      else if (this.#fencedMs(at) >= lastWriteMs) {
        const equal = open.get(this.#kinds[at]!)
        if (equal === undefined || this.#fencedMs(at) < this.#fencedMs(equal)) open.set(this.#kinds[at]!, at)
        firstFenceMs = Math.min(firstFenceMs, this.#fencedMs(at))
      }
    }
    closed.sort((a, b) => this.#all[a]!.returnedMs - this.#all[b]!.returnedMs)
    // An operation that is valid now and changes nothing can be placed without branching, because any valid order that
    // has it later stays valid. The exceptions are blind writes and writes that would exclude a fenced operation.
    const idle = closed.find((at) => {
      const operation = this.#all[at]!
      if (BLIND_WRITES.has(operation.words[0]!)) return false
      const excludesAnother = operation.isWrite && operation.invokedMs > firstFenceMs
      return !excludesAnother && this.#model.step(state, operation) === state
    })
    const choices = idle === undefined ? [...closed, ...open.values()] : [idle]
    return { choices, state, next: 0, taken }
  }

  #fencedMs(at: number): number {
    return this.#all[at]!.fencedMs ?? Number.POSITIVE_INFINITY
  }

  /** Invocation time of the latest acknowledged write placed so far. */
  #lastWriteMs(): number {
    const isPlacedWrite = ({ isWrite, outcome }: Operation, at: number): boolean =>
      isWrite && outcome === 'done' && this.#isDone[at] === 1
    return this.#all.findLast(isPlacedWrite)?.invokedMs ?? Number.NEGATIVE_INFINITY
  }
}
