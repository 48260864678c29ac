/*
 * Network and process faults of a simulated mesh that last until `heal` is called. Directed tests and the liveness
 * simulation (liveness.ts) use them. Nodes are identified by number.
 *
 *   const faults = new PermanentFaults(mesh)
 *   faults.keepOnly([[0, 1], [1, 2]])    // a chain
 *   faults.delay(2, 40)                  // node 2 is a round trip of 80 ms away
 *
 * The class also records which links and nodes are still sound, so that a checker does not have to ask the nodes.
 */
import type { LinkProfile } from '../../support/simulated-world.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'

export type NodePair = readonly [number, number]

/** Interval at which a node's background thread sends busy notices. */
const NOTICE_MS = 200
/** The latency of a delayed link varies by this fraction. */
const JITTER_SHARE = 0.05

export class PermanentFaults {
  readonly log: string[] = []
  readonly #mesh: DataMesh
  readonly #brokenLinks = new Set<string>()
  readonly #undo: (() => void)[] = []

  constructor(mesh: DataMesh) {
    this.#mesh = mesh
  }

  /** Whether the two nodes can hold a direct TCP connection. */
  hasLink(a: number, b: number): boolean {
    return !this.#brokenLinks.has(linkName(a, b))
  }

  /** Drops all packets between two nodes. */
  cut(a: number, b: number): void {
    this.note(`cut ${nameOf(a)} <-> ${nameOf(b)}`)
    this.#drop(a, b)
    this.#drop(b, a)
  }

  /** Drops the packets in one direction. Datagrams still pass in the other. */
  cutOneWay(from: number, to: number): void {
    this.note(`cut ${nameOf(from)} -> ${nameOf(to)}`)
    this.#drop(from, to)
  }

  /** Cuts every link except these. */
  keepOnly(links: readonly NodePair[]): void {
    const kept = new Set(links.map(([a, b]) => linkName(a, b)))
    for (const [a, b] of allPairs(this.#mesh.addresses.length)) if (!kept.has(linkName(a, b))) this.cut(a, b)
  }

  /** Cuts all links of a node. Its clients still reach it. */
  isolate(number: number): void {
    for (const other of this.#othersOf(number)) this.cut(number, other)
  }

  /** Simulates a firewall's REJECT rule: connections are reset, and dials are refused as if the process had ended. */
  reject(a: number, b: number, protocols: 'tcp' | 'all' = 'all'): void {
    const { addresses, wires } = this.#mesh
    this.note(`reject ${protocols} ${nameOf(a)} <-> ${nameOf(b)}`)
    this.#brokenLinks.add(linkName(a, b))
    wires.setRejecting(addresses[a]!, addresses[b]!, true)
    wires.resetConnections(addresses[a]!, addresses[b]!, true)
    this.#undo.push(() => wires.setRejecting(addresses[a]!, addresses[b]!, false))
    if (protocols === 'all') this.#setProfile(a, b, { areDatagramsBlocked: true })
  }

  /** Gives all links between this node and its peers a one-way latency. */
  delay(number: number, oneWayMs: number, peers?: readonly number[]): void {
    const links = peers === undefined ? '' : ` <-> ${peers.map(nameOf).join()}`
    this.note(`delay ${nameOf(number)}${links} by ${oneWayMs.toFixed(0)} ms each way`)
    const profile = {
      latencyMsMin: oneWayMs * (1 - JITTER_SHARE),
      latencyMsMax: oneWayMs * (1 + JITTER_SHARE),
    }
    for (const other of peers ?? this.#othersOf(number)) this.#setProfile(number, other, profile)
  }

  /** Stops and continues the process in a cycle, as a CPU quota does. */
  throttle(number: number, stoppedMs: number, runningMs: number): void {
    const { addresses, world } = this.#mesh
    this.note(
      `throttle ${nameOf(number)}: stopped ${stoppedMs.toFixed(0)} ms, runs ${runningMs.toFixed(0)} ms`,
    )
    const isActive = this.#pause(number)
    const toggle = (isStopped: boolean): void => {
      if (!isActive()) return
      if (isStopped) world.pause(addresses[number]!)
      else world.resume(addresses[number]!)
      world.at(world.nowMs + (isStopped ? stoppedMs : runningMs), () => toggle(!isStopped))
    }
    toggle(true)
  }

  /** SIGSTOP. The kernel still accepts connections and data. */
  freeze(number: number): void {
    this.note(`freeze ${nameOf(number)}`)
    this.#pause(number)
  }

  /** Blocks the event loop, as an endless command does. The background thread sends busy notices up to its limit. */
  block(number: number): void {
    const { nodes, world } = this.#mesh
    this.note(`busy ${nameOf(number)}`)
    const isActive = this.#pause(number)
    const sinceMs = world.nowMs
    const sendNotice = (): void => {
      if (!isActive()) return
      nodes[number]!.sendBusyNotices(world.nowMs - sinceMs)
      world.at(world.nowMs + NOTICE_MS, sendNotice)
    }
    world.at(sinceMs + NOTICE_MS, sendNotice)
  }

  /** Ends all faults. */
  heal(): void {
    this.note('all faults end')
    this.#brokenLinks.clear()
    for (const undo of this.#undo.splice(0)) undo()
  }

  /** Adds a line with the current time to the log. */
  note(text: string): void {
    this.log.push(`${this.#mesh.world.nowMs.toFixed(0)} ${text}`)
  }

  #othersOf(number: number): number[] {
    return [...this.#mesh.addresses.keys()].filter((other) => other !== number)
  }

  #drop(from: number, to: number): void {
    const { addresses, world } = this.#mesh
    this.#brokenLinks.add(linkName(from, to))
    world.cut(addresses[from]!, addresses[to]!)
    this.#undo.push(() => world.mend(addresses[from]!, addresses[to]!))
  }

  #setProfile(a: number, b: number, profile: Partial<LinkProfile>): void {
    const { addresses, world } = this.#mesh
    world.setLink(addresses[a]!, addresses[b]!, profile)
    world.setLink(addresses[b]!, addresses[a]!, profile)
    this.#undo.push(() => {
      world.clearLink(addresses[a]!, addresses[b]!)
      world.clearLink(addresses[b]!, addresses[a]!)
    })
  }

  /** Stops the process. The returned function reports false once the fault has healed or the process has ended. */
  #pause(number: number): () => boolean {
    const { addresses, nodes, world } = this.#mesh
    const node = nodes[number]
    let isHealed = false
    world.pause(addresses[number]!)
    this.#undo.push(() => {
      isHealed = true
      world.resume(addresses[number]!)
    })
    return () => !isHealed && nodes[number] === node
  }
}

/** Returns the links of a complete graph. */
export function allPairs(size: number): NodePair[] {
  const pairs: NodePair[] = []
  for (let a = 0; a < size; a++) for (let b = a + 1; b < size; b++) pairs.push([a, b])
  return pairs
}

function linkName(a: number, b: number): string {
  return `${Math.min(a, b)}-${Math.max(a, b)}`
}
