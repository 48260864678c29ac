/**
 * Converts between notify-keyspace-events letters and bit flags. Bit values and letter order match Redis.
 */
export const EVENT_KEYSPACE = 1 << 0
export const EVENT_KEYEVENT = 1 << 1
export const EVENT_GENERIC = 1 << 2
export const EVENT_STRING = 1 << 3
export const EVENT_LIST = 1 << 4
export const EVENT_SET = 1 << 5
export const EVENT_HASH = 1 << 6
export const EVENT_SORTED_SET = 1 << 7
export const EVENT_EXPIRED = 1 << 8
export const EVENT_EVICTED = 1 << 9
export const EVENT_STREAM = 1 << 10
export const EVENT_KEY_MISS = 1 << 11
export const EVENT_MODULE = 1 << 13
export const EVENT_NEW = 1 << 14

const CLASSES: readonly (readonly [letter: string, bit: number])[] = [
  ['g', EVENT_GENERIC],
  ['$', EVENT_STRING],
  ['l', EVENT_LIST],
  ['s', EVENT_SET],
  ['h', EVENT_HASH],
  ['z', EVENT_SORTED_SET],
  ['x', EVENT_EXPIRED],
  ['e', EVENT_EVICTED],
  ['t', EVENT_STREAM],
  ['d', EVENT_MODULE],
]

/** Not included in `A`: they would cause too many events. */
const EXTRAS: readonly (readonly [letter: string, bit: number])[] = [
  ['n', EVENT_NEW],
  ['K', EVENT_KEYSPACE],
  ['E', EVENT_KEYEVENT],
  ['m', EVENT_KEY_MISS],
]

/** The classes that `A` stands for. */
const EVENT_ALL = CLASSES.reduce((bits, [, bit]) => bits | bit, 0)

const BITS: ReadonlyMap<string, number> = new Map([...CLASSES, ...EXTRAS, ['A', EVENT_ALL]])

/** Returns the bit flags, or -1 for an unknown letter. */
export function parseKeyspaceEvents(letters: string): number {
  let bits = 0
  for (const letter of letters) {
    const bit = BITS.get(letter)
    if (bit === undefined) return -1
    bits |= bit
  }
  return bits
}

export function formatKeyspaceEvents(bits: number): string {
  const isAll = (bits & EVENT_ALL) === EVENT_ALL
  let letters = isAll ? 'A' : ''
  for (const [letter, bit] of isAll ? EXTRAS : [...CLASSES, ...EXTRAS]) {
    if ((bits & bit) !== 0) letters += letter
  }
  return letters
}

const NOTIFICATION_CHANNEL = /^__key(?:space|event)@(\d+)__:/

/** Also true for `__keyevent@x__:del`, which names no database but reaches the subscribers of `__keyevent@*__:del`. */
export function resemblesNotification(channel: string): boolean {
  return channel.startsWith('__keyspace@') || channel.startsWith('__keyevent@')
}

/** The database whose notifications a channel carries, or that a pattern names literally. Undefined for any other channel. */
export function notifiedDatabaseOf(channel: string): number | undefined {
  const digits = NOTIFICATION_CHANNEL.exec(channel)?.[1]
  return digits === undefined ? undefined : Number(digits)
}
