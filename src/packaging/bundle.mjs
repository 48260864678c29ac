/**
 * Bundle [Adapter]: `npm run bundle`: compiles the program and the packages it uses into a few files in dist/src. So a node starts
 * quickly, and an installation needs nothing else.
 *
 * The Lua engine and its worker are CommonJS files: a node loads them in the middle of its first script. The node is CommonJS
 * too, because Node.js 20 has no code cache for ES modules. `hypercache start` and the library load the same files.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { build } from 'esbuild'
import { billOfMaterials, licenceOf, packageFoldersOf } from './bundled-packages.mjs'
import { buildInChunks, buildWhole } from './chunks.mjs'
import { plainFields } from './plain-fields.mjs'

const COMMON = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  metafile: true,
  minifyWhitespace: true,
  minifySyntax: true,
  sourcemap: true,
  logLevel: 'warning',
  // Native code is left out, so the package runs on every platform.
  external: ['msgpackr-extract'],
  define: { 'process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED': '"true"' },
}
const FOLDERS = { outdir: 'dist/src', outbase: 'src' }
const MODULE = { outExtension: { '.js': '.mjs' } }
const WITH_REQUIRE = {
  supported: { 'dynamic-import': false },
  define: { ...COMMON.define, 'import.meta.url': '__filename' },
}
const COMMON_JS = { ...WITH_REQUIRE, format: 'cjs', outExtension: { '.js': '.cjs' } }

const NODE_FOLDER = 'dist/src/process'
const NODE_ENTRY = `export { runNode } from './src/process/run-node.ts'
export { startMesh, startNode } from './src/embedding/start.ts'`
const COMMANDS_ENTRY = "export { runCommand } from './src/process/command-line.ts'"
const NODE_LOADER = `import { requireWithCodeCache } from './code-cache.ts'
const node = requireWithCodeCache('./run-node.cjs')
export const runNode = async (argv) => (await node).runNode(argv)
export const startNode = async (options) => (await node).startNode(options)
export const startMesh = async (options) => (await node).startMesh(options)`
/** Packages that a node loads at its first scrape, or when tracing is on. */
const LATE_PACKAGES = {
  'prom-client': '../packages/prom-client.cjs',
  '@opentelemetry/api': '../packages/opentelemetry-api.cjs',
}
const ASSETS = 'src/http/page/assets'

/** Leaves these imports out of a bundle, and points them to other compiled files. */
function linkedTo(files) {
  const filter = new RegExp(`^(?:${Object.keys(files).join('|')})$`)
  const link = ({ kind, path }) =>
    kind === 'entry-point' ? undefined : { path: files[path], external: true }
  return { plugins: [{ name: 'link', setup: ({ onResolve }) => onResolve({ filter }, link) }] }
}

/** The entry points of the library, for `import` or for `require`. */
function library(format, extension) {
  const loader = `process/load-node.${extension}`
  const links = { './embedding/start.ts': `./${loader}`, './client/index.ts': `./client/index.${extension}` }
  return [
    { ...format, ...FOLDERS, ...linkedTo(links), entryPoints: ['src/index.ts', 'src/client/index.ts'] },
    { ...format, entryPoints: ['gossip/index.ts'], outfile: `dist/src/gossip/index.${extension}` },
    { ...format, stdin: { contents: NODE_LOADER, resolveDir: 'src/process' }, outfile: `dist/src/${loader}` },
  ]
}

const NODE = {
  ...COMMON,
  ...WITH_REQUIRE,
  plugins: [...linkedTo(LATE_PACKAGES).plugins, plainFields],
  outdir: NODE_FOLDER,
  alias: { assert: './src/packaging/late-assert.cjs' },
}
const BUNDLES = [
  {
    ...FOLDERS,
    ...linkedTo({
      './process/run-node.js': './process/load-node.cjs',
      './process/command-line.js': './process/command-line.cjs',
    }),
    format: 'cjs',
    entryPoints: ['src/main.ts'],
  },
  { ...COMMON_JS, ...FOLDERS, entryPoints: ['src/lua/index.ts', 'src/process/script-thread/worker.ts'] },
  ...Object.entries(LATE_PACKAGES).map(([name, file]) => ({
    ...COMMON_JS,
    ...linkedTo(LATE_PACKAGES),
    entryPoints: [name],
    outfile: resolve(NODE_FOLDER, file),
  })),
  // The package has no source maps, and test runners warn about a link to a missing one.
  ...[...library(MODULE, 'mjs'), ...library(COMMON_JS, 'cjs')].map((one) => ({ ...one, sourcemap: false })),
]

// Files of earlier builds would be packed.
rmSync('dist/src', { recursive: true, force: true })
const results = await Promise.all(BUNDLES.map((bundle) => build({ ...COMMON, ...bundle })))
results.push(await buildInChunks('run-node', NODE_ENTRY, NODE))
results.push(await buildWhole('command-line', COMMANDS_ENTRY, NODE))
// main.js is CommonJS, because the loader of ES modules would add 10 ms to each start.
writeFileSync('dist/src/package.json', '{ "type": "commonjs", "sideEffects": false }\n')
const packages = packageFoldersOf(results.flatMap(({ metafile }) => Object.keys(metafile.inputs)))
writeFileSync('dist/LICENSES.txt', packages.map(licenceOf).join('\n'))
writeFileSync('dist/bom.cdx.json', billOfMaterials(packages))
if (existsSync(ASSETS)) cpSync(ASSETS, `dist/${ASSETS}`, { recursive: true })
// For nodes that start from this folder. The package leaves the cache out.
execFileSync(process.execPath, ['dist/src/main.js', 'compile'], { stdio: ['ignore', 'ignore', 'inherit'] })
