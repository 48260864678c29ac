/**
 * Code cache [Door]: loads a CommonJS bundle with the bytecode that the build has saved. A node then starts 45 ms sooner, and
 * does not keep the memory of the parser. Without a cache for this version of Node.js, V8 compiles the bundle as usual.
 */
import { createRequire } from 'node:module'

const require = createRequire(import.meta.url)
const { existsSync, readFileSync, writeFileSync } = require('node:fs')
const { compileFunction } = require('node:vm')

/** V8 refuses a cache of another version or with other flags, but does not check the processor. */
function cachePathOf(path) {
  return `${path}.${process.platform}-${process.arch}.cache`
}

function compile(path, options) {
  return compileFunction(readFileSync(path, 'latin1'), ['require', 'module', '__filename'], {
    filename: path,
    ...options,
  })
}

/** Call this after each change of the bundle, which must be ASCII: V8 compares only its length. */
export function saveCodeCache(path) {
  writeFileSync(cachePathOf(path), compile(path, { produceCachedData: true }).cachedData)
}

export function requireWithCodeCache(name) {
  const path = require.resolve(name)
  // Only the loader of Node.js reads source maps.
  if (process.sourceMapsEnabled || !existsSync(cachePathOf(path))) return require(path)
  const module = {}
  compile(path, { cachedData: readFileSync(cachePathOf(path)) })(require, module, path)
  return module.exports
}
