/**
 * Determines a command's first key and whether it writes or blocks. The metadata comes from the server's COMMAND reply,
 * so the client can also route commands added after its release.
 */
import type { CommandArgument } from './api.ts'
import { CacheError } from './cache-error.ts'
import { type Access, textOf, type Words } from './request.ts'

interface KeySpec {
  readonly begin_search: { readonly spec: { readonly index?: number; readonly keyword?: string } }
  readonly find_keys: { readonly type: string }
}

export type CommandInfo = readonly [
  name: string,
  arity: number,
  flags: string[],
  firstKey: number,
  lastKey: number,
  step: number,
  categories: string[],
  tips: string[],
  keySpecs: KeySpec[],
  subcommands: CommandInfo[],
]

export interface Nature {
  readonly access: Access
  readonly key: CommandArgument | undefined
  readonly blockMs?: number
  /** True if `key` is the command's only key. */
  readonly isOneKey?: boolean
  /** True for a read that any owner of its keys can answer. */
  readonly suitsReplica?: boolean
  /** True if the near cache keeps the reply. */
  readonly isCached?: boolean
}

/** All calls share the connections, so no call may change their state. */
const STATEFUL =
  /^(?:multi|exec|discard|(?:un)?watch|[ps]?(?:un)?subscribe|monitor|select|hello|auth|reset|quit|readonly|readwrite|client\|(?:reply|tracking|caching|maint_notifications)|mesh\|(?:consistency|scope|trace))$/

/** Reads that depend on node-local state: cursors, scripts, key access times, and subcommands such as those of OBJECT. */
const BOUND_TO_PRIMARY = /scan$|^eval|^fcall|^touch$|\|/

export class CommandSpecs {
  readonly #infos = new Map<string, CommandInfo>()

  constructor(infos: readonly CommandInfo[]) {
    for (const info of infos) for (const one of [info, ...info[9]]) this.#infos.set(one[0], one)
  }

  natureOf(words: Words): Nature {
    if (!Array.isArray(words) || words.length === 0)
      throw new CacheError("INVALID a command must be a list of arguments, such as ['GET', 'key']")
    let name = textOf(words[0]).toLowerCase()
    if (words.length > 1 && this.#infos.get(name)?.[9].length) name += `|${textOf(words[1]).toLowerCase()}`
    const isQuestion = name.startsWith('mesh|') && words.length === 2
    if (STATEFUL.test(name) && !isQuestion)
      throw new CacheError(
        `INVALID ${name} would change a connection that all calls share: use an option, multi(), or a Redis client`,
      )
    const info = this.#infos.get(name)
    if (info === undefined) return { access: 'write', key: undefined }
    const [, , flags, firstKey, lastKey] = info
    return {
      access: flags.includes('readonly') ? 'read' : /^(?:eval|fcall)/.test(name) ? 'script' : 'write',
      key: firstKey > 0 ? words[firstKey] : movableKey(info[8][0], words),
      blockMs: flags.includes('blocking') ? blockMsOf(name, words) : 0,
      isOneKey: firstKey > 0 && firstKey === lastKey && !flags.includes('movablekeys'),
      suitsReplica: flags.includes('readonly') && !BOUND_TO_PRIMARY.test(name),
    }
  }
}

function movableKey(spec: KeySpec | undefined, words: Words): CommandArgument | undefined {
  const { index, keyword } = spec?.begin_search.spec ?? {}
  if (keyword !== undefined) return words[indexOf(keyword, words, 1) + 1]
  if (index === undefined) return undefined
  if (spec!.find_keys.type !== 'keynum') return words[index]
  return Number(words[index]) > 0 ? words[index + 1] : undefined
}

function blockMsOf(name: string, words: Words): number {
  const orForever = (ms: number): number => (ms > 0 ? ms : Number.POSITIVE_INFINITY)
  if (!name.startsWith('xread')) return orForever(Number(words.at(name.endsWith('mpop') ? 1 : -1)) * 1000)
  const streams = indexOf('STREAMS', words, name === 'xreadgroup' ? 4 : 1)
  const block = indexOf('BLOCK', words, 1)
  return block < streams ? orForever(Number(words[block + 1])) : 0
}

/** Returns `args.length` if the keyword is missing. */
function indexOf(keyword: string, words: Words, from: number): number {
  const at = words.findIndex((word, i) => i >= from && textOf(word).toUpperCase() === keyword)
  return at === -1 ? words.length : at
}
