/*
 * Compiles tests or the simulator, with the sources that they import, into single files.
 *
 * A bundle starts faster than the same sources under tsx, and a simulation takes two thirds of the time.
 */
import { readFile } from 'node:fs/promises'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, type Plugin, transform } from 'esbuild'

export const ALL_SLOTS = 16384
const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** Runs with this few slots also use small arena segments. Each 64 MB allocation triggers a GC, which would dominate a short run. */
const TINY_SLOTS = 32
const TINY_SEGMENT_BYTES = 2 ** 21

/** Keeps `import.meta.url` pointing at each source file, so that relative paths still resolve. */
const sourceUrls: Plugin = {
  name: 'source-urls',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8')
      if (!source.includes('import.meta.url')) return undefined
      const { code } = await transform(source, {
        loader: 'ts',
        sourcefile: path,
        sourcemap: 'inline',
        define: { 'import.meta.url': JSON.stringify(pathToFileURL(path).href) },
      })
      return { contents: code }
    })
  },
}

/** Paths are relative to the repository root. Each entry point `NAME.*` becomes `NAME.mjs` in `directory`. */
export async function bundleSources(entries: string[], directory: string, slotCount: number): Promise<void> {
  await build({
    absWorkingDir: ROOT,
    entryPoints: entries,
    entryNames: '[name]',
    outdir: directory,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node26',
    sourcemap: true,
    sourcesContent: false,
    // "sideEffects": false in package.json would drop a test file, which is imported for its side effects alone.
    ignoreAnnotations: true,
    logLevel: 'warning',
    plugins: [sourceUrls],
    define: {
      // Removes a `require` that would add a second, unused Lua engine to every bundle.
      BUILD_COMMONJS: 'undefined',
      BUILD_SLOT_COUNT: String(slotCount),
      BUILD_SEGMENT_BYTES: String(slotCount <= TINY_SLOTS ? TINY_SEGMENT_BYTES : undefined),
    },
  })
}
