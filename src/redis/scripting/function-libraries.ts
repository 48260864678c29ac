/**
 * Manages the libraries installed by FUNCTION LOAD. Methods return error replies as strings.
 *
 * The catalog stores each library's source, its functions, and the memory it retains after its code has run. A library
 * replicated from another node can therefore be loaded lazily, when one of its functions is called. All libraries
 * together may retain half of `lua-memory-limit`, and a running script gets whatever they do not use. Values that
 * functions add later show up only in the heap size. If the heap grows too much, all libraries are unloaded.
 */
import type { Log } from '../../runtime/log/log.ts'
import type { Collection, RegisteredFunction, ScriptLimits } from '../lua/redis/host.ts'
import { bytesOf, CATALOG_FULL, type LibraryContents } from './catalog.ts'
import { OrderedCatalog } from './ordered-catalog.ts'
import type { LuaPorts, Script } from './script.ts'
import { logForScript } from './script-log.ts'
import { readLibraryShebang } from './shebang.ts'

export interface Library {
  readonly name: string
  readonly source: string
  readonly contents: LibraryContents
}

interface LoadedLibrary extends Library {
  /** Keyed by lowercase function name. */
  readonly scripts: ReadonlyMap<string, Script>
}

/** What happens to existing libraries: all are kept, those with the same names are replaced, or all are removed. */
export type InstallPolicy = 'APPEND' | 'REPLACE' | 'FLUSH'

interface LibraryPorts {
  readonly lua: LuaPorts
  monotonicUs(): number
}

/** As in Redis. */
const LOAD_TIMEOUT_MS = 500
/** A library that another node has accepted must not fail here only because this machine is slower. */
const ACCEPTED_LOAD_MS = 10_000
/** Checked only between libraries, because compilation cannot be interrupted. */
const RESTORE_MS = 2000
const RESTORE_TIMEOUT =
  'ERR FUNCTION RESTORE timeout: the libraries take too long to load, and none was restored. Send them one by one with FUNCTION LOAD.'
const LIBRARY_MEMORY_EXCEEDED =
  "OOM command not allowed when function libraries would keep more than half of 'lua-memory-limit'. Keep large values in keys, or raise the limit."
/**
 * A run too short to reach the Lua engine's periodic interrupt check allocates little, so the heap is checked less
 * often.
 */
const SMALL_RUNS_PER_CHECK = 16
/** Allowance for garbage before a collection is forced to measure the live heap. */
const GARBAGE_BYTES = 32 * 2 ** 20

