/**
 * Splits a multi-key command by primary, sends the parts concurrently and merges their replies. Each part is retried
 * independently, so a completed part never runs twice.
 */
import type { CommandArgument, Outcome, RequestOptions } from './api.ts'
import { CacheError } from './cache-error.ts'
import type { Dispatcher } from './dispatcher.ts'
import { type Access, textOf, type Words } from './request.ts'

interface Part {
  readonly words: CommandArgument[]
  /** The index of each of this part's keys among the keys of the original command. */
  readonly places: number[]
}

interface Split {
  readonly access: Access
  readonly suitsReplica?: true
  readonly wordsPerKey: number
  join(replies: readonly unknown[], parts: readonly Part[]): unknown
}

const sum: Split['join'] = (replies) => (replies as number[]).reduce((total, one) => total + one, 0)

const inKeyOrder: Split['join'] = (replies, parts) => {
  const values = new Array(parts.reduce((count, { places }) => count + places.length, 0))
  for (const [i, { places }] of parts.entries()) {
    for (const [at, place] of places.entries()) values[place] = (replies[i] as unknown[])[at]
  }
  return values
}

const SPLITS: Readonly<Record<string, Split>> = {
  MGET: { access: 'read', suitsReplica: true, wordsPerKey: 1, join: inKeyOrder },
  EXISTS: { access: 'read', suitsReplica: true, wordsPerKey: 1, join: sum },
  TOUCH: { access: 'read', wordsPerKey: 1, join: sum },
  DEL: { access: 'write', wordsPerKey: 1, join: sum },
  UNLINK: { access: 'write', wordsPerKey: 1, join: sum },
  MSET: { access: 'write', wordsPerKey: 2, join: () => 'OK' },
}

const splitOf = (words: Words): Split | undefined => SPLITS[textOf(words[0]!).toUpperCase()]

/** A command with the wrong number of arguments is not split, so that the node refuses all of it. */
export function canFanOut(words: Words): boolean {
  const split = splitOf(words)
  return split !== undefined && words.length > 1 && (words.length - 1) % split.wordsPerKey === 0
}

export async function fanOut<T>(
  dispatcher: Dispatcher,
  words: Words,
  options?: RequestOptions,
  wantsBytes = false,
): Promise<T> {
  const { ring } = dispatcher
  const { access, join, suitsReplica = false, wordsPerKey } = splitOf(words)!
  const byNode = new Map<unknown, Part>()
  for (let at = 1; at < words.length; at += wordsPerKey) {
    // Use each key's normal route even if its primary is unavailable. Otherwise it could overtake an earlier call.
    const node = ring.route(ring.slotOf(words[at]), 0)
    let part = byNode.get(node)
    if (part === undefined) byNode.set(node, (part = { words: [words[0]!], places: [] }))
    part.words.push(...words.slice(at, at + wordsPerKey))
    part.places.push((at - 1) / wordsPerKey)
  }
  const parts = [...byNode.values()]
  const replies = parts.map((part) => {
    const nature = { access, key: part.words[1], isOneKey: part.places.length === 1, suitsReplica }
    return dispatcher.submit([part.words], nature, options, wantsBytes)
  })
  const keysOf = (i: number): string[] =>
    parts[i]!.places.map((place) => String(words[1 + place * wordsPerKey]))
  return join(await (access === 'read' ? Promise.all(replies) : allWrites(replies, keysOf)), parts) as T
}

/** Waits for every part. On failure, the overall outcome is `not-done` only if every part's is. */
export async function allWrites(
  parts: readonly Promise<unknown>[],
  keysOf: (part: number) => string[],
): Promise<unknown[]> {
  const results = await Promise.allSettled(parts)
  const errors = results.flatMap((result): CacheError[] =>
    result.status === 'rejected' ? [result.reason] : [],
  )
  if (errors.length === 0) return Promise.all(parts)
  const outcomes = results.map(
    (result): Outcome => (result.status === 'rejected' ? result.reason.outcome : 'done'),
  )
  const keys = new Map(outcomes.flatMap((outcome, i) => keysOf(i).map((key) => [key, outcome] as const)))
  const { message } = errors.find(({ outcome }) => outcome === 'open') ?? errors[0]!
  throw new CacheError(
    message,
    outcomes.every((outcome) => outcome === 'not-done') ? 'not-done' : 'open',
    keys,
  )
}
