/**
 * Watchdog thread that sends busy notices ("still alive" datagrams) while the node's event loop is blocked.
 *
 * The event loop publishes in shared memory when its next tick is due, and the thread sleeps until just after that
 * time. If the tick is overdue, the thread sends notices to all known peers until the node is considered hung. A
 * stopped or dead process sends none, because its threads stop with it. The thread wakes at most once per tick, and so
 * only once a second on an idle node.
 */

import type { MessagePort, Worker } from 'node:worker_threads'
import { splitAddress } from '../../gossip/index.ts'
import { CAN_END_THREADS, RUNTIME } from '../runtime/engine.ts'
import { LINK_SILENCE_MS, TICK_MS } from '../runtime/scheduling/timings.ts'
import { type BusyPlan, encodeBusyNotice, NOTICE_INTERVAL_MS } from './busy-notice.ts'
import { sealDatagram } from './sealed-datagram.ts'

export interface BusyThreadSettings {
  readonly id: string
  /** True for a peer in the same event loop: it is blocked whenever this node is, and needs no notice from the thread. */
  sharesLoop(address: string): boolean
  /** The thread bypasses fault injection, so it sends nothing while any fault is active. */
  isSilent(): boolean
  /** Odd while the event loop is in a file system call (process/blocking-calls.ts). A node that hangs in one is not busy. */
  readonly diskCalls?: Int32Array | undefined
  /** Not fatal, although without the thread a long command may cause this node's slots to fail over. */
  onError(error: unknown): void
}

/** `BusyPlan` in the form that is posted to the thread. */
interface PostedPlan extends Omit<BusyPlan, 'peers'> {
  readonly peers: readonly (BusyPlan['peers'][number] & ReturnType<typeof splitAddress>)[]
}

/** The thread only sends occasional datagrams, so keep its V8 reservations small. */
const RESOURCES = {
  maxYoungGenerationSizeMb: 1,
  maxOldGenerationSizeMb: 16,
  codeRangeSizeMb: 16,
  stackSizeMb: 1,
}

/** Indexes into the shared memory. Times are readings of `sharedClockMs`. */
const CELLS = {
  tickDueMs: 0,
  lastBeatMs: 1,
  /** How long the thread has been awake since the last beat. */
  awakeMs: 2,
  isSilent: 3,
  isRunning: 4,
  isClosed: 5,
} as const

const TIMING = {
  /** Notices begin when a tick is this late, and repeat at this interval. */
  pollMs: TICK_MS,
  /** From this delay on, the node also reports itself as busy. */
  busyAfterMs: 300,
  busyIntervalMs: NOTICE_INTERVAL_MS,
  /** After `busy-timeout`, the node still gets the full timeout of its links, for example to roll back a script. */
  lingerMs: LINK_SILENCE_MS,
  /** If the thread oversleeps by this much, the whole process was paused. */
  pauseMs: 600,
} as const

interface WatchdogData {
  readonly id: string
  readonly shared: Int32Array
  readonly diskCalls: Int32Array
  readonly cells: typeof CELLS
  readonly timing: typeof TIMING
  /** Delivers each `PostedPlan`. Deno cannot poll `parentPort`. */
  readonly plans: MessagePort
  /** Under Bun and Deno each thread's clock starts at zero. The thread then aligns its clock once, by this offset from wall time. */
  readonly wallOffsetMs: number | undefined
}

/** The same in all threads of Node.js. It wraps around after some weeks, so differences must also be truncated to 32 bits. */
function sharedClockMs(): number {
  const [seconds, nanoseconds] = process.hrtime()
  return (seconds * 1000 + nanoseconds / 1e6) | 0
}

export class BusyThread {
  readonly #settings: BusyThreadSettings
  readonly #shared = new Int32Array(new SharedArrayBuffer(4 * Object.keys(CELLS).length))
  #thread: { readonly worker: Worker; readonly plans: MessagePort } | undefined
  #isClosed = false

  constructor(settings: BusyThreadSettings) {
    this.#settings = settings
    this.beat(0)
  }

