/**
 * Runs a Membership over real UDP and TCP sockets that share a port number.
 *
 * Intended for applications without their own transport. A HyperCache node supplies its own ports instead. Also
 * measures event loop lag, since a local stall would otherwise look like unresponsive peers.
 */

import { randomBytes } from 'node:crypto'
import { AssertionFailure } from './assertion.ts'
import { monotonicMs } from './clock.ts'
import { Membership } from './membership.ts'
import type { GossipEvent } from './membership-events.ts'
import type { MembershipOptions } from './membership-options.ts'
import type { MembershipTimings } from './membership-timings.ts'
import type { Address, GossipPorts, Timing } from './ports.ts'
import { joinAddress } from './wire/socket-address.ts'
import { openTcp, type TcpAdapter } from './wire/tcp.ts'
import { openUdp, type UdpAdapter } from './wire/udp.ts'

const LAG_INTERVAL_MS = 100
/** Attempts to find a port number that is free for both UDP and TCP. */
const FREE_PORT_TRIES = 8

export interface SystemOptions extends Omit<MembershipOptions, 'isTransportSecure'> {
  readonly id: string
  /** The bind address, also advertised to peers unless `advertise` is set. */
  readonly host: string
  /** 0 picks a port that is free for both UDP and TCP. */
  readonly port: number
  readonly advertise?: Address
  readonly roles?: readonly string[]
  readonly meta?: Uint8Array
  readonly seeds?: readonly Address[]
  readonly timings?: Partial<MembershipTimings>
  /** Receives every event, including those emitted before `startMembership` resolves. */
  readonly onEvent?: (event: GossipEvent) => void
  /** Receives socket and packet handler errors. A failed assertion becomes an uncaught exception instead. */
  readonly onError?: (what: string, error: unknown) => void
}

export interface RunningMembership {
  readonly membership: Membership
  readonly address: Address
  /** Leaves the mesh; resolves when the leave message was sent. */
  leave(): Promise<void>
  /** Stops immediately, without a leave message. */
  close(): Promise<void>
}

export async function startMembership(options: SystemOptions): Promise<RunningMembership> {
  const adapters = await openAdapters(options)
  const { udp, tcp, address } = adapters
  const timers = new Set<NodeJS.Timeout>()
  const ports: GossipPorts = {
    ...trackedTiming(timers),
    random: () => Math.random(),
    randomBytes: (count) => randomBytes(count),
    sendDatagram: (to, bytes) => udp.sendDatagram(to, bytes),
    sendStream: (to, bytes) => tcp.sendStream(to, bytes),
  }
  const { id, roles = [], meta = new Uint8Array(0) } = options
  const membership = new Membership({ id, address, roles, meta }, options, ports, options.timings)
  const { onEvent } = options
  if (onEvent !== undefined) membership.events.subscribe(onEvent)
  adapters.owner = membership
  membership.start(options.seeds ?? [])
  const lagTimer = watchLag(membership)
  const close = async (): Promise<void> => {
    clearInterval(lagTimer)
    membership.stop()
    for (const timer of timers) clearTimeout(timer)
    await Promise.all([udp.close(), tcp.close()])
  }
  return { membership, address, close, leave: () => leaveAndClose(membership, close) }
}

/** Keeps all timers so that `close` can clear them: a closed membership must not keep the process alive. */
function trackedTiming(timers: Set<NodeJS.Timeout>): Timing {
  return {
    monotonicMs,
    wallMs: () => Date.now(),
    after(delayMs, run) {
      const timer = setTimeout(() => {
        timers.delete(timer)
        run()
      }, delayMs)
      timers.add(timer)
    },
  }
}

interface Adapters {
  readonly udp: UdpAdapter
  readonly tcp: TcpAdapter
  readonly address: Address
  /** Receives incoming packets. Until it is set they are dropped, which the protocol tolerates. */
  owner: Membership | undefined
}

/** Opens UDP and TCP on one port number. */
async function openAdapters(options: SystemOptions): Promise<Adapters> {
  for (let tries = 1; ; tries++) {
    const adapters = { owner: undefined } as { owner: Membership | undefined; address: Address }
    const { host, cluster } = options
    const onError = (what: string, error: unknown): void => {
      if (!(error instanceof AssertionFailure)) return options.onError?.(what, error)
      adapters.owner?.stop()
      throw error
    }
    const udp = await openUdp({
      host,
      port: options.port,
      onDatagram: (from, bytes) => adapters.owner?.onDatagram(from, bytes),
      onTurn: () => adapters.owner?.onTurn(),
      onError,
    })
    adapters.address = options.advertise ?? joinAddress(host, udp.port)
    try {
      const tcp = await openTcp({
        host,
        port: udp.port,
        label: cluster,
        listeningAddress: () => adapters.address,
        onStream: (from, bytes) => adapters.owner?.onStream(from, bytes),
        onFailed: (to) => adapters.owner?.onStreamFailed(to),
        isKnownAddress: (address) => adapters.owner?.generation.isKnownAddress(address) ?? false,
        onError,
      })
      return Object.assign(adapters, { udp, tcp })
    } catch (error) {
      await udp.close()
      if (options.port !== 0 || tries === FREE_PORT_TRIES) throw error
    }
  }
}

async function leaveAndClose(membership: Membership, close: () => Promise<void>): Promise<void> {
  if (membership.isRunning) {
    await new Promise<void>((resolve) => {
      const subscription = membership.events.subscribe((event: GossipEvent) => {
        if (event.type !== 'self_left') return
        subscription.dispose()
        resolve()
      })
      membership.leave()
      if (!membership.isRunning) resolve()
    })
  }
  await close()
}

function watchLag(membership: Membership): NodeJS.Timeout {
  let dueMs = monotonicMs() + LAG_INTERVAL_MS
  return setInterval(() => {
    const nowMs = monotonicMs()
    membership.onLoopLag(Math.max(0, nowMs - dueMs))
    dueMs = nowMs + LAG_INTERVAL_MS
  }, LAG_INTERVAL_MS)
}
