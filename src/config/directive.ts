/**
 * Directive [Data]: one row of the configuration table. A directive is declared once: CONFIG GET,
 * SET and REWRITE, files, environment, flags, `--help` and docs/run/configuration.md all use its row.
 */
export type DirectiveType =
  | 'int'
  | 'bytes'
  | 'bytes-or-percent'
  | 'bool'
  | 'enum'
  | 'enum-set'
  | 'text'
  | 'list'
  | 'output-limits'
  | 'keyspace-events'
  | 'percentiles'
  | 'save-points'
  | 'consistency-policy'

export type Unit = 'seconds' | 'milliseconds' | 'microseconds' | 'minutes' | 'percent'

export interface Directive {
  /** Spelled as in redis.conf. */
  readonly name: string
  readonly type: DirectiveType
  readonly default: string
  /** Unless the directive is set, it is at most this share of the node's memory (container-memory.ts). */
  readonly memoryShare?: number
  readonly min?: number | bigint
  readonly max?: number | bigint
  /** A value outside these limits is not refused but set to the nearer limit, as Redis does for `hz`. */
  readonly clamp?: readonly [low: number, high: number]
  readonly values?: readonly string[]
  readonly unit?: Unit
  readonly wordsMax?: number
  readonly separator?: ','
  readonly pattern?: RegExp
  /** The error when `pattern` does not match. */
  readonly patternText?: string
  /** May CONFIG SET change it? */
  readonly isMutable: boolean
  /** CONFIG SET changes only the node that gets it. Any other directive that it may change belongs to the mesh. */
  readonly isPerNode?: boolean
  /** Nodes that were started with different values are reported (mesh-wide.ts). */
  readonly isMeshWide?: boolean
  /** CONFIG SET also needs `enable-protected-configs`. */
  readonly isProtected?: boolean
  /** Never printed: not by CONFIG GET, not by describe(), not in an error. */
  readonly isSecret?: boolean
  /** The value may have several lines. Only for a secret that is fixed at start: nothing prints it. */
  readonly hasLines?: boolean
  /** The value of this directive names a file; the file's content becomes the value of the directive named here. */
  readonly contentOf?: string
  /** Older names that Redis still accepts; CONFIG GET returns them in addition to the name. */
  readonly aliases?: readonly string[]
  /** Further names for flags, environment and files only. */
  readonly spellings?: readonly string[]
  readonly doc: string
  /** Accepted for compatibility; the sentence says why the directive has no effect here. */
  readonly notice?: string
  /** Any value but the default is an error with this text: to ignore it silently would be dangerous. */
  readonly refusal?: string
  /** Redis can change this immutable one, so CONFIG SET accepts the value that it has, and refuses others with this sentence. */
  readonly restartHint?: string
}

/** Does CONFIG SET change the directive on all nodes? */
export function belongsToMesh({ isMutable, isPerNode, notice, refusal }: Directive): boolean {
  return isMutable && !isPerNode && notice === undefined && refusal === undefined
}

export const INT_MAX = 2147483647
export const INT64_MAX = 9223372036854775807n
export const UINT32_MAX = 4294967295
export const UINT64_MAX = 18446744073709551615n
export const TEXT_LENGTH_MAX = 65536
