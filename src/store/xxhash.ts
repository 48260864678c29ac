/**
 * xxHash for values that all nodes must compute identically: hash ring positions, fingerprints for comparing state, and
 * disk checksums. It is not keyed, so it detects accidental differences but authenticates nothing.
 */
import xxhash, { type XXHashAPI } from 'xxhash-wasm'

let wasm: XXHashAPI

/** CommonJS has no top-level await, so the entry points of the bundles must await this before anything is hashed. */
export const xxhashReady = xxhash().then((api) => {
  wasm = api
})
if (typeof BUILD_COMMONJS === 'undefined') await xxhashReady

/**
 * Longer inputs are hashed in chunks, so that the module's memory never grows. That would detach its buffer, and after one detached
 * buffer V8 checks every access to a typed array in the whole process.
 */
const CHUNK_BYTES = 32768
const LOW_SEED = 0x9e3779b1
const HIGH_SEED = 0x85ebca77
const HIGH_BITS = 0x1fffff

/** 32 bits, unsigned. */
export function hashBytes(bytes: Uint8Array, seed: number): number {
  if (bytes.length <= CHUNK_BYTES) return wasm.h32Raw(bytes, seed)
  const running = wasm.create32(seed)
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) running.update(bytes.subarray(at, at + CHUNK_BYTES))
  return running.digest()
}

/** Unsigned 32-bit hash of a short string, such as a member ID, encoded as UTF-8. */
export function hashText(text: string, seed: number): number {
  return wasm.h32(text, seed)
}

/** 53 bits: the most a JS number holds exactly. */
export function fingerprintOf(bytes: Uint8Array): number {
  return (hashBytes(bytes, HIGH_SEED) & HIGH_BITS) * 4294967296 + hashBytes(bytes, LOW_SEED)
}