export class FunctionLibraries {
  readonly catalog = new OrderedCatalog({ onChanged: (...args) => this.#onCatalog(...args) })
  readonly #ports: LibraryPorts
  readonly #limits: ScriptLimits
  readonly #log: Log
  readonly #libraries = new Map<string, Library>()
  readonly #loaded = new Map<string, LoadedLibrary>()
  /** Libraries that failed to load, with the memory limit in effect at the time. */
  readonly #failures = new Map<string, { readonly error: string; readonly memoryBytesMax: number }>()
  /** Maps lowercase function names to libraries. */
  readonly #libraryNames = new Map<string, string>()
  #smallRunCount = 0
  /** The smallest heap size observed, excluding the memory known to be retained by loaded libraries. */
  #baseBytes = Number.POSITIVE_INFINITY

  constructor(ports: LibraryPorts, limits: ScriptLimits, log: Log) {
    this.#ports = ports
    this.#limits = limits
    this.#log = log
  }

  get count(): number {
    return this.#libraries.size
  }

  has(name: string): boolean {
    return this.#libraries.has(name)
  }

  get functionCount(): number {
    return this.#libraryNames.size
  }

  #keptBytesMax(): number {
    return this.#limits.memoryBytesMax / 2
  }

  /** Sorted by name, so that all nodes give the same order. */
  list(): Library[] {
    return [...this.#libraries.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Must not be called while a script is running on this thread, because the engine is not reentrant. */
  findFunction(name: string): Script | string | undefined {
    const key = name.toLowerCase()
    const libraryName = this.#libraryNames.get(key)
    if (libraryName === undefined) return undefined
    const library = this.#loaded.get(libraryName) ?? this.#loadAccepted(this.#libraries.get(libraryName)!)
    return typeof library === 'string' ? library : library.scripts.get(key)
  }

  /** Installs all libraries or none. Returns the error, if any. */
  install(sources: readonly string[], policy: InstallPolicy): string | undefined {
    const libraries = this.#loadAll(sources)
    if (typeof libraries === 'string') return libraries
    const conflict =
      conflictAmong(libraries) ?? (policy === 'FLUSH' ? undefined : this.#conflictOf(libraries, policy))
    if (conflict !== undefined) return conflict
    const existing = [...this.#libraries.values()]
    const replaced =
      policy === 'FLUSH' ? existing : libraries.flatMap(({ name }) => this.#libraries.get(name) ?? [])
    const moreKeptBytes = sum(libraries, keptBytesOf) - sum(replaced, keptBytesOf)
    if (moreKeptBytes > 0 && sum(existing, keptBytesOf) + moreKeptBytes > this.#keptBytesMax())
      return LIBRARY_MEMORY_EXCEEDED
    const freedBytes = policy === 'FLUSH' ? this.catalog.bytes : sum(replaced, bytesOf)
    if (!this.catalog.tryReserve(sum(libraries, bytesOf) - freedBytes)) return CATALOG_FULL
    if (policy === 'FLUSH') this.catalog.flush()
    for (const library of libraries) {
      this.catalog.put(library.name, library.source, library.contents)
      this.#keep(library)
    }
    return undefined
  }

  /** Checks heap growth after a function has run on this thread, since it may have added values to its library. */
  onRun(isSmall: boolean): void {
    if (isSmall && ++this.#smallRunCount % SMALL_RUNS_PER_CHECK !== 0) return
    const growthBytesMax = this.#limits.memoryBytesMax / 4
    if (this.#growthBytes('none') <= growthBytesMax + GARBAGE_BYTES) return
    // A large young generation alone can have that much garbage.
    if (this.#growthBytes('minor') <= growthBytesMax + GARBAGE_BYTES / 2) return
    const bytes = this.#growthBytes('major')
    if (bytes <= growthBytesMax) return
    this.#log.warning(
      'the heap has grown by more than a quarter of lua-memory-limit: function libraries are reloaded and their variables reset; keep state in keys',
      { bytes },
    )
    this.#unloadAll()
    this.#baseBytes = Number.POSITIVE_INFINITY
    this.#growthBytes('major')
  }

  #growthBytes(collection: Collection): number {
    const bytes = this.#ports.lua.engine().heapBytes(collection) - this.#limits.keptBytes
    this.#baseBytes = Math.min(this.#baseBytes, bytes)
    return bytes - this.#baseBytes
  }

  #loadAll(sources: readonly string[]): LoadedLibrary[] | string {
    const { monotonicUs } = this.#ports
    const deadlineUs = monotonicUs() + RESTORE_MS * 1000
    const libraries: LoadedLibrary[] = []
    let keptBytes = 0
    for (const source of sources) {
      if (libraries.length > 0 && monotonicUs() > deadlineUs) return RESTORE_TIMEOUT
      const library = this.#load(source)
      if (typeof library === 'string') return library
      keptBytes += keptBytesOf(library)
      if (keptBytes > this.#keptBytesMax()) return LIBRARY_MEMORY_EXCEEDED
      libraries.push(library)
    }
    return libraries
  }

  #loadAccepted({ contents, name, source }: Library): LoadedLibrary | string {
    const { memoryBytesMax } = this.#limits
    const failure = this.#failures.get(name)
    if (failure?.memoryBytesMax === memoryBytesMax) return failure.error
    const library =
      contents.keptBytes > this.#keptBytesMax() ? LIBRARY_MEMORY_EXCEEDED : this.#load(source, contents)
    if (typeof library !== 'string') return this.#keep(library)
    this.#log.warning('cannot load a function library of another node', { library: name, error: library })
    this.#failures.set(name, { error: library, memoryBytesMax })
    return library
  }

  /**
   * Runs a library's code, which registers its functions. For a replicated library, `accepted` is the result from the
   * originating node.
   */
  #load(source: string, accepted?: LibraryContents): LoadedLibrary | string {
    const shebang = readLibraryShebang(source)
    if (typeof shebang === 'string') return shebang
    const { body, name } = shebang
    const { lua, monotonicUs } = this.#ports
    let deadlineUs: number | undefined
    const loaded = lua.engine().loadLibrary(body, {
      // The same on every node, whatever it has loaded so far.
      limits: { ...this.#limits, keptBytes: this.#keptBytesMax() },
      isMeasured: accepted === undefined,
      log: (args) => logForScript(this.#log, args),
      interruption: () => {
        deadlineUs ??= monotonicUs() + (accepted === undefined ? LOAD_TIMEOUT_MS : ACCEPTED_LOAD_MS) * 1000
        return monotonicUs() > deadlineUs ? 'ERR FUNCTION LOAD timeout' : undefined
      },
    })
    if (typeof loaded === 'string') return loaded
    const { functions, keptBytes } = loaded
    if (functions.length === 0) return 'ERR No functions registered'
    const scripts = new Map<string, Script>(
      functions.toReversed().map((fn) => [fn.name.toLowerCase(), { ...fn, kind: 'FUNCTION', body }]),
    )
    return { name, source, scripts, contents: accepted ?? contentsOf(functions, keptBytes) }
  }

  /** Unloads the other libraries if this one does not fit, which can happen if the primary has a higher limit. */
  #keep(library: LoadedLibrary): LoadedLibrary {
    if (this.#limits.keptBytes + keptBytesOf(library) > this.#keptBytesMax()) this.#unloadAll()
    this.#loaded.set(library.name, library)
    this.#limits.keptBytes += keptBytesOf(library)
    if (this.#baseBytes === Number.POSITIVE_INFINITY) this.#growthBytes('none')
    return library
  }

  #unloadAll(): void {
    this.#loaded.clear()
    this.#limits.keptBytes = 0
  }

  #conflictOf(libraries: readonly Library[], policy: InstallPolicy): string | undefined {
    const duplicate = policy === 'APPEND' ? libraries.find(({ name }) => this.has(name)) : undefined
    if (duplicate !== undefined) return `ERR Library ${duplicate.name} already exists`
    const replaced = new Set(libraries.map(({ name }) => name))
    for (const { name } of libraries.flatMap(({ contents }) => contents.functions)) {
      const existing = this.#libraryNames.get(name.toLowerCase())
      if (existing !== undefined && !replaced.has(existing)) return `ERR Function ${name} already exists`
    }
    return undefined
  }

  #onCatalog(name: string, source: string | null, contents?: LibraryContents): void {
    for (const fn of this.#libraries.get(name)?.contents.functions ?? []) {
      const key = fn.name.toLowerCase()
      // The same change may have moved the function to another library.
      if (this.#libraryNames.get(key) === name) this.#libraryNames.delete(key)
    }
    this.#limits.keptBytes -= this.#loaded.get(name)?.contents.keptBytes ?? 0
    for (const map of [this.#libraries, this.#loaded, this.#failures]) map.delete(name)
    if (source === null || contents === undefined) return
    this.#libraries.set(name, { name, source, contents })
    for (const fn of contents.functions) this.#libraryNames.set(fn.name.toLowerCase(), name)
  }
}

/** Functions may share one long description here, but other nodes get a copy for each. */
function contentsOf(registered: readonly RegisteredFunction[], keptBytes: number): LibraryContents {
  const functions = registered.map(({ description, flags, name }) => ({ name, description, flags }))
  const textBytes = sum(functions, ({ description = '', name }) => name.length + description.length)
  return { functions, keptBytes: keptBytes + textBytes }
}

function keptBytesOf({ contents }: Library): number {
  return contents.keptBytes
}

function sum<Item>(items: readonly Item[], of: (item: Item) => number): number {
  return items.reduce((total, item) => total + of(item), 0)
}

function conflictAmong(libraries: readonly Library[]): string | undefined {
  const libraryNames = new Set<string>()
  const functionNames = new Set<string>()
  for (const { contents, name } of libraries) {
    if (libraryNames.has(name)) return `ERR Library '${name}' already exists`
    libraryNames.add(name)
    const duplicate = contents.functions.find((fn) => functionNames.has(fn.name.toLowerCase()))
    if (duplicate !== undefined) return `ERR Function ${duplicate.name} already exists`
    for (const fn of contents.functions) functionNames.add(fn.name.toLowerCase())
  }
  return undefined
}
