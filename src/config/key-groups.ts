/**
 * The patterns that `presets` expands to in the `key-groups` directive. A key group is an implicit hash tag: if a key's
 * prefix matches a pattern, only that prefix is hashed. Each preset keeps all keys of one queue or rate limiter in a
 * single slot, as the library's scripts require.
 */
export const PRESETS_KEYWORD = 'presets'
export const PATTERNS_MAX = 32

/**
 * Printable ASCII without braces. No leading `*`, because rules are indexed by their first byte, and no `**`, because a
 * star matches up to the next literal byte.
 */
export const GROUP_PATTERN = /^(?!\*)(?!.*\*\*)[!-z|~]{1,64}$/

export const PRESETS: readonly string[] = [
  // BullMQ and Bull: bull:<queue>:wait
  'bull:*',
  // Bee-Queue: bq:<queue>:waiting
  'bq:*',
  // Bottleneck: b_<id>_settings
  'b_*_',
  // @upstash/ratelimit:<identifier>:<window>
  '@upstash/ratelimit:*',
  // Laravel: queues:<queue>:reserved, without a prefix and with the two spellings of its default prefix
  'queues:*',
  'laravel_database_queues:*',
  'laravel-database-queues:*',
]

/** Expands `presets` and removes duplicates. */
export function groupPatterns(items: readonly string[]): string[] {
  return [...new Set(items.flatMap((item) => (item === PRESETS_KEYWORD ? PRESETS : item)))]
}
