/**
 * Bundle [Door]: `npm run bundle`: compiles the program into a few files in dist/src, so that a node starts quickly.
 *
 * The Lua engine and its worker are CommonJS files: a node loads them in the middle of its first script.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { build } from 'esbuild'

const COMMON = {
  ...{ outdir: 'dist/src', outbase: 'src', bundle: true, platform: 'node', target: 'node20' },
  ...{ minifyWhitespace: true, minifySyntax: true, sourcemap: true, logLevel: 'warning' },
}
const BANNER = "import{createRequire as bundled}from'node:module';const require=bundled(import.meta.url);"
const IMPORT = /\bimport(?:[\w$ ,*{}]+from)?"[\w:/]+";/g
const EXPORT = 'export{runNode};'

/**
 * esbuild declares all classes and constants with `var`. At the top of a module, V8 reads such a variable anew at each use; inside
 * a function it knows that the variable never changes. That saves about 5 % of the processor time of a request.
 * Imports move to the line of the banner and leave spaces behind, so the source map stays right.
 */
function wrapInFunction(path) {
  const code = readFileSync(path, 'utf8').slice(BANNER.length)
  if (!code.includes(EXPORT)) throw new Error(`${path} must export only runNode`)
  const body = code
    .replace(IMPORT, ({ length }) => ' '.repeat(length))
    .replace(EXPORT, 'return{runNode}})();')
  writeFileSync(
    path,
    `${BANNER}${code.match(IMPORT).join('')}export const{runNode}=await(async function(){${body}`,
  )
}

await Promise.all([
  build({
    ...COMMON,
    entryPoints: ['src/main.ts', 'src/process/run-node.ts', 'src/process/command-line.ts'],
    format: 'esm',
    external: ['./process/run-node.js', './process/command-line.js'],
    define: { 'process.env.MSGPACKR_NATIVE_ACCELERATION_DISABLED': '"true"' },
    banner: { js: BANNER },
  }),
  build({
    ...COMMON,
    entryPoints: ['src/lua/index.ts', 'src/process/script-thread/worker.ts'],
    format: 'cjs',
    outExtension: { '.js': '.cjs' },
  }),
])
wrapInFunction('dist/src/process/run-node.js')
