/**
 * Caches the scripts from EVAL and SCRIPT LOAD, indexed by SHA-1 and by source.
 *
 * Loaded scripts are stored in the catalog, and are kept until SCRIPT FLUSH. Scripts seen only through EVAL are
 * evictable, as in Redis 7.4, because applications that interpolate values generate an unbounded number of them. A
 * script from another node is compiled on first use. Methods return error replies as strings.
 */
import { createHash } from 'node:crypto'
import type { Args } from '../../../resp/index.ts'
import { CATALOG_FULL, Catalog, type CatalogEntry, memoryOf } from './catalog.ts'
import type { LuaPorts, Script } from './script.ts'
import { readScriptShebang } from './shebang.ts'

export const SHA_LENGTH = 40
export const EVICTABLE_COUNT_MAX = 500
export const EVICTABLE_BYTES_MAX = 32 * 2 ** 20
const RECENT_COUNT = 1024

export interface CachedScript {
  readonly sha: string
  /** The characters of `sha`, packed four per integer. */
  readonly shaWords: Int32Array
  readonly source: string
  compiled: Script | string | undefined
  isLoaded: boolean
  /** Greater than 1 if the script has been reused since it was added or last considered for eviction. */
  useCount: number
}

export function shaOf(source: string): string {
  return createHash('sha1').update(source, 'latin1').digest('hex')
}

export class ScriptCache {
  readonly catalog = new Catalog({
    onChanged: (sha, source) => this.#onCatalog(sha, source),
    onFlushed: () => {
      for (const script of this.#evictable) this.#drop(script)
    },
  })
  evictedCount = 0
  evictableBytesMax = EVICTABLE_BYTES_MAX
  readonly #lua: LuaPorts
  readonly #bySha = new Map<string, CachedScript>()
  readonly #bySource = new Map<string, CachedScript>()
  /** Oldest first. */
  readonly #evictable = new Set<CachedScript>()
  #evictableBytes = 0
  /**
   * Direct-mapped cache on the first characters of the SHA-1, which lets EVALSHA find a script without allocating a
   * string.
   */
  readonly #recent = new Array<CachedScript | undefined>(RECENT_COUNT).fill(undefined)

  constructor(lua: LuaPorts) {
    this.#lua = lua
  }

  get count(): number {
    return this.#bySha.size
  }

  get evictableCount(): number {
    return this.#evictable.size
  }

  get bytes(): number {
    return this.catalog.bytes + this.#evictableBytes
  }

  /** The script whose SHA-1 is argument i, in upper or lower case. */
  find(args: Args, i: number): CachedScript | undefined {
    if (args.length(i) !== SHA_LENGTH) return undefined
    const { bytes } = args
    const start = args.starts[i]!
    const recent = this.#recent[bucketOf(bytes[start]!, bytes[start + 1]!, bytes[start + 2]!)]
    if (recent !== undefined && matchesAt(recent.shaWords, bytes, start)) return recent
    const script = this.#bySha.get(args.text(i).toLowerCase())
    if (script !== undefined) this.#recent[bucketOfSha(script.sha)] = script
    return script
  }

  /** Finds the script with this text, or compiles it and adds it as evictable. */
  add(source: string): CachedScript | string {
    const known = this.#bySource.get(source)
    if (known !== undefined) return known
    const sha = shaOf(source)
    const compiled = this.#compile(sha, source)
    if (typeof compiled === 'string') return compiled
    this.#evictFor(memoryOf(source))
    const script = this.#insert(sha, source)
    script.compiled = compiled
    this.#evictable.add(script)
    this.#evictableBytes += memoryOf(source)
    return script
  }

  /** Moves the script to the catalog. Returns the entry for the other nodes. */
  load(script: CachedScript, nowMs: number): CatalogEntry | string {
    if (!script.isLoaded && !this.catalog.tryReserve(memoryOf(script.source))) return CATALOG_FULL
    return this.catalog.put(script.sha, script.source, nowMs)
  }

  use(script: CachedScript): Script | string {
    script.useCount++
    script.compiled ??= this.#compile(script.sha, script.source)
    return script.compiled
  }

  #compile(sha: string, source: string): Script | string {
    const shebang = readScriptShebang(source)
    if (typeof shebang === 'string') return shebang
    const { body, flags } = shebang
    const program = this.#lua.engine().compileScript(sha, body)
    return typeof program === 'string' ? program : { kind: 'SCRIPT', name: sha, body, flags, program }
  }

  /** Second-chance eviction, so that using a script only has to increment a counter. */
  #evictFor(bytes: number): void {
    const evictable = this.#evictable
    for (const script of evictable) {
      if (evictable.size < EVICTABLE_COUNT_MAX && this.#evictableBytes + bytes <= this.evictableBytesMax)
        return
      if (script.useCount > 1) {
        script.useCount = 1
        evictable.delete(script)
        evictable.add(script)
      } else {
        this.#drop(script)
        this.evictedCount++
      }
    }
  }

  #onCatalog(sha: string, source: string | null): void {
    const known = this.#bySha.get(sha)
    if (source !== null) {
      const script = known ?? this.#insert(sha, source)
      this.#removeEvictable(script)
      script.isLoaded = true
    } else if (known !== undefined) this.#drop(known)
  }

  #insert(sha: string, source: string): CachedScript {
    const bytes = Buffer.from(sha, 'latin1')
    const shaWords = new Int32Array(SHA_LENGTH / 4).map((_, i) => bytes.readInt32LE(4 * i))
    const script = { sha, shaWords, source, compiled: undefined, isLoaded: false, useCount: 0 }
    this.#bySha.set(sha, script)
    this.#bySource.set(source, script)
    return script
  }

  #drop(script: CachedScript): void {
    this.#removeEvictable(script)
    this.#bySha.delete(script.sha)
    this.#bySource.delete(script.source)
    this.#recent[bucketOfSha(script.sha)] = undefined
  }

  #removeEvictable(script: CachedScript): void {
    if (this.#evictable.delete(script)) this.#evictableBytes -= memoryOf(script.source)
  }
}

function bucketOf(first: number, second: number, third: number): number {
  return (first * 421 + second * 23 + third) & (RECENT_COUNT - 1)
}

function bucketOfSha(sha: string): number {
  return bucketOf(sha.charCodeAt(0), sha.charCodeAt(1), sha.charCodeAt(2))
}

function matchesAt(words: Int32Array, bytes: Uint8Array, start: number): boolean {
  for (let i = 0, at = start; i < words.length; i++, at += 4) {
    if (words[i] !== (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)))
      return false
  }
  return true
}
