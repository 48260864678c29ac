/**
 * Supervises a local mesh: runs one child process per node, prefixes their output with the node name, and shuts them
 * all down together.
 *
 * local-mesh.ts decides what to start and how to react to an exit. This file spawns, waits and forwards output. Each
 * child holds an IPC channel to this process and exits when it closes, so none outlives the supervisor.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { performance } from 'node:perf_hooks'
import type { Config } from '../config/index.ts'
import { isTlsOnly } from '../config/ports.ts'
import { fromLatin1 } from '../config/tokens.ts'
import { type LineSink, lostLinesText } from '../log/line-sink.ts'
import { MALLOC_ENVIRONMENT } from '../tuning/malloc.ts'
import { actionAfterExit, isEarlyExit, isMeshFormed, type PlannedNode, READY, STOP } from './local-mesh.ts'
import { signalChild } from './signal-child.ts'
import { standardSink } from './standard-output.ts'
import { connectToNode } from './tls-client.ts'

const POLL_INTERVAL_MS = 100
const REPLY_TIMEOUT_MS = 1000
const SLOW_START_MS = 20_000
/** Head start for the first node, which bootstraps the mesh if it finds none. The others would compete with it for CPU. */
const HEAD_START_MS = 300
/** Longer than a node takes to drain its clients and to leave the mesh. */
const DRAIN_MS = 20_000

/** Longer lines are split. Node.js reads 64 KiB at a time, so at most twice this length is buffered. */
const LINE_LENGTH_MAX = 65_536

interface Child {
  readonly node: PlannedNode
  process: ChildProcess | undefined
  /** True once the node itself has reported it. Until then another process may be listening on its port. */
  isReady: boolean
  earlyExits: number
  restart: NodeJS.Timeout | undefined
}

/** Runs the nodes until they exit or are stopped. Resolves with the exit code. */
export function supervise(nodes: readonly PlannedNode[], config: Config, readyText: string): Promise<number> {
  return new Promise((resolve) => new Supervisor(nodes, config, readyText, resolve).start())
}

