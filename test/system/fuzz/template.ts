/*
 * The template language for the fuzzer's grammar. One template describes any number of commands.
 *
 * Plain tokens are literal; `:name` calls a generator; `[x]` is optional; `(x|y)` picks one alternative; `{x}` repeats
 * one to four times. All of these nest.
 */
import type { Prng } from '../../support/prng.ts'
import type { Argument } from '../../support/reply.ts'

export type Generator = (random: Prng) => readonly Argument[]
type Emitter = (random: Prng, into: Argument[]) => void

export interface Template {
  /** The command name (the first token). */
  readonly name: string
  generate(random: Prng): Argument[]
}

const OPTIONAL_CHANCE = 0.4

export function compile(text: string, generators: Readonly<Record<string, Generator>>): Template {
  const tokens = text.match(/[[\](){}|]|[^\s[\](){}|]+/g) ?? []
  let at = 0

  const sequence = (end: string): Emitter => {
    const choices: Emitter[][] = [[]]
    while (at < tokens.length && tokens[at] !== end) {
      const token = tokens[at++]!
      if (token === '|') choices.push([])
      else choices.at(-1)!.push(parseToken(token))
    }
    if (end !== '' && tokens[at++] !== end) throw new Error(`no ${end} in ${text}`)
    const run = (emitters: readonly Emitter[]): Emitter => {
      return (random, into) => {
        for (const emit of emitters) emit(random, into)
      }
    }
    const runs = choices.map(run)
    return runs.length === 1 ? runs[0]! : (random, into) => random.pick(runs)(random, into)
  }

  const parseToken = (token: string): Emitter => {
    if (token === '(') return sequence(')')
    if (token === '[') {
      const inner = sequence(']')
      return (random, into) => {
        if (random.chance(OPTIONAL_CHANCE)) inner(random, into)
      }
    }
    if (token === '{') {
      const inner = sequence('}')
      return (random, into) => {
        for (let left = random.between(1, 4); left > 0; left--) inner(random, into)
      }
    }
    if (!token.startsWith(':')) return (_random, into) => into.push(token)
    const generator = generators[token.slice(1)]
    if (generator === undefined) throw new Error(`no generator ${token} for ${text}`)
    return (random, into) => into.push(...generator(random))
  }

  const root = sequence('')
  return {
    name: tokens[0]!,
    generate: (random) => {
      const argv: Argument[] = []
      root(random, argv)
      return argv
    },
  }
}
