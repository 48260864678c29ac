/**
 * Registry of verb handlers, shared by all links of a node. Each verb has at most one handler; link-level verbs have
 * none.
 */
import type { Arrival, Correspondent } from './link-ports.ts'
import { ownNumberMax, type VerbRow, verbNumberMax, verbs } from './verbs.ts'

/**
 * `frame` is valid only during the call. A handler that replies later must save the `correlation` and copy any bytes it
 * needs.
 */
export type VerbHandler = (from: Correspondent, arrival: Arrival) => void

export class Verbs {
  readonly #rows: (VerbRow | undefined)[]
  readonly #handlers: (VerbHandler | undefined)[]
  readonly #byName: Map<string, VerbRow>

  constructor(rows: readonly VerbRow[] = Object.values(verbs)) {
    this.#rows = new Array<VerbRow | undefined>(verbNumberMax + 1).fill(undefined)
    this.#handlers = new Array<VerbHandler | undefined>(verbNumberMax + 1).fill(undefined)
    this.#byName = new Map()
    for (const row of rows) {
      const { number, name } = row
      if (!Number.isInteger(number) || number < 1 || number > verbNumberMax)
        throw new Error(`verb ${name} has the invalid number ${number}`)
      if (this.#rows[number] !== undefined || this.#byName.has(name))
        throw new Error(`verb ${name} (${number}) is declared twice`)
      this.#rows[number] = row
      this.#byName.set(name, row)
    }
  }

  bind(name: string, handler: VerbHandler): void {
    const row = this.#byName.get(name)
    if (row === undefined || row.number <= ownNumberMax) throw new Error(`verb ${name} cannot be bound`)
    if (this.#handlers[row.number] !== undefined) throw new Error(`verb ${name} is bound twice`)
    this.#handlers[row.number] = handler
  }

  rowOf(number: number): VerbRow | undefined {
    return number <= verbNumberMax ? this.#rows[number] : undefined
  }

  handlerOf(number: number): VerbHandler | undefined {
    return number <= verbNumberMax ? this.#handlers[number] : undefined
  }
}