class Supervisor {
  readonly #children: readonly Child[]
  readonly #config: Config
  readonly #readyText: string
  readonly #onFinished: (code: number) => void
  readonly #out: LineSink = standardSink('stdout', (count) =>
    this.#out.write(`hypercache: ${lostLinesText(count)}`),
  )
  readonly #err: LineSink = standardSink('stderr', (count) => this.#warn(lostLinesText(count)))
  #hasFormed = false
  #isStopping = false
  #code = 0

  constructor(
    nodes: readonly PlannedNode[],
    config: Config,
    readyText: string,
    onFinished: (code: number) => void,
  ) {
    this.#children = nodes.map((node) => ({
      node,
      process: undefined,
      isReady: false,
      earlyExits: 0,
      restart: undefined,
    }))
    this.#config = config
    this.#readyText = readyText
    this.#onFinished = onFinished
  }

  start(): void {
    let interrupts = 0
    process.on('SIGTERM', () => this.#stop())
    process.on('SIGINT', () => {
      if (++interrupts > 1) this.#kill(130)
      else this.#stop()
    })
    const [first, ...others] = this.#children
    this.#launch(first!)
    for (const child of others) this.#launchIn(HEAD_START_MS, child)
    void this.#awaitMesh()
  }

  #launch(child: Child): void {
    const { argv, name } = child.node
    const args = [...process.execArgv, process.argv[1]!, ...argv]
    const env = { ...MALLOC_ENVIRONMENT, ...process.env }
    const spawned = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
    const startedMs = performance.now()
    child.process = spawned
    spawned.on('message', (message) => {
      child.isReady ||= message === READY
    })
    forwardLines(spawned.stdout!, this.#out, `[${name}] `)
    forwardLines(spawned.stderr!, this.#err, `[${name}] `)
    spawned.once('error', (error) => this.#warn(`${name}: ${error.message}`))
    spawned.once('close', (code, signal) => {
      child.process = undefined
      child.isReady = false
      this.#onExit(child, code, signal, performance.now() - startedMs)
    })
  }

  #onExit(child: Child, code: number | null, signal: string | null, uptimeMs: number): void {
    const { name } = child.node
    const exitStatus = signal === null ? `exit code ${code}` : signal
    if (this.#isStopping) {
      if (code !== 0 && this.#code === 0) {
        this.#code = 1
        this.#warn(`${name} did not stop cleanly (${exitStatus})`)
      }
      return this.#finishIfAllExited()
    }
    const next = actionAfterExit(code, this.#hasFormed, child.earlyExits)
    if (next.kind === 'gone') {
      this.#warn(`${name} has stopped, as requested`)
      return this.#finishIfAllExited()
    }
    if (next.kind === 'failed') {
      this.#warn(`${name} could not start (${exitStatus}): the mesh is not started`)
      this.#code = code ?? 1
      this.#stop()
      return this.#finishIfAllExited()
    }
    child.earlyExits = isEarlyExit(uptimeMs) ? child.earlyExits + 1 : 0
    this.#warn(`${name} stopped unexpectedly (${exitStatus}): restarting it in ${next.delayMs} ms`)
    this.#launchIn(next.delayMs, child)
  }

  #launchIn(delayMs: number, child: Child): void {
    child.restart = setTimeout(() => {
      child.restart = undefined
      this.#launch(child)
    }, delayMs)
  }

  #stop(): void {
    if (this.#isStopping) return
    this.#isStopping = true
    for (const child of this.#children) {
      clearTimeout(child.restart)
      child.restart = undefined
      // Sending fails only if the node is exiting already.
      if (child.isReady) child.process?.send(STOP, () => {})
      else signalChild(child.process, 'SIGTERM')
    }
    setTimeout(() => this.#kill(1), DRAIN_MS).unref()
    this.#finishIfAllExited()
  }

  #kill(code: number): void {
    this.#isStopping = true
    this.#code = code
    for (const child of this.#children) {
      clearTimeout(child.restart)
      child.restart = undefined
      signalChild(child.process, 'SIGKILL')
    }
    this.#finishIfAllExited()
  }

  #finishIfAllExited(): void {
    const haveAllExited = this.#children.every(
      (child) => child.process === undefined && child.restart === undefined,
    )
    if (haveAllExited) this.#onFinished(this.#code)
  }

  #warn(text: string): void {
    this.#err.write(`hypercache: ${text}`)
  }

  async #awaitMesh(): Promise<void> {
    const slowMs = performance.now() + SLOW_START_MS
    let hasWarned = false
    while (!this.#isStopping && !(await this.#hasMeshFormed())) {
      if (!hasWarned && performance.now() > slowMs) {
        hasWarned = true
        this.#warn('the nodes have not found each other yet: still trying')
      }
      await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS))
    }
    if (this.#isStopping) return
    this.#hasFormed = true
    for (const line of this.#readyText.split('\n')) this.#out.write(`hypercache: ${line}`)
  }

  async #hasMeshFormed(): Promise<boolean> {
    if (!this.#children.every(({ isReady }) => isReady)) return false
    const replies = this.#children.map(({ node }) => clusterInfo(node, this.#config))
    const results = (await Promise.all(replies)).map((reply, i) =>
      isMeshFormed(reply, this.#children.length, this.#children[i]!.node.primaryCount),
    )
    return results.every((isFormed) => isFormed)
  }
}

/** Returns the CLUSTER INFO reply, or an empty string if the node does not respond. */
async function clusterInfo({ host, port }: PlannedNode, config: Config): Promise<string> {
  try {
    const password = fromLatin1(config.text('requirepass'))
    const client = await connectToNode(
      { host, port, deadlineMs: REPLY_TIMEOUT_MS, ...(password !== '' && { password }) },
      isTlsOnly(config) ? config : undefined,
    )
    const reply = await client.call('CLUSTER', 'INFO')
    await client.close()
    return Buffer.isBuffer(reply) ? reply.toString('latin1') : ''
  } catch {
    return ''
  }
}

/** Forwards output line by line, so that lines from different nodes do not interleave. Overlong lines are split. */
function forwardLines(from: NodeJS.ReadableStream, to: LineSink, prefix: string): void {
  let rest = ''
  from.setEncoding('utf8')
  from.on('data', (text: string) => {
    const lines = (rest + text).split('\n')
    rest = lines.pop()!
    for (const line of lines) to.write(`${prefix}${line}`)
    if (rest.length < LINE_LENGTH_MAX) return
    to.write(`${prefix}${rest}`)
    rest = ''
  })
  from.on('end', () => {
    if (rest !== '') to.write(`${prefix}${rest}`)
  })
}
