/**
 * The flags that a script declares after `#!lua`, or a function in `redis.register_function`.
 */
export const NO_WRITES = 1 << 0
export const ALLOW_OOM = 1 << 1
export const NO_CLUSTER = 1 << 3
/** The script has no `#!` line: the rules from before Redis 7 apply. */
export const NO_SHEBANG = 1 << 5

/** Indexed by bit number. `allow-stale` has no effect, because the allow-stale-reads directive governs all reads. */
export const SCRIPT_FLAG_NAMES: readonly string[] = [
  'no-writes',
  'allow-oom',
  'allow-stale',
  'no-cluster',
  'allow-cross-slot-keys',
]

/** Redis uses this message for function names too. */
export const INVALID_NAME =
  'Library names can only contain letters, numbers, or underscores(_) and must be at least one character long'

export function isValidName(name: string): boolean {
  return /^\w+$/.test(name)
}
