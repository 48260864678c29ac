/**
 * Chooses a request's consistency levels from its keys. The first rule with a matching pattern applies, or else the
 * configured levels. A multi-key request gets the strictest level among its keys. Levels set explicitly on a connection
 * take precedence. Not used when there are no rules.
 */
import type { Args } from '../../../resp/index.ts'
import { matchesGlob } from '../../config/glob.ts'
import type { PolicyRule } from '../../config/index.ts'
import { LEVELS, type Level, stricter } from './consistency-level.ts'
import type { Session } from './session.ts'

interface Rule {
  readonly pattern: Buffer
  readonly read: number
  readonly write: number
}

export class ConsistencyPolicy {
  readonly #rules: readonly Rule[]
  readonly #read: number
  readonly #write: number

  /** `read` and `write` are the node's configured levels. */
  constructor(rules: readonly PolicyRule[], read: Level, write: Level) {
    this.#read = LEVELS.indexOf(read)
    this.#write = LEVELS.indexOf(write)
    this.#rules = rules.map((rule) => ({
      pattern: Buffer.from(rule.pattern, 'latin1'),
      read: rule.read === undefined ? this.#read : LEVELS.indexOf(rule.read),
      write: rule.write === undefined ? this.#write : LEVELS.indexOf(rule.write),
    }))
  }

  /** Sets the session's levels for a request whose keys are the arguments at `positions`. */
  use(session: Session, args: Args, positions: readonly number[]): void {
    if (session.hasOwnLevels) return
    let read = -1
    let write = -1
    for (const i of positions) {
      const rule = this.#ruleFor(args.bytes, args.starts[i]!, args.ends[i]!)
      read = Math.max(read, rule?.read ?? this.#read)
      write = Math.max(write, rule?.write ?? this.#write)
    }
    session.readLevel = stricter(session.readLevelMin, LEVELS[read === -1 ? this.#read : read]!)
    session.writeLevel = LEVELS[write === -1 ? this.#write : write]!
  }

  #ruleFor(bytes: Uint8Array, start: number, end: number): Rule | undefined {
    for (const rule of this.#rules) {
      if (matchesGlob(rule.pattern, 0, rule.pattern.length, bytes, start, end, false)) return rule
    }
    return undefined
  }
}
