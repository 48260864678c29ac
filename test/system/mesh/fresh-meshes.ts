/*
 * Starts several nodes simultaneously with the same seeds, and writes through each node as soon as it accepts
 * connections.
 *
 * A node that logs "ready" must serve requests. Failed writes are recorded with their time and reply, and classified by
 * whether they were sent before or after the first node was ready.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { freePort } from '../../support/child-server.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'

const CLIENTS_PER_NODE = 4
/** How long the writes continue after the last node was ready. */
const POST_READY_MS = 2000
const DEADLINE_MS = 60_000
const RETRY_MS = 10
const READY = /ready to accept connections/

export interface FreshStart {
  /** The time from the first start until each node was ready. */
  readonly readyMs: readonly number[]
  readonly writes: number
  /** Writes that did not get OK, described with their time, node and reply. */
  readonly failures: readonly string[]
  /** Failed writes that were sent before the first node was ready. */
  readonly earlyFailures: readonly string[]
  readonly longestWaitMs: number
  readonly output: readonly string[]
}

/** `seedsOf` returns the seeds for node `index`, given the bus addresses of all nodes. */
export async function freshStart(
  count: number,
  seedsOf: (buses: readonly string[], index: number) => readonly string[],
  flags: readonly string[] = [],
): Promise<FreshStart> {
  const ports: number[] = []
  for (let i = 0; i < count; i++) ports.push(await freePort())
  const buses = ports.map((port) => `127.0.0.1:${port + 10_000}`)
  const startMs = performance.now()
  const nodes = ports.map((port, i) => new FreshNode(port, seedsOf(buses, i), flags, startMs))
  const tally = new Tally(startMs)
  const clients = nodes.flatMap((node) => Array.from({ length: CLIENTS_PER_NODE }, () => tally.write(node)))
  try {
    await Promise.all(nodes.map((node) => node.ready))
    await new Promise((resolve) => setTimeout(resolve, POST_READY_MS))
    tally.isStopped = true
    await Promise.all(clients)
  } finally {
    tally.isStopped = true
    for (const node of nodes) node.kill()
  }
  const readyMs = nodes.map((node) => node.readyMs)
  const firstMs = Math.min(...readyMs)
  const report = (isEarly: boolean) =>
    tally.failures.filter(({ sentMs }) => sentMs < firstMs === isEarly).map(({ text }) => text)
  const { longestWaitMs, writes } = tally
  const output = nodes.map((node) => node.output)
  return { readyMs, writes, failures: report(false), earlyFailures: report(true), longestWaitMs, output }
}

class FreshNode {
  readonly port: number
  output = ''
  readyMs = Number.POSITIVE_INFINITY
  readonly ready: Promise<void>
  readonly #child: ChildProcess

  constructor(port: number, seeds: readonly string[], flags: readonly string[], startMs: number) {
    this.port = port
    const args = [
      'start',
      '--port',
      String(port),
      '--id',
      `node-${port}`,
      '--seeds',
      seeds.join(','),
      ...flags,
    ]
    this.#child = spawn(process.execPath, [...nodeCommand(), ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
    this.ready = new Promise((resolve, reject) => {
      const fail = (reason: string): void => reject(new Error(`${reason}:\n${this.output}`))
      const timer = setTimeout(() => fail(`node ${port} is not ready after ${DEADLINE_MS} ms`), DEADLINE_MS)
      const onOutput = (chunk: Buffer): void => {
        this.output += chunk.toString('latin1')
        if (this.readyMs !== Number.POSITIVE_INFINITY || !READY.test(this.output)) return
        this.readyMs = performance.now() - startMs
        clearTimeout(timer)
        resolve()
      }
      this.#child.stdout!.on('data', onOutput)
      this.#child.stderr!.on('data', onOutput)
      this.#child.once('exit', (code) => fail(`node ${port} ended with ${code}`))
    })
    this.ready.catch(() => {})
    process.once('exit', () => this.kill())
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}

class Tally {
  isStopped = false
  writes = 0
  longestWaitMs = 0
  readonly failures: { readonly sentMs: number; readonly text: string }[] = []
  readonly #startMs: number

  constructor(startMs: number) {
    this.#startMs = startMs
  }

  /** Writes sequentially to keys across all slots. */
  async write(node: FreshNode): Promise<void> {
    let socket: RespSocket | undefined
    while (!this.isStopped) {
      socket ??= await RespSocket.connect(node.port).catch(() => undefined)
      if (socket === undefined) {
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS))
        continue
      }
      const sentMs = performance.now() - this.#startMs
      const reply = await socket.call('SET', `fresh:${this.writes++}`, 'x')
      const waitMs = performance.now() - this.#startMs - sentMs
      this.longestWaitMs = Math.max(this.longestWaitMs, waitMs)
      if (reply.value === 'OK') continue
      const text = `${node.port} at ${sentMs.toFixed(0)} ms, after ${waitMs.toFixed(0)} ms: ${show(reply)}`
      this.failures.push({ sentMs, text })
      if (reply.type === 'closed') socket = undefined
    }
    socket?.destroy()
  }
}
