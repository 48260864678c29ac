/**
 * `npm run bundle`: compiles the sources into a few files in dist/src, because loading 800 modules would dominate startup time.
 *
 * The server is CommonJS so that `require` and `import` share one copy, and so that it can load the Lua engine synchronously in the
 * middle of a command.
 */
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'
import { billOfMaterials, licenseOf, packageDirectoriesOf } from './bundled-packages.mjs'

const ASSETS = 'src/http/page/assets'
/** Loaded on first use, from node_modules. The dependencies that every start needs are inlined. */
const EXTERNAL_PACKAGES = ['@opentelemetry/api', 'commander', 'prom-client']

const ES_MODULE = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  metafile: true,
  minifyWhitespace: true,
  minifySyntax: true,
  logLevel: 'warning',
  // msgpackr's optional native add-on is never loaded.
  external: [...EXTERNAL_PACKAGES, 'msgpackr-extract'],
  // msgpackr omits the prefix, which Deno requires outside of node_modules.
  alias: { module: 'node:module' },
  define: {
    'process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED': '"true"',
    BUILD_SLOT_COUNT: 'undefined',
    BUILD_SEGMENT_BYTES: 'undefined',
  },
}
const COMMON_JS = {
  ...ES_MODULE,
  format: 'cjs',
  supported: { 'dynamic-import': false },
  define: { ...ES_MODULE.define, BUILD_COMMONJS: 'true', 'import.meta.url': '__filename' },
}
const PROGRAM = { ...COMMON_JS, sourcemap: true }

/** `links` maps import paths that must not be inlined to the bundles that provide them. */
function bundle(entryPoint, output, options, links = {}) {
  const resolveLink = ({ path }) => (path in links ? { path: links[path], external: true } : undefined)
  const linker = { name: 'link', setup: ({ onResolve }) => onResolve({ filter: /\.ts$/ }, resolveLink) }
  const plugins = Object.keys(links).length > 0 ? [linker] : []
  return build({ plugins, ...options, entryPoints: [entryPoint], outfile: `dist/src/${output}` })
}

function bundleLibrary(options, extension) {
  return [
    bundle('src/index.ts', `index.${extension}`, options, {
      './server.ts': './process/server.cjs',
      './client/index.ts': `./client/index.${extension}`,
    }),
    bundle('src/client/index.ts', `client/index.${extension}`, options),
    bundle('gossip/index.ts', `gossip/index.${extension}`, options),
  ]
}

// Stale files from an earlier build would end up in the package.
rmSync('dist/src', { recursive: true, force: true })
const results = await Promise.all([
  bundle('src/main.ts', 'main.js', PROGRAM, {
    './server.ts': './process/server.cjs',
    './process/command-line.ts': './process/command-line.cjs',
  }),
  bundle('src/server.ts', 'process/server.cjs', { ...PROGRAM, inject: ['src/packaging/real-timers.mjs'] }),
  bundle('src/process/command-line.ts', 'process/command-line.cjs', PROGRAM),
  bundle('src/process/script-thread/worker.ts', 'process/script-thread/worker.cjs', PROGRAM),
  bundle('src/lua/index.ts', 'lua/index.cjs', PROGRAM),
  ...bundleLibrary(ES_MODULE, 'mjs'),
  ...bundleLibrary(COMMON_JS, 'cjs'),
])
writeFileSync('dist/src/package.json', '{ "type": "commonjs", "sideEffects": false }\n')
cpSync(ASSETS, `dist/${ASSETS}`, { recursive: true })

const packages = packageDirectoriesOf(results.flatMap(({ metafile }) => Object.keys(metafile.inputs)))
writeFileSync('dist/LICENSES.txt', packages.map(licenseOf).join('\n'))
writeFileSync('dist/bom.cdx.json', billOfMaterials(packages))
