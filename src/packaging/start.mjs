/**
 * `npm start`: runs `hypercache mesh` with the given flags, after rebuilding if any source has changed.
 *
 * The build is stamped with a hash of the names and contents of all sources, so modification times do not matter.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { hasNpmExited } from './npm-parent.mjs'

const ROOT = join(import.meta.dirname, '../../')
const DIRECTORIES = ['src', 'resp', 'gossip']
const FILES = ['package.json', 'package-lock.json', 'tsconfig.json']
const MAIN = `${ROOT}dist/src/main.js`
const STAMP_FILE = `${ROOT}dist/compiled-from`
const NPM_POLL_INTERVAL_MS = 200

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

/** SIGTERM drains the nodes if the supervisor has started any, and otherwise ends this process at once. */
function stopWithNpm() {
  if (!hasNpmExited()) return void setTimeout(stopWithNpm, NPM_POLL_INTERVAL_MS).unref()
  // The reader of our output may have gone with npm.
  process.stderr.on('error', () => {}).write('hypercache: npm has exited: stopping\n')
  process.kill(process.pid, 'SIGTERM')
}

if (!isCurrent()) {
  process.stdout.write('hypercache: compiling\n')
  const { status } = spawnSync('npm run --silent bundle', { cwd: ROOT, shell: true, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
  writeFileSync(STAMP_FILE, buildStamp())
}
stopWithNpm()
// Runs in this process, so that signals reach the program itself.
process.argv.splice(1, 1, MAIN, 'mesh')
await import(pathToFileURL(MAIN).href)
