/*
 * A full node inside the simulation. It uses the same Node and MeshNode as production, with virtual time, seeded
 * randomness, and simulated datagrams and connections.
 *
 * Each instance represents one process at one address. A crash discards everything that is not on disk; a restart
 * creates a new instance with the same name.
 */

import zlib from 'node:zlib'
import type { Address, GossipPorts, LeasePort } from '../../../gossip/index.ts'
import { Args, Connection, RequestScan, type Sink, SlabPool, TurnQueue } from '../../../resp/index.ts'
import { type Config, loadConfig } from '../../../src/config/index.ts'
import { DiskFailure } from '../../../src/disk/data-directory.ts'
import { Disk } from '../../../src/disk/disk.ts'
import { meshSettings } from '../../../src/mesh/membership/settings.ts'
import { Node } from '../../../src/node/standalone/node.ts'
import { meshStatusOf } from '../../../src/node/status/edge-status.ts'
import { MeshNode } from '../../../src/node/wiring/mesh-node.ts'
import { scriptEngine } from '../../../src/redis/lua/index.ts'
import { CLIENT_NUMBERS } from '../../../src/redis/session/clients.ts'
import { hexIdOf } from '../../../src/redis/session/hex-id.ts'
import type { NodePorts } from '../../../src/redis/session/node-state.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import type { TracerPort } from '../../../src/runtime/tracing/spans.ts'
import { type BusyPlan, encodeBusyNotice } from '../../../src/transport/busy-notice.ts'
import { Faults } from '../../../src/transport/fault-injection.ts'
import { CIPHERS, SALT_BYTES, sealDatagram } from '../../../src/transport/sealed-datagram.ts'
import { SeedNames } from '../../../src/transport/seed-names.ts'
import type { Wire, WireEvents } from '../../../src/transport/wires.ts'
import type { BlockProcess, SimulatedDisk } from '../../support/simulated-disk.ts'
import { resetWire, type SimulatedWires } from '../../support/simulated-wires.ts'
import type { SimulatedWorld } from '../../support/simulated-world.ts'

export const PEERS_PORT = 'bus'
export const CLIENTS_PORT = 'clients'
const CLIENT_PORT = 6379
export const BUS_PORT = 16379
const LOOKUP_MS = 5
const CLOCK_DISTANCE_MS_MAX = 20_000

export interface DataNodeOptions {
  readonly name: string
  readonly host: string
  readonly replicationFactor: number
  /** If unset, the `seeds` directive is used and `resolve` looks up its hostnames. */
  readonly seeds?: readonly Address[] | undefined
  readonly resolve?: (name: string) => readonly string[]
  readonly directives?: Readonly<Record<string, string>> | undefined
  /** Receives spans when the `tracing` directive is enabled. */
  readonly tracer?: TracerPort | undefined
  readonly lease?: LeasePort | undefined
  /** Use tiny limits, so that even requests and replies of a few bytes trigger flow control. */
  readonly isFlowTight?: boolean
  /** Applies the flow control of long links, whatever the latency. */
  readonly arePeersDistant?: boolean
  /** See `NodePorts`. The monotonic clock reaches this value some seconds after the start. */
  readonly counterStart?: number | undefined
  /** Used with `appendonly yes`. */
  readonly disk?: SimulatedDisk
  /** Called when a disk failure stops the node or prevents startup. By default the failure is recorded in `faults`. */
  readonly onDiskFailure?: (failure: DiskFailure) => void
  /** Called before the node loads its disk and starts. */
  readonly onNode?: ((node: DataNode) => void) | undefined
  /** Receives log lines. By default they are discarded. */
  readonly onLine?: ((line: string) => void) | undefined
}

export class DataNode {
  /** Makes clients appear to connect from localhost. Until a node has received the mesh's ACLs, it admits only those. */
  hasLocalClients = false
  readonly name: string
  readonly address: Address
  readonly node: Node
  readonly mesh: MeshNode
  readonly restoreChunkSize: (() => void) | undefined
  /** Link fault injection, as controlled by MESH CHAOS. */
  readonly chaos: Faults
  readonly connections = new Set<Connection>()
  /** Errors thrown by handlers. Must stay empty. */
  readonly faults: unknown[] = []
  readonly #ports: GossipPorts
  readonly #onDiskFailure: DataNodeOptions['onDiskFailure']
  readonly #turns: TurnQueue<Connection>
  readonly #slabs = new SlabPool()
  readonly #args = new Args()
  readonly #scan = new RequestScan()
  #hasDiskFailed = false
  /** How long the background thread has been sending busy notices since the event loop last ran. */
  #busyNoticeMs = 0
  /** The content of the busy notices. */
  #plan: BusyPlan = { peers: [], generation: 0, limitMs: 0 }

