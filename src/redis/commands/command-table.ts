/**
 * Case-insensitive command lookup directly on argument bytes, without allocating a string. Built once at startup; a
 * duplicate command name is fatal.
 */
import type { Args } from '../../../resp/index.ts'
import type { Call } from './call.ts'
import type { Command } from './command.ts'
import { CommandSpec } from './command-spec.ts'

const BUCKETS = 2048
const NAME_LENGTH_MAX = 32

export class CommandTable {
  /** Top-level commands in declaration order. */
  readonly specs: readonly CommandSpec[]
  /** All commands and subcommands, indexed by number. */
  readonly byNumber: readonly CommandSpec[]
  readonly #buckets: (CommandSpec | undefined)[] = new Array(BUCKETS).fill(undefined)
  #last: CommandSpec

  constructor(families: readonly (readonly Command[])[]) {
    const numbers = { next: 0 }
    this.specs = families.flat().map((command) => new CommandSpec(command, undefined, numbers))
    const all: CommandSpec[] = []
    for (const spec of this.specs) {
      all[spec.number] = spec
      for (const sub of spec.subcommands) all[sub.number] = sub
      this.#add(spec)
    }
    this.byNumber = all
    this.#last = this.specs[0]!
  }

  /** Looks up the command named by argument 0. */
  find(args: Args): CommandSpec | undefined {
    const bytes = args.bytes
    const start = args.starts[0]!
    const end = args.ends[0]!
    if (nameEquals(this.#last, bytes, start, end)) return this.#last
    const length = end - start
    if (length === 0 || length > NAME_LENGTH_MAX) return undefined
    let hash = length
    for (let at = start; at < end; at++) hash = (Math.imul(hash, 31) + (bytes[at]! & 0xdf)) | 0
    let bucket = (hash ^ (hash >>> 11)) & (BUCKETS - 1)
    for (;;) {
      const spec = this.#buckets[bucket]
      if (spec === undefined) return undefined
      if (nameEquals(spec, bytes, start, end)) {
        this.#last = spec
        return spec
      }
      bucket = (bucket + 1) & (BUCKETS - 1)
    }
  }

  /** Like `find`, but resolves the subcommand if there is one. */
  specOf(args: Args): CommandSpec | undefined {
    const spec = this.find(args)
    if (spec === undefined || spec.subcommandsByName.size === 0 || args.count === 1) return spec
    return spec.subcommandsByName.get(args.text(1).toLowerCase())
  }

  named(name: string): CommandSpec | undefined {
    const lower = name.toLowerCase()
    const spec = this.specs.find((candidate) => candidate.name === lower)
    if (spec !== undefined || !lower.includes('|')) return spec
    const [container, sub] = lower.split('|')
    return this.named(container!)?.subcommandsByName.get(sub!)
  }

  #add(spec: CommandSpec): void {
    const name = spec.upperName
    if (name.length > NAME_LENGTH_MAX) throw new Error(`command ${spec.name}: name too long`)
    let hash = name.length
    for (let at = 0; at < name.length; at++) hash = (Math.imul(hash, 31) + (name.charCodeAt(at) & 0xdf)) | 0
    let bucket = (hash ^ (hash >>> 11)) & (BUCKETS - 1)
    while (this.#buckets[bucket] !== undefined) {
      if (this.#buckets[bucket]!.name === spec.name) throw new Error(`command ${spec.name} is declared twice`)
      bucket = (bucket + 1) & (BUCKETS - 1)
    }
    this.#buckets[bucket] = spec
  }
}

function nameEquals(spec: CommandSpec, bytes: Uint8Array, start: number, end: number): boolean {
  const name = spec.upperNameBytes
  const length = end - start
  if (length !== name.length) return false
  for (let i = 0; i < length; i++) {
    let byte = bytes[start + i]!
    if (byte >= 97 && byte <= 122) byte -= 32
    if (byte !== name[i]) return false
  }
  return true
}

/** The table that a running command belongs to. */
export function commandTableOf(call: Call): CommandTable {
  return call.table as CommandTable
}
