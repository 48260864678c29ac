/**
 * Memory layout of an entry (a key and its value) in an arena cell.
 *
 *    0 f64 version     HLC of the last change          (see hybrid-logical-clock.ts)
 *    8 f64 expiry      absolute wall ms, 0 = never
 *   16 u32 term        term in which this version was written
 *   20 u32 access      24 bits LRU clock or LFU counter | 8 bits unused
 *   24 u32 length      value length in bytes, or the handle of a value outside the cell
 *   28 u32 meta        key length 16 | type 4 | database 4 | storage 2 | flags 6
 *   32 ... key bytes, then value bytes
 *
 * The storage bits say where the value is: inline after the key, in an out-of-line buffer (large strings), or in a
 * large collection object. A key too long for its cell is also stored out of line, with KEY_OUT_OF_LINE as its length.
 */
export const HEADER_BYTES = 32

export const TYPE_STRING = 0
export const TYPE_LIST = 1
export const TYPE_SET = 2
export const TYPE_SORTED_SET = 3
export const TYPE_HASH = 4
/** Redis uses this type number for all module types. */
export const TYPE_JSON = 5
export const TYPE_STREAM = 6
export const TYPE_TOMBSTONE = 15

export const TYPE_NAMES: readonly string[] = ['string', 'list', 'set', 'zset', 'hash', 'ReJSON-RL', 'stream']

export const STORAGE_INLINE = 0
export const STORAGE_OUT_OF_LINE = 1
export const STORAGE_OBJECT = 2

/** Set on strings made by APPEND, SETRANGE, SETBIT ...: Redis calls their encoding `raw` whatever their length. */
export const FLAG_RAW = 1
/** Set on inline collections that contain only integers (a Redis intset). */
export const FLAG_INTEGERS = 2
/** Set on hashes whose fields may have an expiry (hashes/field-expiry.ts). */
export const FLAG_FIELD_EXPIRY = 4

export const KEY_INLINE_MAX = 8192
export const KEY_OUT_OF_LINE = 0xffff

export const META_TYPE_SHIFT = 16
export const META_DATABASE_SHIFT = 20
export const META_STORAGE_SHIFT = 24
export const META_FLAGS_SHIFT = 26

/** Number of databases (SELECT). An entry stores its database index in four bits. */
export const DATABASE_COUNT = 16
/** Sentinel accepted in place of a database index. */
export const ALL_DATABASES = -1
