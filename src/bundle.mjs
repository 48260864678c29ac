/**
 * Bundle [Door]: `npm run bundle`: compiles the program into a few files in dist/src, so that a node starts quickly.
 *
 * The Lua engine and its worker are CommonJS files: a node loads them in the middle of its first script. The node is a CommonJS
 * file too, because Node.js 20 has no code cache for ES modules.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { build } from 'esbuild'
import { saveCodeCache } from './process/code-cache.mjs'

const COMMON = {
  ...{ bundle: true, platform: 'node', target: 'node20', format: 'esm' },
  ...{ minifyWhitespace: true, minifySyntax: true, sourcemap: true, logLevel: 'warning' },
  define: { 'process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED': '"true"' },
}
const FOLDERS = { outdir: 'dist/src', outbase: 'src' }
const NODE = resolve('dist/src/process/run-node.cjs')
const NODE_LOADER = `import { requireWithCodeCache } from './code-cache.mjs'
export const { runNode } = await requireWithCodeCache('./run-node.cjs')`
const IMPORT = /\bimport(?:(?:\*as)?([\w$ ,{}]+)from)?("[\w:/]+");/g
const EXPORT = 'export{runNode};'

/**
 * esbuild makes no CommonJS of a module with `await` at its top, so the module becomes an asynchronous function. That also saves
 * about 5 % of the processor time of a request: inside a function V8 knows that a `var` never changes.
 * Imports move to the first line and leave spaces behind, so the source map stays right.
 */
function asCommonJs(code) {
  if (!code.includes(EXPORT)) throw new Error('run-node.ts must export only runNode')
  if (/\P{ASCII}/u.test(code)) throw new Error('the bundle must be ASCII: use escapes in regular expressions')
  const requires = [...code.matchAll(IMPORT)].map(([, names = '{}', name]) => {
    return `var ${names.replaceAll(' as ', ':')}=require(${name});`
  })
  const body = code
    .replace(IMPORT, ({ length }) => ' '.repeat(length))
    .replace(EXPORT, 'return{runNode}})();')
  return `'use strict';module.exports=(async function(){${requires.join('')}${body}`
}

await Promise.all([
  build({
    ...COMMON,
    ...FOLDERS,
    entryPoints: ['src/main.ts', 'src/process/command-line.ts'],
    external: ['./process/run-node.js', './process/command-line.js'],
    banner: {
      js: "import{createRequire as bundled}from'node:module';const require=bundled(import.meta.url);",
    },
  }),
  build({
    ...COMMON,
    entryPoints: ['src/process/run-node.ts'],
    outfile: NODE,
    // A node loads prom-client at its first scrape.
    external: ['prom-client'],
    supported: { 'dynamic-import': false },
    define: { ...COMMON.define, 'import.meta.url': '__filename' },
    banner: { js: '// Made by bundle.mjs' },
  }),
  build({
    ...COMMON,
    stdin: { contents: NODE_LOADER, resolveDir: 'src/process' },
    outfile: 'dist/src/process/run-node.js',
  }),
  build({
    ...COMMON,
    ...FOLDERS,
    entryPoints: ['src/lua/index.ts', 'src/process/script-thread/worker.ts'],
    format: 'cjs',
    outExtension: { '.js': '.cjs' },
  }),
])
writeFileSync(NODE, asCommonJs(readFileSync(NODE, 'utf8')))
saveCodeCache(NODE)
