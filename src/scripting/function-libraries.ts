/**
 * Function libraries [Machine]: the libraries of FUNCTION LOAD and their functions. The catalog holds the source texts; a library
 * from another node is compiled when a function is next looked up. A string result is an error reply.
 */
import type { Log } from '../log/log.ts'
import type { ScriptLimits } from '../lua/redis/host.ts'
import { CATALOG_FULL, Catalog, type CatalogEntry, memoryOf } from './catalog.ts'
import type { LuaPorts, Script } from './script.ts'
import { logForScript } from './script-log.ts'
import { readLibraryShebang } from './shebang.ts'

export interface LibraryFunction extends Script {
  readonly library: string
  readonly description: string | undefined
}

export interface Library {
  readonly name: string
  readonly source: string
  readonly functions: readonly LibraryFunction[]
}

/** What happens to the present libraries: all stay, those with the same names are replaced, or all are removed. */
export type InstallPolicy = 'APPEND' | 'REPLACE' | 'FLUSH'

interface LibraryPorts {
  readonly lua: LuaPorts
  monotonicUs(): number
}

/** As in Redis. */
const LOAD_MS = 500
/** A library that another node has accepted must not fail here only because this machine is slower. */
const ACCEPTED_LOAD_MS = 10_000

export class FunctionLibraries {
  readonly catalog = new Catalog({ onChanged: (name, source) => this.#onCatalog(name, source) })
  readonly #ports: LibraryPorts
  readonly #limits: ScriptLimits
  readonly #log: Log
  readonly #compiled = new Map<string, Library>()
  /** Source texts by library name. */
  readonly #uncompiled = new Map<string, string>()
  /** By name in lower case. Two nodes can accept the same function name at the same time: the first library by name wins. */
  readonly #functions = new Map<string, LibraryFunction[]>()

  constructor(ports: LibraryPorts, limits: ScriptLimits, log: Log) {
    this.#ports = ports
    this.#limits = limits
    this.#log = log
  }

  get count(): number {
    return this.#compiled.size + this.#uncompiled.size
  }

  has(name: string): boolean {
    return this.#compiled.has(name) || this.#uncompiled.has(name)
  }

  /** Counts only compiled libraries. */
  get functionCount(): number {
    return this.#functions.size
  }

  /** Sorted by name, so that all nodes give the same order. */
  list(): Library[] {
    this.compileAll()
    return [...this.#compiled.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  findFunction(name: string): LibraryFunction | undefined {
    if (this.#uncompiled.size > 0) this.compileAll()
    return this.#functions.get(name.toLowerCase())?.[0]
  }

  /** Runs the code of a library, which registers its functions. Nothing is installed. */
  compile(source: string, limitMs = LOAD_MS): Library | string {
    const shebang = readLibraryShebang(source)
    if (typeof shebang === 'string') return shebang
    const { body, name } = shebang
    const { lua, monotonicUs } = this.#ports
    let deadlineUs: number | undefined
    const registered = lua.engine().loadLibrary(body, {
      limits: this.#limits,
      log: (args) => logForScript(this.#log, args),
      interruption: () => {
        deadlineUs ??= monotonicUs() + limitMs * 1000
        return monotonicUs() > deadlineUs ? 'ERR FUNCTION LOAD timeout' : undefined
      },
    })
    if (typeof registered === 'string') return registered
    if (registered.length === 0) return 'ERR No functions registered'
    const functions = registered.map(
      (one): LibraryFunction => ({ ...one, kind: 'FUNCTION', body, library: name }),
    )
    return { name, source, functions }
  }

  /** Installs all libraries or none. Returns the entries for the other nodes. */
  install(libraries: readonly Library[], policy: InstallPolicy, nowMs: number): CatalogEntry[] | string {
    this.compileAll()
    const conflict =
      conflictAmong(libraries) ?? (policy === 'FLUSH' ? undefined : this.#conflictOf(libraries, policy))
    if (conflict !== undefined) return conflict
    const replaced = libraries.flatMap(({ name }) => this.#compiled.get(name) ?? [])
    const freedBytes = policy === 'FLUSH' ? this.catalog.bytes : bytesOf(replaced)
    if (!this.catalog.tryReserve(bytesOf(libraries) - freedBytes)) return CATALOG_FULL
    if (policy === 'FLUSH') this.catalog.flush(nowMs)
    return libraries.map((library) => {
      const entry = this.catalog.put(library.name, library.source, nowMs)
      this.#register(library)
      return entry
    })
  }

  #conflictOf(libraries: readonly Library[], policy: InstallPolicy): string | undefined {
    const taken = policy === 'APPEND' ? libraries.find(({ name }) => this.has(name)) : undefined
    if (taken !== undefined) return `ERR Library ${taken.name} already exists`
    const replaced = new Set(libraries.map(({ name }) => name))
    for (const { name } of libraries.flatMap(({ functions }) => functions)) {
      const present = this.findFunction(name)
      if (present !== undefined && !replaced.has(present.library))
        return `ERR Function ${name} already exists`
    }
    return undefined
  }

  /** Must not be called while a script runs in this thread: runs of the engine do not nest. */
  compileAll(): void {
    for (const [name, source] of this.#uncompiled) {
      const library = this.compile(source, ACCEPTED_LOAD_MS)
      if (typeof library === 'string') {
        this.#log.warning('cannot load a function library of another node', { library: name, error: library })
      }
      this.#register({ name, source, functions: typeof library === 'string' ? [] : library.functions })
    }
  }

  #register(library: Library): void {
    this.#uncompiled.delete(library.name)
    this.#compiled.set(library.name, library)
    for (const one of library.functions) {
      const key = one.name.toLowerCase()
      const all = [...(this.#functions.get(key) ?? []), one]
      this.#functions.set(
        key,
        all.sort((a, b) => (a.library < b.library ? -1 : 1)),
      )
    }
  }

  #onCatalog(name: string, source: string | null): void {
    for (const one of this.#compiled.get(name)?.functions ?? []) {
      const key = one.name.toLowerCase()
      const others = this.#functions.get(key)!.filter((other) => other !== one)
      if (others.length === 0) this.#functions.delete(key)
      else this.#functions.set(key, others)
    }
    this.#compiled.delete(name)
    if (source === null) this.#uncompiled.delete(name)
    else this.#uncompiled.set(name, source)
  }
}

function bytesOf(libraries: readonly Library[]): number {
  return libraries.reduce((sum, { source }) => sum + memoryOf(source), 0)
}

function conflictAmong(libraries: readonly Library[]): string | undefined {
  const libraryNames = new Set<string>()
  const functionNames = new Set<string>()
  for (const { functions, name } of libraries) {
    if (libraryNames.has(name)) return `ERR Library '${name}' already exists`
    libraryNames.add(name)
    const taken = functions.find((one) => functionNames.has(one.name.toLowerCase()))
    if (taken !== undefined) return `ERR Function ${taken.name} already exists`
    for (const one of functions) functionNames.add(one.name.toLowerCase())
  }
  return undefined
}
