/**
 * RDB value types, and the opcodes that can appear in place of a type byte.
 */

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
  /** Redis 7.0: adds stream and group counters. */
  streamWithCounters: 19,
  setListpack: 20,
  /** Redis 7.2: adds each consumer's active time. */
  streamWithActiveTimes: 21,
  /** Valkey 9. Redis has used this number for something else. */
  valkeyExpiringHash: 22,
  /** Redis 7.4. */
  expiringHash: 24,
  expiringHashListpack: 25,
  /** Redis 8.6: adds idempotent-producer state. */
  streamWithProducers: 26,
  /** Redis 8.8: adds pending entries that consumers have NACKed. */
  streamWithNacks: 27,
} as const

/** Types of Redis 8.8 to 8.12 that the mesh cannot store, as named in errors. */
export const UNSUPPORTED_REDIS_TYPES: Readonly<Record<number, string>> = {
  28: 'arrays',
  34: 'sets whose members have a TTL',
  35: 'sets whose members have a TTL',
}

/** The same for Valkey 9.2. */
export const UNSUPPORTED_VALKEY_TYPES: Readonly<Record<number, string>> = { 23: 'path hashes' }

export const OPCODE = {
  /** Redis 8.12: the next key is protected from eviction by BLESS. */
  blessed: 241,
  /** Redis only: per-key module metadata. */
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
  [RDB.streamWithActiveTimes]: 11,
  [RDB.expiringHash]: 12,
  [RDB.valkeyExpiringHash]: 80,
}

/** Opcodes within a module value. */
export const MODULE_ITEM = { end: 0, signed: 1, unsigned: 2, float: 3, double: 4, string: 5 } as const

const MODULE_LETTERS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

/** A module type id consists of nine 6-bit characters and a 10-bit encoding version. */
export function moduleNameOf(id: bigint): string {
  return Array.from({ length: 9 }, (_, at) => MODULE_LETTERS[Number((id >> BigInt(58 - 6 * at)) & 63n)]).join(
    '',
  )
}

/** `ReJSON-RL` encoding 3, a single string of JSON text, as written by RedisJSON 2 and valkey-json. */
export const JSON_MODULE_ID = 0x45e25238df912c03n
