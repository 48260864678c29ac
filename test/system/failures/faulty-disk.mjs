/*
 * Preloaded into a node to make its disk misbehave. The fault is named by the file `fault` in the node's `--dir`, and
 * lasts until that file is removed. Only node:fs is patched, so this works with any version of the server.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'

const SYNC_MS = { slow: 1200, 'very slow': 5000, hung: Number.POSITIVE_INFINITY }
const POLL_MS = 20
const path = join(process.argv[process.argv.indexOf('--dir') + 1], 'fault')
const real = { ...fs }
const sleeper = new Int32Array(new SharedArrayBuffer(4))

function currentFault() {
  try {
    return real.existsSync(path) ? real.readFileSync(path, 'utf8') : ''
  } catch {
    return ''
  }
}

const errorOf = (code) => Object.assign(new Error(code), { code })
const isSyncing = (startedMs) => performance.now() - startedMs < (SYNC_MS[currentFault()] ?? 0)

function blockWhile(condition) {
  while (condition()) Atomics.wait(sleeper, 0, 0, POLL_MS)
}

// The tests cut no power, so syncs skip the machine's disk, whose speed would add faults of its own.
fs.fdatasync = (_descriptor, done) => {
  const startedMs = performance.now()
  const poll = () => {
    if (isSyncing(startedMs)) setTimeout(poll, POLL_MS)
    else done(currentFault() === 'failing' ? errorOf('EIO') : null)
  }
  // The server runs syncs on its main thread once they take less than a millisecond.
  if (process.env.HAS_FAST_DISK === 'true') process.nextTick(poll)
  else setTimeout(poll, 3)
}

fs.fdatasyncSync = () => {
  const startedMs = performance.now()
  blockWhile(() => isSyncing(startedMs))
  if (currentFault() === 'failing') throw errorOf('EIO')
}

fs.writeSync = (descriptor, ...args) => {
  if (currentFault() !== '' && real.fstatSync(descriptor).isFile()) {
    blockWhile(() => currentFault() === 'frozen')
    if (currentFault() === 'full') throw errorOf('ENOSPC')
  }
  return real.writeSync(descriptor, ...args)
}

fs.statfsSync = (...args) => ({
  ...real.statfsSync(...args),
  ...(currentFault().endsWith('full') && { bavail: 0 }),
})

syncBuiltinESMExports()
