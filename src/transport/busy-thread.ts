/**
 * Watchdog thread that sends busy notices ("still alive" datagrams) while the node's event loop is blocked.
 *
 * The event loop increments a counter in shared memory. When the counter stops advancing, the thread sends busy notices
 * to all known peers until the node is considered hung. A stopped or dead process sends none, because its threads stop
 * with it. The thread polls five times a second, or once per tick while the node is idle.
 */
import type { Worker } from 'node:worker_threads'
import { splitAddress } from '../../gossip/index.ts'
import { type BusyPlan, encodeBusyNotice, NOTICE_INTERVAL_MS } from './busy-notice.ts'
import { sealDatagram } from './sealed-datagram.ts'

export interface BusyThreadSettings {
  readonly id: string
  /** True for a peer in the same event loop: it is blocked whenever this node is, and needs no notice from the thread. */
  sharesLoop(address: string): boolean
  /** The thread bypasses fault injection, so it sends nothing while any fault is active. */
  isSilent(): boolean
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

export class BusyThread {
  readonly #settings: BusyThreadSettings
  /**
   * Shared state: [event loop tick count, ms the thread has been awake, 1 if it must stay silent, expected idle time in
   * ms].
   */
  readonly #beats = new Int32Array(new SharedArrayBuffer(16))
  #worker: Worker | undefined
  /** The thread's awake time as of the last `beat`. */
  #awakeMs = 0
  #isClosed = false

  constructor(settings: BusyThreadSettings) {
    this.#settings = settings
  }

  /** Called on each event loop tick. The next call is due within `nextMs`. */
  beat(nextMs: number): void {
    Atomics.add(this.#beats, 0, 1)
    Atomics.store(this.#beats, 2, this.#settings.isSilent() ? 1 : 0)
    this.#awakeMs = Atomics.load(this.#beats, 1)
    // Round up to whole polling intervals, so small changes in the idle time do not wake the thread.
    const idleMs =
      nextMs > NOTICE_INTERVAL_MS ? Math.ceil(nextMs / NOTICE_INTERVAL_MS) * NOTICE_INTERVAL_MS : 0
    if (Atomics.exchange(this.#beats, 3, idleMs) > idleMs) Atomics.notify(this.#beats, 3)
  }

  /** How long the thread has been awake since the last `beat`. */
  awakeMs(): number {
    // The 32-bit count of milliseconds wraps around after some weeks.
    return (Atomics.load(this.#beats, 1) - this.#awakeMs) | 0
  }

  /** Sets the peers to notify and the time limit. The thread starts as soon as there is a peer. */
  configure(plan: BusyPlan): void {
    const peers = plan.peers.filter(({ address }) => this.notifies(address))
    if (this.#isClosed || (this.#worker === undefined && peers.length === 0)) return
    this.#worker ??= this.#startWorker()
    this.#worker.postMessage({
      ...plan,
      peers: peers.map((peer) => ({ ...peer, ...splitAddress(peer.address) })),
    } satisfies PostedPlan)
  }

  notifies(address: string): boolean {
    return !this.#isClosed && !this.#settings.sharesLoop(address)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#worker?.terminate()
  }

  #startWorker(): Worker {
    // Passed as source text, so the thread loads only Node.js built-ins regardless of this process's module loader.
    const code = `const __name = (f) => f; (${runWatchdog.toString()})(require, ${encodeBusyNotice.toString()}, ${sealDatagram.toString()})`
    const { id, onError } = this.#settings
    const workerData = { id, beats: this.#beats, pollMs: NOTICE_INTERVAL_MS }
    const { Worker } = process.getBuiltinModule('node:worker_threads')
    const worker = new Worker(code, { eval: true, execArgv: [], resourceLimits: RESOURCES, workerData })
    worker.on('error', onError)
    worker.unref()
    return worker
  }
}

/** Entry point of the thread. Must be self-contained. `seal` encrypts and authenticates a datagram. */
function runWatchdog(load: NodeJS.Require, encode: typeof encodeBusyNotice, seal: typeof sealDatagram): void {
  const { parentPort, workerData } = load('node:worker_threads') as typeof import('node:worker_threads')
  const dgram = load('node:dgram') as typeof import('node:dgram')
  const { isIPv6 } = load('node:net') as typeof import('node:net')
  const crypto = load('node:crypto') as typeof import('node:crypto')
  const blockedThresholdMs = 250
  const { beats, id, pollMs } = workerData as BusyThreadSettings & { beats: Int32Array; pollMs: number }
  const sockets = new Map<string, import('node:dgram').Socket>()
  let plan: PostedPlan = { peers: [], birth: 0, limitMs: 0 }
  let beat = 0
  let sinceMs = performance.now()
  let polledAtMs = sinceMs

  const socketFor = (host: string): import('node:dgram').Socket => {
    const type = isIPv6(host) ? 'udp6' : 'udp4'
    const socket = sockets.get(type) ?? dgram.createSocket(type)
    if (!sockets.has(type)) socket.on('error', () => sockets.delete(type)).unref()
    sockets.set(type, socket)
    return socket
  }

  parentPort!.on('message', (message: PostedPlan) => {
    plan = message
  })
  /** `expectedMs` is the intended sleep duration. */
  const poll = (expectedMs: number): void => {
    const nowMs = performance.now()
    const tickCount = Atomics.load(beats, 0)
    const sleptMs = nowMs - polledAtMs
    polledAtMs = nowMs
    // If the whole process was paused, the event loop has not had a chance to run yet.
    const wasPaused = sleptMs > expectedMs + 3 * pollMs
    Atomics.add(beats, 1, Math.round(wasPaused ? pollMs : sleptMs))
    if (tickCount !== beat || wasPaused) sinceMs = nowMs
    beat = tickCount
  }
  const isBlocked = (): boolean => polledAtMs - sinceMs >= blockedThresholdMs + Atomics.load(beats, 3)
  setInterval(() => {
    poll(pollMs)
    // While the node is idle, sleep until its next announced tick. If that tick does not come, the event loop is
    // blocked.
    for (let idleMs = Atomics.load(beats, 3); idleMs > 0 && !isBlocked(); idleMs = Atomics.load(beats, 3)) {
      Atomics.wait(beats, 3, idleMs, idleMs)
      poll(idleMs)
    }
    if (!isBlocked() || polledAtMs - sinceMs > plan.limitMs || Atomics.load(beats, 2) === 1) return
    const notice = encode({ id, generation: plan.birth, sentMs: polledAtMs })
    for (const { host, key, port } of plan.peers) {
      const bytes = key === undefined ? notice : seal(notice, key, crypto.randomBytes(16), crypto)
      socketFor(host).send(bytes, port, host, () => {})
    }
  }, pollMs)
}
