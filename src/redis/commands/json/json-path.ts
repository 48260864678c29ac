/**
 * Parser for JSONPath (`$.a[?(@.b > 1)]`) and legacy RedisJSON paths (`.a[0]`, `a.b`), which omit the `$`. Existing
 * JSONPath libraries are unsuitable: they operate on parsed objects rather than stored text, and do not bound their
 * work.
 */
import { compact } from '../../../store/json/json-text.ts'

/** Aborts a JSON command before it has changed anything. The message becomes the error reply. */
export class JsonError extends Error {}

export type Selector =
  /** `name` is in stored form, including the quotes. */
  | { readonly kind: 'name'; readonly name: Buffer }
  | { readonly kind: 'index'; readonly index: number }
  | { readonly kind: 'slice'; readonly from: number; readonly to: number; readonly step: number }
  | { readonly kind: 'all' }
  | { readonly kind: 'filter'; readonly test: Test }

export interface Step {
  /** `..`: the selectors apply at every depth. */
  readonly isDeep: boolean
  readonly selectors: readonly Selector[]
}

export type Operand =
  { readonly literal: Buffer } | { readonly isFromRoot: boolean; readonly steps: readonly Step[] }

export type Test =
  | { readonly kind: 'and' | 'or' | 'not'; readonly tests: readonly Test[] }
  | { readonly kind: 'exists'; readonly operand: Operand }
  | { readonly kind: 'compare'; readonly operator: string; readonly left: Operand; readonly right: Operand }

export interface JsonPath {
  readonly text: string
  /** A legacy path yields a single value and fails if nothing matches. JSONPath yields a list. */
  readonly isLegacy: boolean
  readonly steps: readonly Step[]
}

export const PATH_BYTES_MAX = 65_536
const NESTING_MAX = 32
/** Avoids `\s`, which also matches 0xa0, a common UTF-8 continuation byte. */
const NAME = /[^ \t-\r.[\]()<>=!&|,'"*?]+/y
const QUOTED = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/y
const SLICE = /(-?\d+)?\s*:\s*(-?\d+)?(?:\s*:\s*(\d+)?)?/y
const LITERAL = /true|false|null|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/y

/** `text` is latin1-decoded: one character per byte. */
export function parsePath(text: string): JsonPath {
  const isLegacy = !/^\$(?:$|[.[])/.test(text)
  const rest = !isLegacy ? text.slice(1) : text === '.' ? '' : /^[.[]/.test(text) ? text : `.${text}`
  return { text, isLegacy, steps: new PathParser(rest).run() }
}

class PathParser {
  readonly #text: string
  #at = 0
  #nesting = 0

  constructor(text: string) {
    this.#text = text
  }

  run(): Step[] {
    const steps = this.#steps()
    if (this.#at < this.#text.length) this.#fail('. or [')
    return steps
  }

  #steps(): Step[] {
    const steps: Step[] = []
    for (let dots = this.#consume(/\.\.?|(?=\[)/y); dots !== undefined; dots = this.#consume(/\.\.?|(?=\[)/y))
      steps.push({
        isDeep: dots === '..',
        selectors: this.#consume(/\[/y) ? this.#brackets() : [this.#shorthand()],
      })
    return steps
  }

  #shorthand(): Selector {
    if (this.#consume(/\*/y)) return { kind: 'all' }
    return { kind: 'name', name: this.#json(`"${this.#consume(NAME) ?? this.#fail('a name')}"`) }
  }

  #brackets(): Selector[] {
    const selectors: Selector[] = []
    do selectors.push(this.#selector())
    while (this.#consume(/,/y))
    return this.#consume(/]/y) ? selectors : this.#fail(']')
  }

  #selector(): Selector {
    if (this.#consume(/\*/y)) return { kind: 'all' }
    if (this.#consume(/\?/y)) return { kind: 'filter', test: this.#logical('or') }
    const name = this.#quoted()
    if (name !== undefined) return { kind: 'name', name }
    const slice = this.#consume(SLICE)
      ?.split(':')
      .map((part) => (part.trim() === '' ? undefined : Number(part)))
    if (slice === undefined)
      return {
        kind: 'index',
        index: Number(this.#consume(/-?\d+/y) ?? this.#fail('a name in quotes, an index or a filter')),
      }
    const [from = 0, to = Number.POSITIVE_INFINITY, step = 1] = slice
    return step === 0 ? this.#fail('a step above 0') : { kind: 'slice', from, to, step }
  }

  #logical(kind: 'and' | 'or'): Test {
    const tests: Test[] = []
    do tests.push(kind === 'or' ? this.#logical('and') : this.#nested())
    while (this.#consume(kind === 'or' ? /\|\|/y : /&&/y))
    return tests.length === 1 ? tests[0]! : { kind, tests }
  }

  #nested(): Test {
    if (++this.#nesting > NESTING_MAX) this.#fail(`at most ${NESTING_MAX} levels of filters`)
    const test = this.#test()
    this.#nesting--
    return test
  }

  #test(): Test {
    if (this.#consume(/!/y)) return { kind: 'not', tests: [this.#nested()] }
    if (this.#consume(/\(/y)) {
      const test = this.#logical('or')
      return this.#consume(/\)/y) ? test : this.#fail(') or one of == != < <= > >= && ||')
    }
    const left = this.#operand()
    const operator = this.#consume(/[=!<>]=|[<>]/y)
    return operator === undefined
      ? { kind: 'exists', operand: left }
      : { kind: 'compare', operator, left, right: this.#operand() }
  }

  #operand(): Operand {
    const origin = this.#consume(/[@$]/y)
    if (origin !== undefined) return { isFromRoot: origin === '$', steps: this.#steps() }
    return { literal: this.#quoted() ?? this.#json(this.#consume(LITERAL) ?? this.#fail('@, $ or a value')) }
  }

  #quoted(): Buffer | undefined {
    const inner = this.#consume(QUOTED)?.slice(1, -1)
    if (inner === undefined) return undefined
    return this.#json(
      `"${inner.replace(/\\.|"/g, (found) => (found === "\\'" ? "'" : found === '"' ? '\\"' : found))}"`,
    )
  }

  #json(text: string): Buffer {
    const json = compact(Buffer.from(text, 'latin1'))
    return typeof json === 'string' ? this.#fail('a valid name or value') : json.bytes
  }

  /** Skips leading spaces, then consumes and returns a match of `pattern`. */
  #consume(pattern: RegExp): string | undefined {
    while (this.#text[this.#at] === ' ') this.#at++
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0]
    this.#at += found?.length ?? 0
    return found
  }

  #fail(expected: string): never {
    throw new JsonError(
      `ERR the JSON path is not valid: expected ${expected} before '${this.#text.slice(this.#at, this.#at + 20)}'`,
    )
  }
}
