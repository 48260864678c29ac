/**
 * Opens the Unix socket for clients. The listener removes the file when it closes, but a killed process leaves it
 * behind.
 */
import { accessSync, chmodSync, constants, lstatSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { dirname, resolve } from 'node:path'
import { isMainThread } from 'node:worker_threads'
import type { RunningServer } from '../../resp/index.ts'
import type { Config } from '../config/index.ts'
import { fromLatin1 } from '../config/tokens.ts'

type Listener = Pick<RunningServer, 'listenOnPath'>

/** The capacity of `sun_path`. Node.js silently truncates longer paths. */
const PATH_BYTES_MAX = process.platform === 'linux' ? 107 : 103
const GROUP_AND_OTHERS = 0o077

export async function openUnixSocket(server: Listener, config: Config): Promise<void> {
  // An absolute path is still valid at shutdown, even if a host application has changed its working directory.
  const path = resolve(fromLatin1(config.text('unixsocket')))
  const mode = Number.parseInt(config.text('unixsocketperm'), 8)
  try {
    const problem = await problemWith(path)
    if (problem !== undefined) throw new Error(problem)
    rmSync(path, { force: true })
    await (mode === 0 ? server.listenOnPath(path) : listenPrivately(server, path))
    if (mode !== 0) chmodSync(path, mode)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    const reason =
      code === undefined
        ? message
        : `${code}. Check that its directory exists and that this user can write to it`
    throw new Error(`unixsocket: cannot listen on ${path}: ${reason}`)
  }
}

/**
 * Node.js binds and listens in one synchronous step, and a connection made before `chmod` would stay open. The socket is
 * therefore created for its owner only, except in a worker thread, which cannot change the umask.
 */
function listenPrivately(server: Listener, path: string): Promise<void> {
  if (!isMainThread) return server.listenOnPath(path)
  const umask = process.umask(GROUP_AND_OTHERS)
  try {
    return server.listenOnPath(path)
  } finally {
    process.umask(umask)
  }
}

/** Returns undefined if the path is free or holds a stale socket. Redis would delete whatever is there. */
async function problemWith(path: string): Promise<string | undefined> {
  if (process.platform === 'win32') return 'Unix sockets are not supported on Windows. Use port'
  if (Buffer.byteLength(path) > PATH_BYTES_MAX)
    return `the path is too long. Use at most ${PATH_BYTES_MAX} bytes`
  accessSync(dirname(path), constants.W_OK)
  const existing = lstatSync(path, { throwIfNoEntry: false })
  if (existing === undefined) return undefined
  if (!existing.isSocket()) return 'the file exists and is not a socket. Choose another path'
  if (await isListening(path)) return 'it belongs to another server. Stop that server, or choose another path'
  return undefined
}

/** Errs on the side of true for unexpected errors. */
export function isListening(path: string): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect(path, () => {
      socket.destroy()
      done(true)
    })
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) =>
      done(!['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(code)),
    )
  })
}
