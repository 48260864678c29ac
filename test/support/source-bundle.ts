/*
 * Compiles tests or the simulator, with the sources that they import, into single files.
 *
 * A bundle starts faster than the same sources under tsx, and a simulation takes two thirds of the time.
 */
import { readFile } from 'node:fs/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'

export const ALL_SLOTS = 16384
const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const SLOT_FILE = /[/\\]hash-slot\.ts$/
const SLOT_DECLARATION = `SLOT_COUNT = ${ALL_SLOTS}`

/** Sets the number of hash slots, and keeps `import.meta.url` at the source file, where relative paths start. */
function rewrite(slotCount: number): Plugin {
  return {
    name: 'rewrite',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, async ({ path }) => {
        let contents = await readFile(path, 'utf8')
        if (SLOT_FILE.test(path)) {
          if (!contents.includes(SLOT_DECLARATION)) throw new Error(`${path} must say "${SLOT_DECLARATION}"`)
          contents = contents.replace(SLOT_DECLARATION, `SLOT_COUNT = ${slotCount}`)
        }
        const url = JSON.stringify(pathToFileURL(path).href)
        return { contents: contents.replaceAll('import.meta.url', url), loader: 'ts' }
      })
    },
  }
}

/** `entries` and `folder` are paths from the root. Each entry `NAME.*` becomes `NAME.mjs` in the folder. */
export async function bundleSources(entries: string[], folder: string, slotCount: number): Promise<void> {
  await build({
    absWorkingDir: ROOT,
    entryPoints: entries,
    entryNames: '[name]',
    outdir: folder,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node20',
    sourcemap: true,
    sourcesContent: false,
    // "sideEffects": false in package.json would drop a test file, which is imported for its side effects alone.
    ignoreAnnotations: true,
    logLevel: 'warning',
    plugins: [rewrite(slotCount)],
  })
}
