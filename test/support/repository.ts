/**
 * Lists and reads the files of this repository.
 */
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../../', import.meta.url))

export function readText(file: string): string {
  return readFileSync(path.join(ROOT, file), 'utf8')
}

/** All files below `directory`, as paths from the root; none when it does not exist. */
export function filesBelow(directory: string, suffix = ''): string[] {
  let entries: string[]
  try {
    entries = readdirSync(path.join(ROOT, directory), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => path.relative(ROOT, path.join(entry.parentPath, entry.name)))
  } catch {
    return []
  }
  const files = entries.map((file) => file.split(path.sep).join('/'))
  return files.filter((file) => file.endsWith(suffix) && !file.includes('node_modules/')).sort()
}

/** Returns the output of a git command, or undefined if it fails, as it does in a copy that is not a clone. */
export function git(...argv: string[]): string | undefined {
  const { status, stdout } = spawnSync('git', argv, { cwd: ROOT, encoding: 'utf8' })
  return status === 0 ? stdout.trimEnd() : undefined
}
