#!/usr/bin/env node
/**
 * The `hypercache` executable. The server and the CLI are separate bundles, so neither pays for loading the other.
 *
 * Exit codes: 0 after a requested shutdown, 1 if startup failed, 2 for invalid arguments, 70 after an uncaught exception.
 */
import module from 'node:module'
import { join } from 'node:path'

/** Bun lacks this function. */
const { flushCompileCache }: Partial<typeof module> = module

async function main(args: readonly string[]): Promise<void> {
  // The cache holds executable code, so keep it with the installation and out of the shared temporary directory. NODE_COMPILE_CACHE
  // overrides the location, and Node.js ignores a location that is not writable.
  if (typeof BUILD_COMMONJS !== 'undefined') module.enableCompileCache(join(__dirname, '../compile-cache'))
  const flagsEnd = args.includes('--') ? args.indexOf('--') : args.length
  const flags = args.slice(1, flagsEnd)
  const wantsHelp = flags.includes('--help') || flags.includes('-h')
  const [command] = args
  if (command === 'start' || (command === 'edge' && !wantsHelp)) {
    const { runNode } = await import('./server.ts')
    // By default the cache is written at exit, which a killed node never reaches.
    flushCompileCache?.()
    await runNode(command, args.slice(1))
  } else if (command === 'exec' && !wantsHelp) {
    const { runExec } = await import('./server.ts')
    await runExec(flags, args.slice(flagsEnd + 1))
  } else {
    const { runCommand } = await import('./process/cli/command-line.ts')
    await runCommand(args)
  }
}

main(process.argv.slice(2)).catch((error: Error) => {
  process.stderr.write(`hypercache: ${error.message}\n`)
  process.exit(1)
})
