/**
 * Key group presets [Table]: the patterns that the word `presets` stands for in the directive `key-groups`. Each keeps the
 * keys of one queue or limiter of a library in one slot, as the library's scripts need it.
 */
export const PRESETS_WORD = 'presets'
export const PATTERNS_MAX = 32

/** Printable ASCII without braces. The first byte is no star, as rules are found by it; a star needs a byte to end at. */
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

/** The patterns that the words of the directive stand for. */
export function groupPatterns(words: readonly string[]): string[] {
  return [...new Set(words.flatMap((word) => (word === PRESETS_WORD ? PRESETS : word)))]
}