  /** Starts a process at the address, which must not be in use. */
  constructor(world: SimulatedWorld, wires: SimulatedWires, options: DataNodeOptions) {
    const { counterStart = 0, host, name } = options
    this.name = name
    this.address = `${host}:${BUS_PORT}`
    const ports = withClockBelow(counterStart, world.portsFor(this.address))
    const proc = world.processAt(this.address)
    this.#ports = ports
    this.#onDiskFailure = options.onDiskFailure
    this.chaos = new Faults({
      monotonicMs: () => ports.monotonicMs(),
      random: () => ports.random(),
      after: (delayMs, run) => ports.after(delayMs, () => this.#guard(run)),
    })
    this.#turns = new TurnQueue(
      () => ports.after(0, () => this.#onImmediate()),
      () => ports.after(1, () => this.#guard(() => this.#turns.onCorkTimeout())),
    )
    const config = configOf({
      'replication-factor': String(options.replicationFactor),
      ...(options.seeds && { id: name }),
      ...options.directives,
    })
    const sink = (line: string): void => options.onLine?.(line)
    const level = options.onLine === undefined ? 'warning' : 'debug'
    const log = new Log({ sink, nowMs: () => ports.wallMs(), level })
    const nodePorts = { ...nodePortsOf(ports, counterStart), openTracer: () => options.tracer! }
    this.node = new Node(config, log, nodePorts, hexIdOf(`run of ${name} ${ports.random()}`))
    const disk = config.is('appendonly')
      ? this.#openDisk(options.disk!, blockerOf(world, this.address))
      : undefined
    const settings = meshSettings(
      config,
      hexIdOf(name),
      CLIENT_PORT,
      host,
      [host],
      disk?.manifest.current?.owner.id,
    )
    this.mesh = new MeshNode(this.node, settings, {
      checksDerivedState: true,
      monotonicMs: () => ports.monotonicMs(),
      wallMs: () => ports.wallMs(),
      after: (delayMs, run) => ports.after(delayMs, () => this.#guard(run)),
      soon: (run) => ports.after(0, () => this.#guard(run)),
      onError: (_what, error) => void this.faults.push(error),
      random: () => ports.random(),
      randomBytes: (count) => ports.randomBytes(count),
      sendDatagram: (to, bytes) => ports.sendDatagram(to, bytes),
      wires: this.chaos.wrap(wires.wiresOf(proc, PEERS_PORT)),
      lease: options.lease,
      zlib,
      disk,
      busyNotifier: {
        beat: () => {
          this.#busyNoticeMs = 0
        },
        awakeMs: () => this.#busyNoticeMs,
        notifies: () => true,
        isWatching: () => true,
        configure: (plan) => {
          this.#plan = plan
        },
      },
    })
    if (options.isFlowTight === true) this.restoreChunkSize = tightenFlow(this.mesh)
    if (options.arePeersDistant === true) this.mesh.pool.distanceMs = () => 80
    this.node.state.mesh = meshStatusOf(this.mesh)
    world.attach(this.address, {
      onDatagram: (from, bytes) => {
        this.mesh.membership.onTurn()
        this.#guard(() => this.mesh.onDatagram(from, bytes))
      },
      onStream() {},
      onStreamFailed() {},
    })
    const accept = this.chaos.wrapAccept((wire, remote) => this.mesh.pool.accept(wire, remote))
    if (this.mesh.profile.acceptsLinks) wires.listen(proc, PEERS_PORT, accept)
    wires.listen(proc, CLIENTS_PORT, (wire, remote) => this.#acceptClient(wire, remote))
    this.#start(options)
  }

  #start({ onNode, resolve, seeds }: DataNodeOptions): void {
    const start = (): void =>
      seeds ? this.mesh.start(seeds) : this.#startWithNames(this.node.state.config.list('seeds'), resolve!)
    onNode?.(this)
    if (this.mesh.disk === undefined) start()
    else this.#guard(() => this.mesh.disk!.load(start))
  }

  /** Uses small limits, so that even a few keys take many disk steps. */
  #openDisk(device: SimulatedDisk, block: BlockProcess): Disk {
    const { monotonicMs, wallMs } = this.#ports
    const after = (delayMs: number, run: () => void): void =>
      this.#ports.after(delayMs, () => this.#guard(run))
    const soon = (run: () => void): void => after(0, run)
    const disk = new Disk(this.node, {
      directory: device.directory(after, block),
      after,
      soon,
      monotonicMs,
      wallMs,
    })
    const limits = {
      stepBytes: 100,
      syncBytes: 100,
      loadBytes: 1000,
      zeroBytes: 2000,
      reserveBytes: 1000,
      marginBytes: 4000,
      retryMs: 1000,
    }
    Object.assign(disk.limits, limits)
    return disk
  }

  /** Equivalent to BGSAVE. */
  save(): void {
    if (this.node.state.disk?.isLoading === false) this.node.state.disk.save()
  }

  /** Resolves the seed hostnames and starts the node, mirroring src/process/mesh-adapters.ts. */
  #startWithNames(seedNames: readonly string[], resolve: (name: string) => readonly string[]): void {
    const { membership } = this.mesh
    const after = (delayMs: number, run: () => void): void =>
      this.#ports.after(delayMs, () => this.#guard(run))
    const names = new SeedNames(seedNames, BUS_PORT, {
      monotonicMs: () => this.#ports.monotonicMs(),
      after,
      resolve: (name, callback) => after(LOOKUP_MS, () => callback(resolve(name))),
      onResolveFailed() {},
      onResolveRecovered() {},
    })
    names.lookUp(() => {
      this.mesh.otherMeshes.seedCheck.names = names
      this.mesh.start(names.addresses)
      names.watch(
        () => membership.generation.swim.aliveCount,
        (addresses) => membership.useSeeds(addresses),
        () => membership.areSeedsMissing,
      )
    })
  }

  /** Sends the busy notices that busy-thread.ts would send once the event loop has been blocked for `busyMs`. */
  sendBusyNotices(busyMs: number): void {
    const { generation, limitMs, peers } = this.#plan
    this.#busyNoticeMs = busyMs
    if (busyMs > limitMs) return
    const notice = encodeBusyNotice({
      id: this.mesh.settings.id,
      generation,
      sentMs: this.#ports.monotonicMs(),
    })
    for (const { address, key } of peers) {
      const bytes = key && sealDatagram(notice, key, this.#ports.randomBytes(SALT_BYTES), CIPHERS)
      this.#ports.sendDatagram(address, bytes ?? notice)
    }
  }

  /** Serves a client connection, mirroring server.ts. */
  #acceptClient(wire: Wire, remote: string): WireEvents {
    const { node } = this
    const nowMs = (): number => this.#ports.wallMs()
    const context = {
      args: this.#args,
      scan: this.#scan,
      slabs: this.#slabs,
      limits: node.serverLimits,
      stats: node.state.connectionStats,
      memory: node.state.memory.clients,
      turns: this.#turns,
      clock: { nowMs },
      hasDeferredWork: () => node.inputObserver.isScheduled,
    }
    const sink = sinkOf(wire, this.hasLocalClients ? '127.0.0.1:1' : remote)
    const connection = new Connection(this.node.state.clients.nextId, context, sink, nowMs(), (created) =>
      node.acceptClient(created),
    )
    this.connections.add(connection)
    // On a node with a long uptime, so many other clients come and go that the next one would get the same number.
    if (node.state.ports.counterStart > 0) node.state.clients.latestId += CLIENT_NUMBERS - 1
    return {
      onOpen() {},
      onBytes: (chunk) =>
        this.#guard(() => {
          node.inputObserver.onInputStart()
          try {
            connection.onChunk(chunk, nowMs(), chunk.length, this.#turns.noteSender(connection))
          } finally {
            node.inputObserver.onInputEnd()
          }
        }),
      onDrain() {},
      onClosed: () => {
        this.connections.delete(connection)
        connection.onClosed('client')
        this.#turns.flush()
      },
    }
  }

  #onImmediate(): void {
    this.#guard(() => this.#turns.onWake()?.onTurn(this.#ports.wallMs()))
    this.#turns.flush()
  }

