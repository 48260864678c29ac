/**
 * Parser for JSONPath (`$.a[?(@.b > 1)]`) and legacy RedisJSON paths (`.a[0]`, `a.b`), which omit the `$`. Existing
 * JSONPath libraries are unsuitable: they operate on parsed objects rather than stored text, and do not bound their
 * work.
 */
import { compact } from '../../store/json/json-text.ts'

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
  | { readonly literal: Buffer }
  | { readonly isFromRoot: boolean; readonly steps: readonly Step[] }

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
    if (this.#at < this.#text.length) this.#refuse('. or [')
    return steps
  }

  #steps(): Step[] {
    const steps: Step[] = []
    for (let dots = this.#take(/\.\.?|(?=\[)/y); dots !== undefined; dots = this.#take(/\.\.?|(?=\[)/y))
      steps.push({
        isDeep: dots === '..',
        selectors: this.#take(/\[/y) ? this.#brackets() : [this.#shorthand()],
      })
    return steps
  }

  #shorthand(): Selector {
    if (this.#take(/\*/y)) return { kind: 'all' }
    return { kind: 'name', name: this.#json(`"${this.#take(NAME) ?? this.#refuse('a name')}"`) }
  }

  #brackets(): Selector[] {
    const selectors: Selector[] = []
    do selectors.push(this.#selector())
    while (this.#take(/,/y))
    return this.#take(/]/y) ? selectors : this.#refuse(']')
  }

  #selector(): Selector {
    if (this.#take(/\*/y)) return { kind: 'all' }
    if (this.#take(/\?/y)) return { kind: 'filter', test: this.#joined('or') }
    const name = this.#quoted()
    if (name !== undefined) return { kind: 'name', name }
    const slice = this.#take(SLICE)
      ?.split(':')
      .map((part) => (part.trim() === '' ? undefined : Number(part)))
    if (slice === undefined)
      return {
        kind: 'index',
        index: Number(this.#take(/-?\d+/y) ?? this.#refuse('a name in quotes, an index or a filter')),
      }
    const [from = 0, to = Number.POSITIVE_INFINITY, step = 1] = slice
    return step === 0 ? this.#refuse('a step above 0') : { kind: 'slice', from, to, step }
  }

  #joined(kind: 'and' | 'or'): Test {
    const tests: Test[] = []
    do tests.push(kind === 'or' ? this.#joined('and') : this.#nested())
    while (this.#take(kind === 'or' ? /\|\|/y : /&&/y))
    return tests.length === 1 ? tests[0]! : { kind, tests }
  }

  #nested(): Test {
    if (++this.#nesting > NESTING_MAX) this.#refuse(`at most ${NESTING_MAX} levels of filters`)
    const test = this.#test()
    this.#nesting--
    return test
  }

  #test(): Test {
    if (this.#take(/!/y)) return { kind: 'not', tests: [this.#nested()] }
    if (this.#take(/\(/y)) {
      const test = this.#joined('or')
      return this.#take(/\)/y) ? test : this.#refuse(') or one of == != < <= > >= && ||')
    }
    const left = this.#operand()
    const operator = this.#take(/[=!<>]=|[<>]/y)
    return operator === undefined
      ? { kind: 'exists', operand: left }
      : { kind: 'compare', operator, left, right: this.#operand() }
  }

  #operand(): Operand {
    const origin = this.#take(/[@$]/y)
    if (origin !== undefined) return { isFromRoot: origin === '$', steps: this.#steps() }
    return { literal: this.#quoted() ?? this.#json(this.#take(LITERAL) ?? this.#refuse('@, $ or a value')) }
  }

  #quoted(): Buffer | undefined {
    const inner = this.#take(QUOTED)?.slice(1, -1)
    if (inner === undefined) return undefined
    return this.#json(
      `"${inner.replace(/\\.|"/g, (found) => (found === "\\'" ? "'" : found === '"' ? '\\"' : found))}"`,
    )
  }

  #json(text: string): Buffer {
    const json = compact(Buffer.from(text, 'latin1'))
    return typeof json === 'string' ? this.#refuse('a valid name or value') : json.bytes
  }

  /** Skips leading spaces, then consumes and returns a match of `pattern`. */
  #take(pattern: RegExp): string | undefined {
    while (this.#text[this.#at] === ' ') this.#at++
    pattern.lastIndex = this.#at
    const found = pattern.exec(this.#text)?.[0]
    this.#at += found?.length ?? 0
    return found
  }

  #refuse(expected: string): never {
    throw new JsonError(
      `ERR the JSON path is not valid: expected ${expected} before '${this.#text.slice(this.#at, this.#at + 20)}'`,
    )
  }
}
