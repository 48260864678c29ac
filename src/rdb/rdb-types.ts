/** RDB types [Table]: the byte before each value, and the opcodes that stand in its place in a file. */

export const RDB = {
  string: 0,
  list: 1,
  set: 2,
  sortedSetOfTexts: 3,
  hash: 4,
  sortedSet: 5,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  intset: 11,
  sortedSetZiplist: 12,
  hashZiplist: 13,
  listOfZiplists: 14,
  stream: 15,
  hashListpack: 16,
  sortedSetListpack: 17,
  listOfListpacks: 18,
  /** Redis 7.0: with the counters of the stream and its groups. */
  streamWithCounters: 19,
  setListpack: 20,
  /** Redis 7.2: with a second time for each consumer. */
  streamWithActiveTimes: 21,
  /** Valkey 9. Redis has used this number for something else. */
  valkeyExpiringHash: 22,
  /** Redis 7.4. */
  expiringHash: 24,
  expiringHashListpack: 25,
  /** Redis 8.6: with the requests that producers must not repeat. */
  streamWithProducers: 26,
  /** Redis 8.8: with the pending entries that consumers have given back. */
  streamWithNacks: 27,
} as const

export const OPCODE = {
  /** Redis only: what modules keep beside a key. */
  keyMetadata: 243,
  slotSizes: 244,
  function: 245,
  moduleData: 247,
  idleTime: 248,
  frequency: 249,
  auxiliary: 250,
  databaseSizes: 251,
  expiryMs: 252,
  expirySeconds: 253,
  database: 254,
  end: 255,
} as const

/** The first version that has a type, where that is not OLDEST_VERSION. Only the types that we write are listed. */
export const VERSION_OF_TYPE: Readonly<Record<number, number>> = {
  [RDB.streamWithCounters]: 10,
  [RDB.expiringHash]: 12,
  [RDB.valkeyExpiringHash]: 80,
}

/** The values of modules consist of these items. */
export const MODULE_ITEM = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const

const MODULE_LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

/** The id of a module's type has six bits for each of nine letters, and ten for the version of its encoding. */
export function moduleNameOf(id: bigint): string {
  return Array.from({ length: 9 }, (_, at) => MODULE_LETTERS[Number((id >> BigInt(58 - 6 * at)) & 63n)]).join(
    '',
  )
}

/** `ReJSON-RL` in encoding 3: one string with the text. RedisJSON 2 and valkey-json write that. */
export const JSON_MODULE_ID = 0x45e25238df912c03n
