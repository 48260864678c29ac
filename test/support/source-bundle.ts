/*
 * Compiles tests or the simulator, with the sources that they import, into single files.
 *
 * A bundle starts faster than the same sources under tsx, and a simulation takes two thirds of the time.
 */
import { readFile } from 'node:fs/promises'
import { relative } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'
import { withPlainFields } from '../../src/packaging/plain-fields.mjs'

export const ALL_SLOTS = 16384
const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** Up to here a store also grows by 2 MB instead of 64. Each large block starts a garbage collection: a third of a short run. */
const TINY_SLOTS = 32

/** Sets the number of hash slots, and rewrites fields as the package does. `import.meta.url` stays at the source file. */
function rewrite(slotCount: number): Plugin {
  return {
    name: 'rewrite',
    setup({ onLoad }) {
      onLoad({ filter: /\.ts$/ }, async ({ path }) => {
        let contents = await readFile(path, 'utf8')
        const replace = (file: RegExp, text: string, newText: string): void => {
          if (!file.test(path)) return
          if (!contents.includes(text)) throw new Error(`${path} must say "${text}"`)
          contents = contents.replace(text, newText)
        }
        replace(/[/\\]hash-slot\.ts$/, `SLOT_COUNT = ${ALL_SLOTS}`, `SLOT_COUNT = ${slotCount}`)
        if (slotCount <= TINY_SLOTS)
          replace(/memory[/\\]pages\.ts$/, '#add(segment, SEGMENT_BYTES)', '#add(segment, 2 ** 21)')
        const url = JSON.stringify(pathToFileURL(path).href)
        return {
          contents: withPlainFields(relative(ROOT, path), contents).replaceAll('import.meta.url', url),
          loader: 'ts',
        }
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
