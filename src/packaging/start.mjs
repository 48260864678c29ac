/**
 * `npm start`: runs `hypercache mesh` with the given flags, after rebuilding if any source has changed.
 *
 * The build is stamped with a hash of the names and contents of all sources, so modification times do not matter.
 *
 * npm sends signals only to its shell, and dash does not pass them on, so this process must replace the shell. cmd.exe
 * has no `exec`, and the script in package.json is therefore written to be valid in both:
 * - sh splits it at `;`, and runs `exec env UNUSED=\& node ...`.
 * - cmd.exe splits it at `&`. It assigns the text before that to UNUSED, and runs `node ...`.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const DIRECTORIES = ['src', 'resp', 'gossip']
const FILES = ['package.json', 'package-lock.json', 'tsconfig.json']
const MAIN = `${ROOT}dist/src/main.js`
const STAMP_FILE = `${ROOT}dist/compiled-from`

function addFile(hash, path) {
  const bytes = readFileSync(ROOT + path)
  hash.update(`${path}\n${bytes.length}\n`).update(bytes)
}

function addDirectory(hash, path) {
  const entries = readdirSync(ROOT + path, { withFileTypes: true })
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const add = entry.isDirectory() ? addDirectory : addFile
    add(hash, `${path}/${entry.name}`)
  }
}

/** Includes the size and time of the executable, because another process may have rebuilt it. */
function buildStamp() {
  const hash = createHash('sha256')
  for (const path of DIRECTORIES) addDirectory(hash, path)
  for (const path of FILES) addFile(hash, path)
  const executable = statSync(MAIN, { throwIfNoEntry: false })
  return `${hash.digest('hex')} ${executable?.size} ${executable?.mtimeMs}\n`
}

function isCurrent() {
  try {
    return readFileSync(STAMP_FILE, 'latin1') === buildStamp()
  } catch {
    return false
  }
}

if (!isCurrent()) {
  process.stdout.write('hypercache: compiling\n')
  const { status } = spawnSync('npm run --silent bundle', { cwd: ROOT, shell: true, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
  writeFileSync(STAMP_FILE, buildStamp())
}
// Runs in this process, so that signals reach the program itself.
process.argv.splice(1, 1, MAIN, 'mesh')
await import(pathToFileURL(MAIN).href)
