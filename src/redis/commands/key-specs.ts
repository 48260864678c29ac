/**
 * Key specs: where a command's keys are among its arguments, and how it accesses them. They have the same meaning as in
 * Redis (https://redis.io/docs/latest/develop/reference/key-specs/). Routing, ACL checks and COMMAND use them.
 */
import type { Args } from '../../../resp/index.ts'

/**
 * The flags of a key, as COMMAND INFO lists them. The first says whether the stored value is only read (RO), read and
 * written (RW), overwritten (OW) or removed (RM). With `access`, the reply reveals the value, so the user needs
 * permission to read it. With `update`, `insert` or `delete`, the user needs permission to write it.
 */
export type KeyAccess =
  | 'RO'
  | 'RO access'
  | 'RW access'
  | `RW ${Change}`
  | `RW access ${Change}`
  | 'RW update delete'
  | 'RW access delete incomplete'
  | `OW ${Change}`
  | 'RM delete'
  | 'not_key'
type Change = 'update' | 'insert' | 'delete'

export interface KeySpec {
  readonly kind: 'range' | 'counted' | 'unknown'
  /** The first key argument, or the argument with the number of keys. */
  readonly index: number
  /** The last key, as Redis counts it: relative to the first key, or negative from the end. */
  readonly last: number
  readonly step: number
  /** The keyword that precedes the keys. The search for it starts at `index`. */
  readonly keyword?: string
  /** With 2, only the first half of the remaining arguments are keys. */
  readonly limit?: number
  readonly accessFlags: readonly string[]
  /** Narrows the flags for one request, if they depend on its options. */
  readonly accessOf?: (args: Args) => KeyAccess
  readonly notes?: string
}

type Options = Partial<Pick<KeySpec, 'last' | 'step' | 'limit' | 'accessOf' | 'notes'>>

export function keyAt(index: number, access: KeyAccess, options: Options = {}): KeySpec {
  const accessFlags = access.split(' ')
  if (options.accessOf !== undefined) accessFlags.push('variable_flags')
  return { kind: 'range', index, last: 0, step: 1, accessFlags, ...options }
}

/** By default, the keys extend to the last argument. */
export function keysFrom(index: number, access: KeyAccess, options: Options = {}): KeySpec {
  return keyAt(index, access, { last: -1, ...options })
}

/** The argument at `index` is the number of keys, which follow it. */
export function countedKeysAt(index: number, access: KeyAccess, options: Options = {}): KeySpec {
  return { ...keyAt(index, access, options), kind: 'counted' }
}

export function keyAfter(keyword: string, searchFrom: number, access: KeyAccess): KeySpec {
  return { ...keyAt(searchFrom, access), keyword }
}

export function keysAfter(
  keyword: string,
  searchFrom: number,
  access: KeyAccess,
  options: Options = {},
): KeySpec {
  return { ...keysFrom(searchFrom, access, options), keyword }
}

/** Keys that only the command's own parser can find. */
export function unknownKeys(access: KeyAccess, options: Options = {}): KeySpec {
  return { ...keyAt(0, access, options), kind: 'unknown' }
}

// Most commands have one key, which is their first argument.
export const READS_KEY = [keyAt(1, 'RO access')]
/** The reply tells something about the value, such as its length, but reveals none of it. */
export const INSPECTS_KEY = [keyAt(1, 'RO')]
export const UPDATES_KEY = [keyAt(1, 'RW update')]
export const READS_AND_UPDATES_KEY = [keyAt(1, 'RW access update')]
export const INSERTS_INTO_KEY = [keyAt(1, 'RW insert')]
export const DELETES_FROM_KEY = [keyAt(1, 'RW delete')]
export const POPS_FROM_KEY = [keyAt(1, 'RW access delete')]
export const OVERWRITES_KEY = [keyAt(1, 'OW update')]

export const READS_ALL_KEYS = [keysFrom(1, 'RO access')]
export const MOVES_BETWEEN_KEYS = [keyAt(1, 'RW access delete'), keyAt(2, 'RW insert')]

/** Positions of keys: first, last (negative: from the end), step. first 0 = no keys. */
export interface KeyRange {
  readonly first: number
  readonly last: number
  readonly step: number
}

/** Whether the keys' positions follow from the number of arguments alone. Other keys need a key finder. */
export function hasFixedPositions({ kind, keyword }: KeySpec): boolean {
  return kind === 'range' && keyword === undefined
}

/** Joins the specs with fixed positions, which must be adjacent, into one range. */
export function keyRangeOf(specs: readonly KeySpec[]): KeyRange {
  const fixed = specs.filter(hasFixedPositions)
  if (fixed.length === 0) return { first: 0, last: 0, step: 0 }
  const { index, last, step } = fixed.at(-1)!
  return { first: fixed[0]!.index, last: last < 0 ? last : index + last, step }
}

/** Returns the access flags of the request's i-th key. The first key uses the first spec; all others use the last. */
export function keyAccessFlags(specs: readonly KeySpec[], args: Args, i: number): readonly string[] {
  const { accessFlags, accessOf } = specs.at(i === 0 ? 0 : -1)!
  return accessOf?.(args).split(' ') ?? accessFlags
}
