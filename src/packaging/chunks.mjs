/**
 * Chunks [Adapter]: compiles a program into CommonJS files of limited size, which are all loaded at its start.
 *
 * V8 needs six times the size of a file to parse it, and the C library keeps that memory. Each chunk uses it again.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { build } from 'esbuild'

const CHUNK_BYTES = 400_000
const IMPORT = /\bimport(?:(?:\*as)?([\w$ ,{}]+)from)?("[\w:/.-]+");/g
const EXPORT = /\bexport(\{[\w$ ,]+\});/
/** Test runners replace the global timers by fake ones, with which an embedded node would stand still. */
const REAL_TIMERS =
  "var{setTimeout,clearTimeout,setInterval,clearInterval,setImmediate,clearImmediate}=require('node:timers'),{performance}=require('node:perf_hooks');"

/**
 * esbuild makes no CommonJS of chunks, nor of a module with `await` at its top, so each becomes an asynchronous function. That also
 * saves about 5 % of the processor time of a request: inside a function V8 knows that a `var` never changes.
 * Imports move to the first line and leave spaces behind, so the source map stays right.
 */
function asCommonJs(code) {
  if (!EXPORT.test(code)) throw new Error('each chunk must export something')
  if (/\P{ASCII}/u.test(code)) throw new Error('the bundle must be ASCII: use escapes in regular expressions')
  const requires = [...code.matchAll(IMPORT)].map(([, names = '{}', name]) => {
    return `var ${names.replaceAll(' as ', ':')}=${name.startsWith('"./') ? 'await ' : ''}require(${name});`
  })
  const body = code
    .replace(IMPORT, ({ length }) => ' '.repeat(length))
    .replace(EXPORT, (_, names) => `return${names.replace(/([\w$]+) as ([\w$]+)/g, '$2:$1')}})();`)
  return `'use strict';${REAL_TIMERS}module.exports=(async function(){${requires.join('')}${body}`
}

/** Each file comes after those that it imports. */
function inOrder(inputs, path, seen = new Set()) {
  if (seen.has(path) || inputs[path] === undefined) return []
  seen.add(path)
  return [...inputs[path].imports.flatMap((one) => inOrder(inputs, one.path, seen)), path]
}

/** esbuild makes a chunk of the files that the same entry points import. So each cut is an entry point that imports all files before it. */
function cutsOf({ inputs, outputs }) {
  const output = Object.values(outputs).find(({ entryPoint }) => entryPoint !== undefined)
  const cuts = {}
  let imports = ''
  let bytes = 0
  for (const path of inOrder(inputs, output.entryPoint)) {
    const bytesInOutput = output.inputs[path]?.bytesInOutput ?? 0
    bytes += bytesInOutput
    // A package stays whole, in the chunk of its first user.
    if (!path.endsWith('.ts')) continue
    if (/^export (?:let|var) /m.test(readFileSync(path, 'utf8')))
      throw new Error(`${path} exports a variable, whose changes other chunks would miss: export a function`)
    if (bytes > CHUNK_BYTES) {
      cuts[`cut-${Object.keys(cuts).length}`] = imports
      bytes = bytesInOutput
    }
    imports += `import './${path}'\n`
  }
  return cuts
}

function buildFrom(entries, options) {
  const setup = ({ onLoad, onResolve }) => {
    onResolve({ filter: /^entry:/ }, ({ path }) => ({ path: path.split(':')[1], namespace: 'entry' }))
    onLoad({ filter: /^/, namespace: 'entry' }, ({ path }) => ({ contents: entries[path], resolveDir: '.' }))
  }
  return build({
    ...options,
    entryPoints: Object.keys(entries).map((name) => ({ in: `entry:${name}`, out: name })),
    plugins: [{ name: 'entries', setup }, ...options.plugins],
    splitting: true,
    chunkNames: 'chunk-[hash]',
    outExtension: { '.js': '.cjs' },
    banner: { js: '// Made by bundle.mjs' },
    logOverride: { 'ignored-bare-import': 'silent' },
    write: false,
  })
}

/** `contents`: the text of the entry point. */
export async function buildInChunks(name, contents, options) {
  const whole = await buildFrom({ [name]: contents }, { ...options, sourcemap: false })
  return write(await buildFrom({ ...cutsOf(whole.metafile), [name]: contents }, options))
}

/** The same in one file. A node would load the chunks of any program in its folder. */
export async function buildWhole(name, contents, options) {
  return write(await buildFrom({ [name]: contents }, options))
}

function write(result) {
  for (const { path, text } of result.outputFiles)
    if (!basename(path).startsWith('cut-'))
      writeFileSync(path, path.endsWith('.map') ? text : asCommonJs(text))
  return result
}
