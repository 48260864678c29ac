/**
 * Registry of handlers for verbs (peer message types), shared by all links of a node. Each verb has at most one
 * handler; link-level verbs have none.
 */
import type { FrameOf, IncomingFrame, PeerChannel } from './link-ports.ts'
import { linkVerbNumberMax, type VerbName, type VerbSpec, verbNumberMax, verbs } from './verbs.ts'

/**
 * `frame` is valid only during the call. A handler that replies later must save the `correlation` and copy any bytes it
 * needs.
 */
export type VerbHandler = (from: PeerChannel, frame: IncomingFrame) => void

export class Verbs {
  readonly #specs: (VerbSpec | undefined)[]
  readonly #handlers: (VerbHandler | undefined)[]
  readonly #byName: Map<string, VerbSpec>

  constructor(specs: readonly VerbSpec[] = Object.values(verbs)) {
    this.#specs = new Array<VerbSpec | undefined>(verbNumberMax + 1).fill(undefined)
    this.#handlers = new Array<VerbHandler | undefined>(verbNumberMax + 1).fill(undefined)
    this.#byName = new Map()
    for (const spec of specs) {
      const { number, name } = spec
      if (!Number.isInteger(number) || number < 1 || number > verbNumberMax)
        throw new Error(`verb ${name} has the invalid number ${number}`)
      if (this.#specs[number] !== undefined || this.#byName.has(name))
        throw new Error(`verb ${name} (${number}) is declared twice`)
      this.#specs[number] = spec
      this.#byName.set(name, spec)
    }
  }

  bind<Name extends VerbName>(name: Name, handler: (from: PeerChannel, frame: FrameOf<Name>) => void): void {
    const spec = this.#byName.get(name)
    if (spec === undefined || spec.number <= linkVerbNumberMax)
      throw new Error(`verb ${name} cannot be bound`)
    if (this.#handlers[spec.number] !== undefined) throw new Error(`verb ${name} is bound twice`)
    // frame-dispatch.ts validates each frame against `spec` before it calls the handler.
    this.#handlers[spec.number] = handler as VerbHandler
  }

  specOf(number: number): VerbSpec | undefined {
    return number <= verbNumberMax ? this.#specs[number] : undefined
  }

  handlerOf(number: number): VerbHandler | undefined {
    return number <= verbNumberMax ? this.#handlers[number] : undefined
  }
}
