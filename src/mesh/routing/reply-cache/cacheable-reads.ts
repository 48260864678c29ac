/** Defines the reads whose replies can be cached: those that change only when their key is written or expires. */
import type { Args } from '../../../../resp/index.ts'
import { READONLY } from '../../../redis/commands/command.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { tipsOf } from '../../../redis/commands/documentation/command-tips.ts'

/** Also the limit for the sum of the elements of an MGET. */
export const REPLY_BYTES_MAX = 2 ** 20
const REQUEST_BYTES_MAX = 65_536
const MGET_KEYS_MAX = 1024
/** An HMGET with more fields depends on the whole key. */
const FIELDS_MAX = 256
const ASTERISK = 42

/** These depend on the clock or exist for their side effect, although Redis gives them no tip that says so. */
const UNCACHEABLE = new Set(['httl', 'hpttl', 'touch'])
/** These count down, which a cache can do too. */
const TTL_READS = new Set(['ttl', 'pttl'])
/** Their arguments are a key and the only fields that they read. */
const FIELD_READS = new Set(['hget', 'hmget', 'hexists', 'hstrlen'])

const UNCLASSIFIED = 0
const NEVER = 1
const ALWAYS = 2
/** The command takes any number of keys, as EXISTS does. */
const WITH_ONE_KEY = 3
/** MGET, which has one entry for each key. */
const PER_KEY = 4
const FIELD_READ = 5
const TTL_READ = 6

export class CacheableReads {
  /** Indexed by command number. Filled on demand, because most nodes never cache. */
  readonly #kinds: Uint8Array

  constructor(specs: readonly CommandSpec[]) {
    this.#kinds = new Uint8Array(specs.length)
  }

  #kindOf(spec: CommandSpec): number {
    if (this.#kinds[spec.number] === UNCLASSIFIED) this.#kinds[spec.number] = classify(spec)
    return this.#kinds[spec.number]!
  }

  includes(spec: CommandSpec, args: Args): boolean {
    const kind = this.#kindOf(spec)
    if (kind === NEVER || args.requestEnd - args.requestStart > REQUEST_BYTES_MAX) return false
    // Entries compare the raw bytes after the key. In an inline request, those do not delimit the arguments.
    if (kind === ALWAYS || kind === FIELD_READ)
      return args.count === 2 || args.bytes[args.requestStart] === ASTERISK
    return args.count - 1 <= (kind === PER_KEY ? MGET_KEYS_MAX : 1)
  }

  isPerKey(spec: CommandSpec): boolean {
    return this.#kindOf(spec) === PER_KEY
  }

  readsFields(spec: CommandSpec, args: Args): boolean {
    return this.#kindOf(spec) === FIELD_READ && args.count - 2 <= FIELDS_MAX
  }

  readsTtl(spec: CommandSpec): boolean {
    return this.#kindOf(spec) === TTL_READ
  }

  /** The keys of a cacheable read are its first arguments. */
  keyCountOf(spec: CommandSpec, args: Args): number {
    return this.isPerKey(spec) ? args.count - 1 : 1
  }
}

/** Whether the command is cacheable, at least if it has only one key. */
function isCacheable({ findKeys, flags, fullName, keys }: CommandSpec): boolean {
  if ((flags & READONLY) === 0 || findKeys !== undefined) return false
  if (keys.first !== 1 || (keys.last !== 1 && keys.last !== -1)) return false
  return !UNCACHEABLE.has(fullName) && !tipsOf(fullName).includes('nondeterministic_output')
}

function classify(spec: CommandSpec): number {
  if (TTL_READS.has(spec.fullName)) return TTL_READ
  if (!isCacheable(spec)) return NEVER
  if (FIELD_READS.has(spec.fullName)) return FIELD_READ
  if (spec.name === 'mget') return PER_KEY
  return spec.keys.last === 1 ? ALWAYS : WITH_ONE_KEY
}
