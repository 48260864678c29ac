/*
 * Selects what the process tests launch: the build if it is newer than every source file, otherwise the sources, so a
 * stale build is never tested by accident. The build is preferred because users run it and it starts three times
 * faster. HYPERCACHE_NODE overrides the choice.
 */
import { readdirSync, statSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const SOURCES = ['src', 'resp', 'gossip', 'package.json', 'tsconfig.json', 'tsconfig.build.json']

function changedMs(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

function newestMs(path: string): number {
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false
  const inside = isDirectory ? readdirSync(path).map((name) => newestMs(`${path}/${name}`)) : []
  return Math.max(changedMs(path), ...inside)
}

/** Makes nodes started by this process use the build, if it is up to date. */
export function preferCurrentBuild(): void {
  const builtMs = changedMs(`${root}dist/src/main.js`)
  const isCurrent = SOURCES.every((name) => newestMs(root + name) < builtMs)
  if (isCurrent) process.env.HYPERCACHE_NODE ??= 'dist'
}
