/*
 * Three data nodes and an edge node, as real processes whose clocks this process moves (probe.ts).
 *
 * Ticks, heartbeats and delayed frames therefore happen after a fixed number of requests, however slow or busy the machine is.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { TICK_MS } from '../../../src/runtime/scheduling/timings.ts'
import {
  BROKER_FLAGS,
  type MeshMember,
  MeshProcesses,
  type NodeLocation,
} from '../../support/mesh-processes.ts'
import { nodeCommand } from '../../support/our-node.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { COMMANDS, type Command, SOCKET_VARIABLE } from './probe-protocol.ts'

/** The order of all lists that have an item for each node. */
export const NODES = ['primary', 'replica', 'other replica', 'edge'] as const
export type NodeName = (typeof NODES)[number]

const V8_FLAGS = {
  /** What optimized code allocates depends on the compiler's decisions, which differ between runs. */
  unoptimized: ['--max-opt=1'],
  /** Reaches the code of a warm node in a few thousand requests. */
  optimized: [
    '--no-concurrent-recompilation',
    '--no-maglev',
    '--invocation-count-for-turbofan=150',
    '--minimum-invocations-after-ic-update=30',
  ],
}
export type CodeKind = keyof typeof V8_FLAGS

/** Nodes run from the sources, so that functions have their names and files. */
function probedLocation(code: CodeKind): NodeLocation {
  const program = [
    ...V8_FLAGS[code],
    '--import',
    new URL('probe.ts', import.meta.url).href,
    ...nodeCommand(false),
  ]
  return { host: '127.0.0.1', launch: (command, [_program, ...argv]) => [command, [...program, ...argv]] }
}

class Probe {
  readonly #socket: net.Socket
  readonly #lines: AsyncIterator<string>

  constructor(socket: net.Socket) {
    this.#socket = socket
    this.#lines = createInterface(socket)[Symbol.asyncIterator]()
  }

  async next<Reply>(): Promise<Reply> {
    const { done, value } = await this.#lines.next()
    assert.ok(!done, 'a node has exited')
    return JSON.parse(value) as Reply
  }

  ask<Reply>(command: Command, argument = 0): Promise<Reply> {
    this.#socket.write(new Uint8Array(Float64Array.of(COMMANDS[command], argument).buffer))
    return this.next()
  }
}

export class ProbedMesh implements AsyncDisposable {
  /** The socket writes of each node, as of the last `advance`. */
  socketWrites: readonly number[] = []
  readonly #probesByName = new Map<string, Probe>()
  readonly #cleanup = new AsyncDisposableStack()
  #members: readonly MeshMember[] = []
  #clients: readonly RespSocket[] = []
  #nowMs = 0

  static async start(code: CodeKind = 'unoptimized'): Promise<ProbedMesh> {
    const mesh = new ProbedMesh()
    try {
      await mesh.#start(probedLocation(code))
    } catch (error) {
      await mesh[Symbol.asyncDispose]()
      throw error
    }
    return mesh
  }

  async #start(location: NodeLocation): Promise<void> {
    const directory = mkdtempSync(join(tmpdir(), 'hypercache-budgets-'))
    this.#cleanup.defer(() => rmSync(directory, { recursive: true }))
    const path = join(directory, 'probes')
    const server = net.createServer(async (socket) => {
      const probe = new Probe(socket.on('error', () => {}))
      this.#probesByName.set(await probe.next<string>(), probe)
    })
    this.#cleanup.use(server.listen(path))
    let isForming = true
    const formed = this.#form(path, location).finally(() => {
      isForming = false
    })
    await Promise.all([formed, this.#followRealTime(() => isForming)])
    // Lets the mesh finish what follows its start, such as the first anti-entropy run.
    await this.idle(3000)
  }

  async #form(path: string, location: NodeLocation): Promise<void> {
    const environment = { [SOCKET_VARIABLE]: path }
    const flags = ['--maxmemory', '0']
    const mesh = await MeshProcesses.start(4, flags, [[], [], [], BROKER_FLAGS], environment, () => location)
    this.#cleanup.defer(() => mesh.kill())
    this.#members = await mesh.byRank()
    this.#clients = await Promise.all(this.#members.map((member) => member.connect()))
  }

  async #followRealTime(shouldContinue: () => boolean): Promise<void> {
    do {
      await sleep(10)
      const nowMs = Date.now()
      await Promise.all(this.#probesByName.values().map((probe) => probe.ask('advance', nowMs)))
      this.#nowMs = Math.ceil(nowMs / TICK_MS) * TICK_MS
    } while (shouldContinue())
  }

  clientAt(node: NodeName): RespSocket {
    return this.#clients[NODES.indexOf(node)]!
  }

  askAll<Reply>(command: Command, argument = 0): Promise<Reply[]> {
    return Promise.all(
      this.#members.map(({ name }) => this.#probesByName.get(name)!.ask<Reply>(command, argument)),
    )
  }

  /** Moves all clocks forward, and waits until the nodes have stopped writing to each other. */
  async advance(ms: number): Promise<void> {
    this.#nowMs += ms
    let before: readonly number[]
    do {
      before = this.socketWrites
      this.socketWrites = await this.askAll<number>('advance', this.#nowMs)
    } while (this.socketWrites.some((count, at) => count !== before[at]))
  }

  /** Lets time pass tick by tick, since a node takes a larger step for a pause of its process. */
  async idle(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += TICK_MS) await this.advance(TICK_MS)
  }

  /** Returns a field of a report such as INFO, from each node. */
  readField(field: string, ...request: string[]): Promise<number[]> {
    return Promise.all(
      this.#clients.map(async (client) => {
        const report = String((await client.call(...request)).value)
        const found = new RegExp(`^${field}:(\\d+)`, 'm').exec(report)
        assert.ok(found, `${request.join(' ')} has no field ${field}:\n${report}`)
        return Number(found[1])
      }),
    )
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync()
  }
}
