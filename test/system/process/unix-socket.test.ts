import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { loadConfig } from '../../../src/config/index.ts'
import { openUnixSocket } from '../../../src/process/unix-socket.ts'

test('a Unix socket is never open to more users than unixsocketperm allows', {
  skip: process.platform === 'win32',
}, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-'))
  const path = join(directory, 'redis.sock')
  const server = createServer()
  const umask = process.umask(0)
  t.after(() => {
    process.umask(umask)
    server.close()
    rmSync(directory, { recursive: true })
  })
  const argv = ['--unixsocket', path, '--unixsocketperm', '770']
  const { config } = loadConfig({ argv, environment: {}, readFile: () => '' })
  const listenOnPath = async (): Promise<void> => {
    await once(server.listen(path), 'listening')
    assert.equal(statSync(path).mode & 0o007, 0)
  }
  await openUnixSocket({ listenOnPath }, config)
  assert.equal(statSync(path).mode & 0o777, 0o770)
  assert.equal(process.umask(0), 0, 'the umask is restored')
})
