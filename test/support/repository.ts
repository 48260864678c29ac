/**
 * Lists and reads the files of this repository.
 */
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
