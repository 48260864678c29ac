/*
 * Harness for transport tests: a virtual clock, an in-process network, and nodes that each have a connection pool.
 *
 * Events run only inside `run`, ordered by time and then by scheduling order, so tests are deterministic.
 */

import { NO_IDENTITY } from '../../../gossip/index.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import { Pause } from '../../../src/runtime/scheduling/pause.ts'
import { Faults } from '../../../src/transport/fault-injection.ts'
import { frameBytesMax } from '../../../src/transport/frame.ts'
import type { EdgePolicy, LinkLimits, MeshCheck, NodeIdentity } from '../../../src/transport/link-ports.ts'
import { MeshKeys } from '../../../src/transport/mesh-keys.ts'
import { Pool } from '../../../src/transport/pool.ts'
import type { PoolLimits } from '../../../src/transport/pool-ports.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import type { MeshPorts } from '../../../src/transport/wires.ts'
import { type InProcessHooks, InProcessNetwork } from '../../support/in-process-wires.ts'

export interface NodeOptions {
  readonly meshes?: typeof ANY_MESH
  isEdge?: boolean
  secret?: string
  keys?: MeshKeys
  cluster?: string
  generation?: number
  limits?: Partial<PoolLimits>
  linkLimits?: Partial<LinkLimits>
  isBeating?: () => boolean
  pausableMs?: () => number
}

interface Timer {
  atMs: number
  order: number
  run: () => void
}

export class Clock {
  nowMs = 1000
  readonly #queue: Timer[] = []
  #order = 0

  after(delayMs: number, run: () => void): void {
    this.#queue.push({ atMs: this.nowMs + Math.max(0, delayMs), order: this.#order++, run })
  }

  /** Runs everything that is due within the next `ms`. */
  run(ms: number): void {
    const untilMs = this.nowMs + ms
    for (;;) {
      let first: Timer | undefined
      for (const item of this.#queue) {
        if (item.atMs > untilMs) continue
        if (
          first === undefined ||
          item.atMs < first.atMs ||
          (item.atMs === first.atMs && item.order < first.order)
        )
          first = item
      }
      if (first === undefined) break
      this.#queue.splice(this.#queue.indexOf(first), 1)
      this.nowMs = first.atMs
      first.run()
    }
    this.nowMs = untilMs
  }
}

export function rngOf(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return state / 0x100000000
  }
}

export function portsOf(clock: Clock, random: () => number): MeshPorts {
  return {
    monotonicMs: () => clock.nowMs,
    wallMs: () => 1700000000000 + clock.nowMs,
    random,
    randomBytes: (count) => Uint8Array.from({ length: count }, () => Math.floor(random() * 256)),
  }
}

export function identityOf(id: string, options: NodeOptions = {}): NodeIdentity {
  return {
    cluster: options.cluster ?? 'test',
    id,
    generation: options.generation ?? 1,
    address: `${id}:7000`,
    isEdge: options.isEdge ?? false,
    isTracing: false,
    layout: '',
    keys: options.keys ?? keysOf(options.secret),
  }
}

/** All keys created here share one ID, so only the handshake proof distinguishes them. */
export function keysOf(secret = ''): MeshKeys {
  return new MeshKeys(
    secret === '' ? [] : [{ id: '00000000', edgeUser: undefined, root: Buffer.from(secret) }],
  )
}

export const ANY_MESH: MeshCheck = {
  describeTo: () => ({
    ...NO_IDENTITY,
    demand: 'none',
    summary: {
      acceptsAnyMesh: true,
      isInviting: false,
      origins: [],
      seedKeys: [],
      seedLiveKeys: [],
      knownKeys: [],
      unrelatedOrigins: [],
    },
  }),
  admits: () => true,
}

export const ANY_EDGE: EdgePolicy = {
  refusalOf: () => undefined,
  frameBytesMax: () => frameBytesMax,
  inputBytesMax: () => Number.POSITIVE_INFINITY,
}

/** Options for a pool that admits every peer, is never paused and receives no datagrams. */
export function openPoolOptions(pausableMs: () => number) {
  return {
    meshes: ANY_MESH,
    edgePolicy: ANY_EDGE,
    pause: new Pause(),
    pausableMs,
    isBusy: () => false,
    hasHeartbeat: () => false,
  }
}

export class MeshNode {
  readonly id: string
  readonly pool: Pool
  readonly verbs = new Verbs()
  readonly faults: Faults
  readonly events: string[] = []
  readonly logLines: string[] = []
  readonly faultsSeen: unknown[] = []

  constructor(harness: TransportHarness, id: string, options: NodeOptions) {
    this.id = id
    const ports = portsOf(harness.clock, harness.random)
    this.faults = new Faults({ ...ports, after: (delayMs, run) => harness.clock.after(delayMs, run) })
    const sink = (line: string) => void this.logLines.push(line)
    this.pool = new Pool({
      identity: identityOf(id, options),
      wires: this.faults.wrap(harness.network.wiresOf(`${id}:7000`)),
      ports,
      verbs: this.verbs,
      log: new Log({ sink, nowMs: () => harness.clock.nowMs, level: 'debug' }),
      events: {
        onLinkUp: (peer) => void this.events.push(`up ${peer}`),
        onLinkDown: (peer, isLost) => void this.events.push(`down ${peer}${isLost ? ' lost' : ''}`),
        onUnreachable: (address, peer, wasRefused) =>
          void this.events.push(`unreachable ${address} ${peer}${wasRefused ? ' refused' : ''}`),
      },
      ...(options.limits === undefined ? {} : { limits: options.limits }),
      ...(options.linkLimits === undefined ? {} : { linkLimits: options.linkLimits }),
      ...openPoolOptions(options.pausableMs ?? ports.monotonicMs),
      meshes: options.meshes ?? ANY_MESH,
      hasHeartbeat: () => options.isBeating?.() ?? false,
      wake: () => harness.clock.after(0, () => this.pool.flush()),
      onFault: (error) => void this.faultsSeen.push(error),
    })
    harness.network.listen(
      `${id}:7000`,
      this.faults.wrapAccept((wire, remote) => this.pool.accept(wire, remote)),
    )
  }
}

export class TransportHarness {
  readonly clock: Clock
  readonly random: () => number
  readonly network: InProcessNetwork
  readonly nodes = new Map<string, MeshNode>()
  #isTicking = false

  constructor(hooks?: InProcessHooks, seed = 1, clock = new Clock()) {
    this.clock = clock
    this.random = rngOf(seed)
    const later = { after: (delayMs: number, run: () => void) => this.clock.after(delayMs, run) }
    this.network = new InProcessNetwork(later, hooks)
  }

  node(id: string, options: NodeOptions = {}): MeshNode {
    const node = new MeshNode(this, id, options)
    this.nodes.set(id, node)
    if (!this.#isTicking) {
      this.#isTicking = true
      this.#tick()
    }
    return node
  }

  /** Simulates killing the node's process. */
  kill(id: string): void {
    this.nodes.delete(id)
    this.network.kill(`${id}:7000`)
  }

  /** Gives every node the full member list. */
  connectAll(): void {
    const members = [...this.nodes.keys()].map((id) => ({ id, address: `${id}:7000` }))
    for (const node of this.nodes.values()) node.pool.onMembers(members)
  }

  run(ms: number): void {
    this.clock.run(ms)
  }

  #tick(): void {
    for (const node of this.nodes.values()) node.pool.onTick(this.clock.nowMs)
    this.clock.after(50, () => this.#tick())
  }
}
