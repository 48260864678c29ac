/**
 * Start [Adapter]: `npm start`: runs hypercache mesh with these flags, and compiles it first if any of its sources have changed.
 *
 * A hash over the names and contents of all sources is stored with the compiled program. So new, changed and deleted files
 * are all noticed, and their times do not matter.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'

const ROOT = fileURLToPath(new URL('../../', import.meta.url))
const FOLDERS = ['src', 'resp', 'gossip']
const FILES = ['package.json', 'package-lock.json', 'tsconfig.json']
const MAIN = `${ROOT}dist/src/main.js`
const NOTE = `${ROOT}dist/compiled-from`

function addFile(sum, path) {
  const bytes = readFileSync(ROOT + path)
  sum.update(`${path}\n${bytes.length}\n`).update(bytes)
}

function addFolder(sum, path) {
  const entries = readdirSync(ROOT + path, { withFileTypes: true })
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const add = entry.isDirectory() ? addFolder : addFile
    add(sum, `${path}/${entry.name}`)
  }
}

/** Hash of the present sources, and size and time of the compiled program: another process may have compiled it since. */
function note() {
  const sum = createHash('sha256')
  for (const path of FOLDERS) addFolder(sum, path)
  for (const path of FILES) addFile(sum, path)
  const made = statSync(MAIN, { throwIfNoEntry: false })
  return `${sum.digest('hex')} ${made?.size} ${made?.mtimeMs}\n`
}

function isCurrent() {
  try {
    return readFileSync(NOTE, 'latin1') === note()
  } catch {
    return false
  }
}

if (!isCurrent()) {
  process.stdout.write('hypercache: compiling\n')
  const { status } = spawnSync('npm run --silent bundle', { cwd: ROOT, shell: true, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
  writeFileSync(NOTE, note())
}
// Runs in this process, which has replaced the shell of npm (exec), so that signals reach the program itself.
process.argv.splice(1, 1, MAIN, 'mesh')
await import(pathToFileURL(MAIN).href)
