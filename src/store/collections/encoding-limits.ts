/**
 * The size limits up to which a collection uses a compact encoding, like Redis listpacks.
 */

/** The limits at which Redis changes the encoding; set by CONFIG, read by the value types. */
export interface EncodingLimits {
  hashListpackEntries: number
  hashListpackValueBytes: number
  setIntsetEntries: number
  setListpackEntries: number
  setListpackValueBytes: number
  sortedSetListpackEntries: number
  sortedSetListpackValueBytes: number
  /** Positive: entries per node; -1..-5: 4, 8, 16, 32, 64 KiB per node. */
  listListpackSize: number
  /** Size limits for a stream node. 0 means unlimited. */
  streamNodeBytes: number
  streamNodeEntries: number
  sparseHyperLogLogBytes: number
}

export function defaultEncodingLimits(): EncodingLimits {
  return {
    hashListpackEntries: 128,
    hashListpackValueBytes: 64,
    setIntsetEntries: 512,
    setListpackEntries: 128,
    setListpackValueBytes: 64,
    sortedSetListpackEntries: 128,
    sortedSetListpackValueBytes: 64,
    listListpackSize: -2,
    streamNodeBytes: 4096,
    streamNodeEntries: 100,
    sparseHyperLogLogBytes: 3000,
  }
}
