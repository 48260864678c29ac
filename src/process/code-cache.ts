/**
 * Code cache [Adapter]: loads a CommonJS bundle with the bytecode that `hypercache compile` has saved beside it. A node then starts
 * sooner, and does not keep the memory of the parser. Without a cache that fits, the bundle is compiled from its text.
 *
 * The package holds no cache: nobody could read from its sources what runs.
 */
import { createRequire } from 'node:module'

const load = createRequire(import.meta.url)
const { createHash } = process.getBuiltinModule('node:crypto')
const { closeSync, existsSync, openSync, readdirSync, readSync, rmSync, statSync, writeFileSync } =
  process.getBuiltinModule('node:fs')
const { basename, dirname, join } = process.getBuiltinModule('node:path')
const { Script } = process.getBuiltinModule('node:vm')

type Compiled = InstanceType<typeof Script>
type SourceFile = { readonly path: string; readonly code: string }

/** The other files of a bundle, which lie beside its entry point (chunks.mjs). */
const CHUNK = /^chunk-\w+\.cjs$/
/** V8 refuses a cache that was made with other flags, but does not check the processor. */
const ENDING = `.${process.version}-${process.platform}-${process.arch}.cache`

/** The memory is resizable, so that `free` returns it at once. An idle node would keep these megabytes until its first collection. */
function read(paths: readonly string[], before = '', after = '') {
  const bounds = [0]
  for (const path of paths) bounds.push(bounds.at(-1)! + before.length + statSync(path).size + after.length)
  const length = bounds.at(-1)!
  const memory = new ArrayBuffer(length, { maxByteLength: length })
  const bytes = Buffer.from(memory, 0, length)
  for (const [i, path] of paths.entries()) {
    const end = bounds[i + 1]! - after.length
    const file = openSync(path, 'r')
    try {
      let at = bounds[i]! + bytes.write(before, bounds[i]!)
      for (let count = 1; count > 0 && at < end; at += count)
        count = readSync(file, bytes, at, end - at, null)
      bytes.write(after, at)
    } finally {
      closeSync(file)
    }
  }
  return { bounds, bytes, free: () => memory.resize(0) }
}

/** The files must be ASCII. They are wrapped here, because joining strings would copy them. */
function readBundle(entry: string, isSaving: boolean) {
  const names = readdirSync(dirname(entry))
  const pathOf = (name: string): string => join(dirname(entry), name)
  const caches = names.filter((name) => name.endsWith(ENDING)).map(pathOf)
  const paths = [entry, ...names.filter((name) => CHUNK.test(name)).map(pathOf)]
  const { bounds, bytes, free } = read(paths, '(function(require,module,__filename){', '\n})')
  // V8 compares only the length of the source. The path counts too, because the cache holds it for stack traces.
  const needsHash = isSaving || caches.length > 0
  const hash = needsHash ? createHash('sha256').update(`${entry}\0`).update(bytes).digest('hex') : ''
  // One long string lies outside the heap of V8. Several short ones would make its young generation grow for good.
  const text = bytes.toString('latin1')
  free()
  const files = paths.map((path, i) => ({
    path,
    code: text.slice(bounds[i], bounds[i + 1]),
    cachePath: `${path}.${hash.slice(0, 32)}${ENDING}`,
  }))
  return { caches, files }
}

function compile({ code, path }: SourceFile, cachePath?: string): Compiled {
  let cache: ReturnType<typeof read> | undefined
  try {
    if (cachePath !== undefined) cache = read([cachePath])
  } catch {
    // This user may not read it.
  }
  const script = new Script(code, { filename: path, ...(cache && { cachedData: cache.bytes }) })
  cache?.free()
  return script
}

/** Returns the exports of the first file. Each of the others runs when it is first required. */
function run(files: readonly SourceFile[], scripts: readonly Compiled[]): unknown {
  const names = files.map(({ path }) => `./${basename(path)}`)
  const modules: { exports?: unknown }[] = []
  const requireOther = createRequire(files[0]!.path)
  const requireAny = (name: string): unknown => {
    const i = names.indexOf(name)
    if (i === -1) return process.getBuiltinModule(name) ?? requireOther(name)
    if (modules[i] === undefined) {
      modules[i] = {}
      scripts[i]!.runInThisContext()(requireAny, modules[i], files[i]!.path)
    }
    return modules[i].exports
  }
  return requireAny(names[0]!)
}

/** V8 compiles a function at its first call, so the caches hold the functions that `warmUp` has run. Returns the path of the first. */
export async function saveCodeCache<Exports>(
  name: string,
  warmUp?: (exports: Exports) => Promise<void>,
): Promise<string> {
  const { caches, files } = readBundle(load.resolve(name), true)
  const scripts = files.map((file) => compile(file))
  const exports = await run(files, scripts)
  await warmUp?.(exports as Exports)
  for (const old of caches) rmSync(old)
  for (const [i, { cachePath }] of files.entries()) writeFileSync(cachePath, scripts[i]!.createCachedData())
  return files[0]!.cachePath
}

export function requireWithCodeCache(name: string): unknown {
  const entry = load.resolve(name)
  // Only the loader of Node.js reads source maps.
  if (process.sourceMapsEnabled && existsSync(`${entry}.map`)) return load(entry)
  // The loader of Node.js would read the text into the heap of the C library, which then keeps megabytes of free memory.
  const { caches, files } = readBundle(entry, false)
  const scripts = files.map((file) =>
    compile(file, caches.includes(file.cachePath) ? file.cachePath : undefined),
  )
  return run(files, scripts)
}
