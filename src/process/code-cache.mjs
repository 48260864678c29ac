/**
 * Code cache [Adapter]: loads a CommonJS bundle with the bytecode that the build has saved. A node then starts sooner, and does
 * not keep the memory of the parser. Without a cache for this version of Node.js, the bundle is loaded as usual.
 */
import { createRequire } from 'node:module'

const load = createRequire(import.meta.url)
const { existsSync, readFileSync, writeFileSync } = load('node:fs')
const { Script } = load('node:vm')

/** V8 refuses a cache that was made with other flags, but does not check the processor. */
function cachePathOf(path) {
  return `${path}.${process.version}-${process.platform}-${process.arch}.cache`
}

function run(path, cachedData) {
  const code = `(function(require,module,__filename){${readFileSync(path, 'latin1')}\n})`
  const script = new Script(code, { filename: path, cachedData })
  const module = {}
  script.runInThisContext()(createRequire(path), module, path)
  return { script, exports: module.exports }
}

/**
 * Call this after each change of the bundle, which must be ASCII: V8 compares only its length. V8 compiles a function at its
 * first call, so the cache holds the functions that `warmUp` has run.
 */
export async function saveCodeCache(path, warmUp) {
  const { script, exports } = run(path)
  await warmUp?.(await exports)
  writeFileSync(cachePathOf(path), script.createCachedData())
}

export function requireWithCodeCache(name) {
  const path = load.resolve(name)
  // Only the loader of Node.js reads source maps.
  const isMapped = process.sourceMapsEnabled && existsSync(`${path}.map`)
  if (isMapped || !existsSync(cachePathOf(path))) return load(path)
  return run(path, readFileSync(cachePathOf(path))).exports
}
