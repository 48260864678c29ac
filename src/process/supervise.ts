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
import { type LineOutlet, lostLinesText } from '../log/line-outlet.ts'
import { afterEnd, isShortLife, isWhole, type PlannedNode, READY } from './local-mesh.ts'
import { MALLOC_ENVIRONMENT } from '../tuning/malloc.ts'
import { standardOutlet } from './standard-output.ts'
import { connectToNode } from './tls-client.ts'

const LOOK_MS = 100
const ANSWER_MS = 1000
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
  shortLives: number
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
  readonly #onOver: (code: number) => void
  readonly #out: LineOutlet = standardOutlet('stdout', (count) =>
    this.#out.write(`hypercache: ${lostLinesText(count)}`),
  )
  readonly #err: LineOutlet = standardOutlet('stderr', (count) => this.#warn(lostLinesText(count)))
  #hasFormed = false
  #isStopping = false
  #code = 0

  constructor(
    nodes: readonly PlannedNode[],
    config: Config,
    readyText: string,
    onOver: (code: number) => void,
  ) {
    this.#children = nodes.map((node) => ({
      node,
      process: undefined,
      isReady: false,
      shortLives: 0,
      restart: undefined,
    }))
    this.#config = config
    this.#readyText = readyText
    this.#onOver = onOver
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
    const words = [...process.execArgv, process.argv[1]!, ...argv]
    const env = { ...MALLOC_ENVIRONMENT, ...process.env }
    const born = spawn(process.execPath, words, { env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
    const startedMs = performance.now()
    child.process = born
    born.on('message', (message) => {
      child.isReady ||= message === READY
    })
    passOn(born.stdout!, this.#out, `[${name}] `)
    passOn(born.stderr!, this.#err, `[${name}] `)
    born.once('error', (error) => this.#warn(`${name}: ${error.message}`))
    born.once('close', (code, signal) => {
      child.process = undefined
      child.isReady = false
      this.#onEnd(child, code, signal, performance.now() - startedMs)
    })
  }

  #onEnd(child: Child, code: number | null, signal: string | null, livedMs: number): void {
    const { name } = child.node
    const how = signal === null ? `exit code ${code}` : signal
    if (this.#isStopping) {
      if (code !== 0 && this.#code === 0) {
        this.#code = 1
        this.#warn(`${name} did not stop cleanly (${how})`)
      }
      return this.#lookForEnd()
    }
    const next = afterEnd(code, this.#hasFormed, child.shortLives)
    if (next.kind === 'gone') {
      this.#warn(`${name} has stopped, as requested`)
      return this.#lookForEnd()
    }
    if (next.kind === 'failed') {
      this.#warn(`${name} could not start (${how}): the mesh is not started`)
      this.#code = code ?? 1
      this.#stop()
      return this.#lookForEnd()
    }
    child.shortLives = isShortLife(livedMs) ? child.shortLives + 1 : 0
    this.#warn(`${name} stopped unexpectedly (${how}): restarting it in ${next.delayMs} ms`)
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
      child.process?.kill('SIGTERM')
    }
    setTimeout(() => this.#kill(1), DRAIN_MS).unref()
    this.#lookForEnd()
  }

  #kill(code: number): void {
    this.#isStopping = true
    this.#code = code
    for (const child of this.#children) {
      clearTimeout(child.restart)
      child.restart = undefined
      child.process?.kill('SIGKILL')
    }
    this.#lookForEnd()
  }

  #lookForEnd(): void {
    const isOver = this.#children.every((child) => child.process === undefined && child.restart === undefined)
    if (isOver) this.#onOver(this.#code)
  }

  #warn(text: string): void {
    this.#err.write(`hypercache: ${text}`)
  }

  async #awaitMesh(): Promise<void> {
    const slowMs = performance.now() + SLOW_START_MS
    let hasWarned = false
    while (!this.#isStopping && !(await this.#isMeshWhole())) {
      if (!hasWarned && performance.now() > slowMs) {
        hasWarned = true
        this.#warn('the nodes have not found each other yet: still trying')
      }
      await new Promise((resolve) => setTimeout(resolve, LOOK_MS))
    }
    if (this.#isStopping) return
    this.#hasFormed = true
    for (const line of this.#readyText.split('\n')) this.#out.write(`hypercache: ${line}`)
  }

  async #isMeshWhole(): Promise<boolean> {
    if (!this.#children.every(({ isReady }) => isReady)) return false
    const answers = this.#children.map(({ node }) => clusterInfo(node, this.#config))
    const whole = (await Promise.all(answers)).map((answer, i) =>
      isWhole(answer, this.#children.length, this.#children[i]!.node.primaryCount),
    )
    return whole.every((isOne) => isOne)
  }
}

/** Returns the CLUSTER INFO reply, or an empty string if the node does not respond. */
async function clusterInfo({ host, port }: PlannedNode, config: Config): Promise<string> {
  try {
    const client = await connectToNode(config, host, port, ANSWER_MS)
    const answer = await client.call('CLUSTER', 'INFO')
    await client.close()
    return Buffer.isBuffer(answer) ? answer.toString('latin1') : ''
  } catch {
    return ''
  }
}

/** Forwards output line by line, so that lines from different nodes do not interleave. Overlong lines are split. */
function passOn(from: NodeJS.ReadableStream, to: LineOutlet, prefix: string): void {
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
