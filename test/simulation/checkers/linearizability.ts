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
  isUnobservable?(operation: Operation, all: readonly Operation[]): boolean
}

export type Result = 'linearizable' | 'impossible' | 'undecided'

export interface SearchResult {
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

export function checkLinearizability(
  model: Model,
  operations: readonly Operation[],
  stepsMax = STEPS_MAX,
): SearchResult {
  return new Search(model, operations).run(stepsMax)
}

class Search {
  readonly #model: Model
  readonly #all: readonly Operation[]
  readonly #isPlaced: Uint8Array
  readonly #kinds: readonly string[]
  readonly #visited = new Set<string>()
  #completedLeft: number
  #fewestLeft: number
  #stuckAt: Operation | undefined

  constructor(model: Model, operations: readonly Operation[]) {
    this.#model = model
    const relevant = operations.filter(({ outcome }) => outcome !== 'failed')
    const isKept = (operation: Operation): boolean =>
      operation.outcome === 'done' || (operation.isWrite && !isUnobservable(operation))
    const isUnobservable = (operation: Operation): boolean =>
      model.isUnobservable?.(operation, relevant) ?? false
    this.#all = relevant.filter(isKept).sort((a, b) => a.invokedMs - b.invokedMs)
    this.#isPlaced = new Uint8Array(this.#all.length)
    this.#kinds = this.#all.map(({ outcome, args }) => (outcome === 'open' ? args.join(' ') : ''))
    this.#completedLeft = this.#all.filter(({ outcome }) => outcome === 'done').length
    this.#fewestLeft = this.#completedLeft + 1
  }

  run(stepsMax: number): SearchResult {
    let steps = 0
    const stack: Frame[] = [this.#frame(this.#model.initial, -1)]
    while (stack.length > 0) {
      const top = stack.at(-1)!
      if (this.#completedLeft === 0) return { result: 'linearizable', steps, stuckAt: undefined }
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
    this.#isPlaced[at] = 1
    if (this.#all[at]!.outcome === 'done') this.#completedLeft--
  }

  #undo(at: number): void {
    this.#isPlaced[at] = 0
    if (this.#all[at]!.outcome === 'done') this.#completedLeft++
  }

  #isNew(state: string): boolean {
    const name = `${Buffer.from(this.#isPlaced).toString('latin1')}${state}`
    if (this.#visited.has(name)) return false
    this.#visited.add(name)
    return true
  }

  /** Collects the candidates for the next operation: completed ones by return time, then those with unknown outcomes. */
  #frame(state: string, taken: number): Frame {
    let firstEndMs = Number.POSITIVE_INFINITY
    let first: Operation | undefined
    for (const [at, { returnedMs }] of this.#all.entries()) {
      if (this.#isPlaced[at] === 1 || returnedMs >= firstEndMs) continue
      firstEndMs = returnedMs
      first = this.#all[at]
    }
    if (this.#completedLeft < this.#fewestLeft) {
      this.#fewestLeft = this.#completedLeft
      this.#stuckAt = first
    }
    const lastWriteMs = this.#lastWriteMs()
    const completed: number[] = []
    const indeterminate = new Map<string, number>()
    let firstFenceMs = Number.POSITIVE_INFINITY
    for (const [at, { invokedMs, outcome }] of this.#all.entries()) {
      if (invokedMs > firstEndMs) break
      if (this.#isPlaced[at] === 1) continue
      if (outcome === 'done') completed.push(at)
      else if (this.#fencedMs(at) >= lastWriteMs) {
        const equal = indeterminate.get(this.#kinds[at]!)
        if (equal === undefined || this.#fencedMs(at) < this.#fencedMs(equal))
          indeterminate.set(this.#kinds[at]!, at)
        firstFenceMs = Math.min(firstFenceMs, this.#fencedMs(at))
      }
    }
    completed.sort((a, b) => this.#all[a]!.returnedMs - this.#all[b]!.returnedMs)
    // An operation that is valid now and changes nothing can be placed without branching, because any valid order that
    // has it later stays valid. The exceptions are blind writes and writes that would exclude a fenced operation.
    const noOp = completed.find((at) => {
      const operation = this.#all[at]!
      if (BLIND_WRITES.has(operation.args[0]!)) return false
      const excludesAnother = operation.isWrite && operation.invokedMs > firstFenceMs
      return !excludesAnother && this.#model.step(state, operation) === state
    })
    const choices = noOp === undefined ? [...completed, ...indeterminate.values()] : [noOp]
    return { choices, state, next: 0, taken }
  }

  #fencedMs(at: number): number {
    return this.#all[at]!.fencedMs ?? Number.POSITIVE_INFINITY
  }

  /** Invocation time of the latest acknowledged write placed so far. */
  #lastWriteMs(): number {
    const isPlacedWrite = ({ isWrite, outcome }: Operation, at: number): boolean =>
      isWrite && outcome === 'done' && this.#isPlaced[at] === 1
    return this.#all.findLast(isPlacedWrite)?.invokedMs ?? Number.NEGATIVE_INFINITY
  }
}
