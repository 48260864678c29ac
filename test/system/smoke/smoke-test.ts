/*
 * Checks that a command starts a working mesh, including the parts that are loaded on first use.
 */
import assert from 'node:assert/strict'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { Launched } from '../process/launched.ts'

/** Includes the time to compile the sources. */
const START_DEADLINE_MS = 120_000

async function call(port: number, ...args: string[]): Promise<string> {
  const client = await RespSocket.connect(port)
  return show(await client.call(...args).finally(() => client.destroy()))
}

/** Stops the command with SIGTERM at the end, and returns its exit code. */
export async function smokeTest(
  command: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<number | null> {
  const port = await freePorts(3)
  const mesh = new Launched(['--port', String(port)], { HYPERCACHE_MESH: 'yes', ...environment }, command)
  try {
    await eventually(
      'the mesh is ready',
      () => mesh.hasExited || mesh.stdout.includes('the mesh is ready'),
      START_DEADLINE_MS,
    )
    assert.ok(!mesh.hasExited, mesh.stdout + mesh.stderr)
    // Nothing is retried: once the mesh is ready, every node must answer for all keys.
    assert.equal(await call(port, 'SET', 'greeting', 'hello'), '+OK')
    assert.equal(await call(port + 1, 'GET', 'greeting'), '"hello"')
    assert.equal(
      await call(port + 2, 'EVAL', "return redis.call('GET', KEYS[1])", '1', 'greeting'),
      '"hello"',
    )
    const metrics = await fetch(`http://127.0.0.1:${port + HTTP_OFFSET}/metrics`)
    assert.equal(metrics.status, 200, await metrics.text())
  } finally {
    mesh.signal('SIGTERM')
  }
  return mesh.exited
}