  /** A real process exits at its first disk failure, so events that are due at the same instant must not run. */
  #guard(run: () => void): void {
    if (this.#hasDiskFailed) return
    try {
      run()
    } catch (error) {
      if (!(error instanceof DiskFailure && this.#onDiskFailure)) return void this.faults.push(error)
      this.#hasDiskFailed = true
      this.#onDiskFailure(error)
    }
  }
}

function blockerOf(world: SimulatedWorld, address: Address): BlockProcess {
  const proc = world.processAt(address)
  return () => {
    const sinceMs = world.nowMs
    world.pause(address)
    return () => {
      world.at(world.nowMs, () => proc.isEnded || world.resume(address))
      return world.nowMs - sinceMs
    }
  }
}

/** Parses the directives as command-line flags. */
function configOf(directives: Readonly<Record<string, string>>): Config {
  const argv = Object.entries(directives).map(([name, text]) => `--${name}=${text}`)
  const { config, errors } = loadConfig({ argv, environment: {}, readFile: () => '' })
  if (errors.length > 0) throw new Error(errors.join('; '))
  return config
}

/** Shrinks the flow-control limits. Returns a function that restores the normal chunk size for large replies. */
function tightenFlow({ forwards, routing }: MeshNode): () => void {
  const { chunkBytesMax: pieceBytesMax, chunkBytesMin: pieceBytesMin, totalBytes } = forwards.fetcher.limits
  const replies = { replyBytes: 8, replyFrameBytes: 16, longBytes: 4 }
  routing.forwardProtocol.backlog.limits = {
    ...replies,
    runMs: 20,
    queuedBytes: 1e6,
    heldBytes: 64,
    idleTimeoutMs: 5000,
  }
  const chunks = { totalBytes: 64, chunkBytesMin: 8, chunkBytesMax: 16, pendingMax: 2 }
  forwards.fetcher.limits = { ...chunks, unsentBytes: 64, waitingBytes: 64, heldBytes: 64 }
  forwards.flow.limits = { totalBytes: 2000, clientBytes: 500, startBytes: 500, longBytes: 40 }
  return () =>
    Object.assign(forwards.fetcher.limits, {
      chunkBytesMax: pieceBytesMax,
      chunkBytesMin: pieceBytesMin,
      totalBytes,
    })
}

function sinkOf(wire: Wire, remote: string): Sink {
  return {
    remote,
    local: '',
    write(bytes, length) {
      wire.write(bytes.subarray(0, length))
      return 0
    },
    pauseReading: () => wire.pause(),
    resumeReading: () => wire.resume(),
    close: () => wire.close(),
    // A destroyed socket resets the connection as soon as the client sends anything, so assume the worst.
    destroy: () => resetWire(wire),
  }
}

/** The clock reaches `timeMs` before or during the faults of a run. 0 leaves it unchanged. */
function withClockBelow(timeMs: number, ports: GossipPorts): GossipPorts {
  if (timeMs === 0) return ports
  const skippedMs = Math.floor(timeMs - ports.random() * CLOCK_DISTANCE_MS_MAX - ports.monotonicMs())
  return { ...ports, monotonicMs: () => ports.monotonicMs() + skippedMs }
}

function nodePortsOf(ports: GossipPorts, counterStart: number): NodePorts {
  return {
    wallMs: () => ports.wallMs(),
    monotonicUs: () => ports.monotonicMs() * 1000,
    random32: () => Math.floor(ports.random() * 0x100000000) | 0,
    counterStart,
    secret32: () => Math.floor(ports.random() * 0x100000000) | 0,
    every(intervalMs, run) {
      let latestTimer = 0
      const schedule = (): void => {
        const number = ++latestTimer
        ports.after(intervalMs(), () => {
          if (number !== latestTimer) return
          run()
          schedule()
        })
      }
      schedule()
      return schedule
    },
    readCpuTime: () => ({ cpuUserSeconds: 0, cpuSystemSeconds: 0 }),
    host: SIMULATED_HOST,
    readProcess: () => EMPTY_PROCESS_STATS,
    readFile: () => '',
    writeFile() {},
    sleepMs() {},
    lua: { engine: () => scriptEngine, thread: null },
    collectGarbage: (done) => done(),
    stop() {},
  }
}

const EMPTY_PROCESS_STATS = {
  residentBytes: 0,
  heapUsedBytes: 0,
  heapTotalBytes: 0,
  externalBytes: 0,
}
const SIMULATED_HOST = {
  pid: 1,
  totalSystemBytes: 0,
  platform: 'simulated',
  architecture: 'none',
  nodeVersion: 'v0',
  executable: '',
}
