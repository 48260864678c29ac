/*
 * Runs the hypercache command with arbitrary arguments and environment, and records its output and exit code.
 *
 * Unlike test/support/child-server.ts, it does not require the server to come up, because some tests check that the
 * command refuses to start. The child is killed when the test process exits.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { cleanEnvironment } from '../../support/environment.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { RespSocket } from '../../support/resp-socket.ts'

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export class Launched {
  stdout = ''
  stderr = ''
  readonly exited: Promise<number | null>
  readonly #child: ChildProcess
  #hasExited = false

  constructor(
    argv: readonly string[],
    environment: Readonly<Record<string, string>> = {},
    command: readonly string[] = [process.execPath, ...nodeCommand()],
  ) {
    // Default to standalone, since the bus port may be in use.
    const env = { ...cleanEnvironment(), HYPERCACHE_MESH: 'no', ...environment }
    const child = spawn(command[0]!, [...command.slice(1), ...argv], {
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    this.#child = child
    running.add(child)
    child.stdout.on('data', (chunk) => (this.stdout += chunk))
    child.stderr.on('data', (chunk) => (this.stderr += chunk))
    this.exited = new Promise((resolve) => {
      child.once('close', (code) => {
        running.delete(child)
        this.#hasExited = true
        resolve(code)
      })
    })
  }

  get pid(): number {
    return this.#child.pid!
  }

  get hasExited(): boolean {
    return this.#hasExited
  }

  /** Retries until the server accepts a connection. */
  async connect(port: number, host = '127.0.0.1'): Promise<RespSocket> {
    let socket: RespSocket | undefined
    await eventually(`somebody listens on ${port}`, async () => {
      if (this.#hasExited) throw new Error(`it ended: ${this.stderr}${this.stdout}`)
      socket = await RespSocket.connect(port, host).catch(() => undefined)
      return socket !== undefined
    })
    return socket!
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal)
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.exited
  }
}