  /** Called on each event loop tick. The next call is due within `nextMs`. */
  beat(nextMs: number): void {
    const shared = this.#shared
    const nowMs = sharedClockMs()
    const dueMs = (nowMs + nextMs) | 0
    Atomics.store(shared, CELLS.lastBeatMs, nowMs)
    Atomics.store(shared, CELLS.awakeMs, 0)
    Atomics.store(shared, CELLS.isSilent, this.#settings.isSilent() ? 1 : 0)
    const previousDueMs = Atomics.exchange(shared, CELLS.tickDueMs, dueMs)
    const isEarlier = ((dueMs - previousDueMs) | 0) < 0
    if (isEarlier) Atomics.notify(shared, CELLS.tickDueMs)
  }

  /** How long the thread has been awake since the last `beat`. */
  awakeMs(): number {
    return Atomics.load(this.#shared, CELLS.awakeMs)
  }

  isWatching(): boolean {
    return Atomics.load(this.#shared, CELLS.isRunning) === 1 && !this.#settings.isSilent()
  }

  /** Sets the peers to notify and the time limit. The thread starts as soon as there is a peer. */
  configure(plan: BusyPlan): void {
    const peers = plan.peers.filter(({ address }) => this.notifies(address))
    if (this.#isClosed || (this.#thread === undefined && peers.length === 0)) return
    this.#thread ??= this.#startThread()
    this.#thread.plans.postMessage({
      ...plan,
      peers: peers.map((peer) => ({ ...peer, ...splitAddress(peer.address) })),
    } satisfies PostedPlan)
  }

  notifies(address: string): boolean {
    return !this.#isClosed && !this.#settings.sharesLoop(address)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (CAN_END_THREADS) await this.#thread?.worker.terminate()
    else Atomics.store(this.#shared, CELLS.isClosed, 1)
  }

  #startThread() {
    // Passed as source text, so the thread loads only Node.js built-ins regardless of this process's module loader.
    const send = `(${createSender.toString()})(require, ${sealDatagram.toString()})`
    const args = `require, ${sharedClockMs.toString()}, ${encodeBusyNotice.toString()}, ${send}`
    // A bundler that keeps function names, such as esbuild with `keepNames`, inserts calls of `__name`.
    const code = `const __name = (f) => f; (${runWatchdog.toString()})(${args})`
    const { diskCalls = new Int32Array(1), id, onError } = this.#settings
    const { MessageChannel, Worker } = process.getBuiltinModule('node:worker_threads')
    const { port1, port2 } = new MessageChannel()
    const workerData: WatchdogData = {
      id,
      diskCalls,
      shared: this.#shared,
      cells: CELLS,
      timing: TIMING,
      plans: port2,
      wallOffsetMs: RUNTIME === 'Node.js' ? undefined : sharedClockMs() - Date.now(),
    }
    const worker = new Worker(code, {
      eval: true,
      execArgv: [],
      resourceLimits: RESOURCES,
      workerData,
      transferList: [port2],
    })
    worker.on('error', onError)
    worker.on('exit', () => Atomics.store(this.#shared, CELLS.isRunning, 0))
    worker.unref()
    return { worker, plans: port1 }
  }
}

type SendNotice = (notice: Uint8Array, peers: PostedPlan['peers']) => void

/** Runs in the thread, and must be self-contained. `seal` encrypts and authenticates a datagram. */
function createSender(load: NodeJS.Require, seal: typeof sealDatagram): SendNotice {
  const dgram = load('node:dgram') as typeof import('node:dgram')
  const crypto = load('node:crypto') as typeof import('node:crypto')
  const sockets = new Map<string, import('node:dgram').Socket>()
  const socketFor = (host: string): import('node:dgram').Socket => {
    const type = host.includes(':') ? 'udp6' : 'udp4'
    const socket = sockets.get(type) ?? dgram.createSocket(type)
    if (!sockets.has(type)) socket.on('error', () => sockets.delete(type)).unref()
    sockets.set(type, socket)
    return socket
  }
  return (notice, peers) => {
    for (const { host, key, port } of peers) {
      const bytes = key === undefined ? notice : seal(notice, key, crypto.randomBytes(16), crypto)
      socketFor(host).send(bytes, port, host, () => {})
    }
  }
}

/** Entry point of the thread. Must be self-contained. */
function runWatchdog(
  load: NodeJS.Require,
  clockMs: typeof sharedClockMs,
  encode: typeof encodeBusyNotice,
  send: SendNotice,
): void {
  const threads = load('node:worker_threads') as typeof import('node:worker_threads')
  const { cells, diskCalls, id, plans, shared, timing, wallOffsetMs } = threads.workerData as WatchdogData
  const clockLagMs = wallOffsetMs === undefined ? 0 : Date.now() + wallOffsetMs - clockMs()
  let plan: PostedPlan = { peers: [], generation: 0, limitMs: 0 }
  let wokeMs = performance.now()
  let resumedMs = wokeMs
  let diskCall = 0
  let reportedBusyMs = Number.NEGATIVE_INFINITY

  const elapsedSince = (timeMs: number): number => (clockMs() + clockLagMs - timeMs) | 0
  const receive = () => threads.receiveMessageOnPort(plans)
  const onWake = (expectedMs: number): void => {
    const sleptMs = performance.now() - wokeMs
    wokeMs += sleptMs
    const sinceBeatMs = elapsedSince(Atomics.load(shared, cells.lastBeatMs))
    const previousCall = diskCall
    diskCall = Atomics.load(diskCalls, 0)
    const hangsInDisk = diskCall === previousCall && (diskCall & 1) === 1
    if (hangsInDisk || sleptMs > expectedMs + timing.pauseMs) resumedMs = wokeMs
    else Atomics.add(shared, cells.awakeMs, Math.round(Math.min(sleptMs, sinceBeatMs)))
    for (let posted = receive(); posted !== undefined; posted = receive()) plan = posted.message
  }
  /** Returns by how much the tick is overdue. */
  const sleepUntilOverdue = (): number => {
    for (;;) {
      const dueMs = Atomics.load(shared, cells.tickDueMs)
      const lateMs = elapsedSince(dueMs)
      if (lateMs >= timing.pollMs) return lateMs
      Atomics.wait(shared, cells.tickDueMs, dueMs, timing.pollMs - lateMs)
      onWake(timing.pollMs - lateMs)
    }
  }
  const watch = (): void => {
    onWake(timing.pollMs)
    const lateMs = sleepUntilOverdue()
    // Sleeps forever if the node has closed and the runtime cannot end this thread.
    Atomics.wait(shared, cells.isClosed, 1)
    // Sockets need this thread's event loop, so the next wait must not block.
    setTimeout(watch, timing.pollMs)
    // Time in which the whole process was paused, or the event loop hung in a disk call, was not spent working.
    const blockedMs = Math.min(lateMs, wokeMs - resumedMs)
    if (blockedMs > plan.limitMs + timing.lingerMs || Atomics.load(shared, cells.isSilent) === 1) return
    const isBusy = blockedMs >= timing.busyAfterMs && blockedMs <= plan.limitMs
    const isAliveOnly = !isBusy || wokeMs - reportedBusyMs < timing.busyIntervalMs
    if (!isAliveOnly) reportedBusyMs = wokeMs
    send(encode({ id, generation: plan.generation, sentMs: wokeMs, isAliveOnly }), plan.peers)
  }
  Atomics.store(shared, cells.isRunning, 1)
  watch()
}
