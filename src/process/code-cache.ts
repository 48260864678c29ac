/**
 * Code cache [Adapter]: loads a CommonJS bundle with the bytecode that `hypercache compile` has saved beside it. A node then starts
 * sooner, and does not keep the memory of the parser. Without a cache that fits, the bundle is loaded as usual.
 *
 * The package holds no cache: nobody could read from its sources what runs.
 */
import { createRequire } from 'node:module'

const load = createRequire(import.meta.url)
const { createHash } = process.getBuiltinModule('node:crypto')
const { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } = process.getBuiltinModule('node:fs')
const { basename, dirname, join } = process.getBuiltinModule('node:path')
const { Script } = process.getBuiltinModule('node:vm')

/** V8 refuses a cache that was made with other flags, but does not check the processor. */
const ENDING = `.${process.version}-${process.platform}-${process.arch}.cache`

/** V8 compares only the length of the source. The path counts too, because the cache holds it for stack traces. */
function cachePathOf(path: string, source: Buffer): string {
  return `${path}.${createHash('sha256').update(`${path}\0`).update(source).digest('hex').slice(0, 32)}${ENDING}`
}

/** The bundle must be ASCII. */
function run(path: string, source: Buffer, cachedData?: Buffer) {
  const code = `(function(require,module,__filename){${source.toString('latin1')}\n})`
  const script = new Script(code, { filename: path, ...(cachedData && { cachedData }) })
  const module: { exports?: unknown } = {}
  script.runInThisContext()(createRequire(path), module, path)
  return { script, exports: module.exports }
}

/** V8 compiles a function at its first call, so the cache holds the functions that `warmUp` has run. Returns its path. */
export async function saveCodeCache<Exports>(
  name: string,
  warmUp?: (exports: Exports) => Promise<void>,
): Promise<string> {
  const path = load.resolve(name)
  const source = readFileSync(path)
  const { script, exports } = run(path, source)
  await warmUp?.((await exports) as Exports)
  for (const old of readdirSync(dirname(path)))
    if (old.startsWith(`${basename(path)}.`) && old.endsWith(ENDING)) rmSync(join(dirname(path), old))
  const cachePath = cachePathOf(path, source)
  writeFileSync(cachePath, script.createCachedData())
  return cachePath
}

export function requireWithCodeCache(name: string): unknown {
  const path = load.resolve(name)
  // Only the loader of Node.js reads source maps.
  if (process.sourceMapsEnabled && existsSync(`${path}.map`)) return load(path)
  const source = readFileSync(path)
  let cachedData: Buffer
  try {
    cachedData = readFileSync(cachePathOf(path, source))
  } catch {
    // There is none, or this user may not read it.
    return load(path)
  }
  return run(path, source, cachedData).exports
}
