/*
 * Injects the faults of schedule.ts, and records when each was in effect. The name is Jepsen's.
 *
 * It stays within what the mesh promises to survive (docs/consistency.md). Without persistence, a node that exits loses
 * its copy, so the next one is stopped only after the previous one is ready again. With persistence, no copy is ever
 * lost, and nothing waits. Pauses and partitions destroy nothing, so they are not limited.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChildServer } from '../support/child-server.ts'
import { eventually } from '../support/eventually.ts'
import type { MeshMember } from '../support/mesh-processes.ts'
import { show } from '../support/reply.ts'
import type { History } from './history.ts'
import { cutOf, type Network } from './network.ts'
import { ask, type Nodes } from './nodes.ts'
import type { Options } from './options.ts'
import { faultsOf, type PlannedFault, TRACKS, type Track } from './schedule.ts'

/** Generous, because the other tracks go on while a node catches up. */
const READY_TIMEOUT_MS = 120_000
const FAILOVER_TIMEOUT_MS = 10_000

export class Nemesis {
  readonly #options: Options
  readonly #nodes: Nodes
  readonly #network: Network
  readonly #history: History
  /** Ends the current faults early, and prevents further ones. */
  readonly #end: AbortSignal
  #paused: ChildServer | undefined

  constructor(options: Options, nodes: Nodes, network: Network, history: History, end: AbortSignal) {
    this.#options = options
    this.#nodes = nodes
    this.#network = network
    this.#history = history
    this.#end = end
  }

  /** Resolves after the end signal, when all nodes run again and the network has been told to heal. */
  async run(): Promise<void> {
    await Promise.all(
      TRACKS.map((track) => this.#runTrack(track).catch((error) => this.#history.addError(error))),
    )
  }

  async #runTrack(track: Track): Promise<void> {
    for (const fault of faultsOf(track, this.#options)) {
      await this.#wait(fault.gapMs)
      const victims = await this.#victimsOf(fault)
      if (this.#end.aborted) return
      await this.#inject(track, fault, victims)
    }
  }

  async #victimsOf({ order, targetsPrimary, kind }: PlannedFault): Promise<MeshMember[]> {
    const members = order.map((index) => this.#nodes.members[index]!)
    const primary = targetsPrimary || kind === 'failover' ? await this.#nodes.findPrimary() : undefined
    return primary === undefined ? members : [primary, ...members.filter((member) => member !== primary)]
  }

  async #inject(track: Track, fault: PlannedFault, victims: readonly MeshMember[]): Promise<void> {
    const { delayMs, durationMs, kind } = fault
    const nodes = this.#nodes
    const network = this.#network
    const during = (target: string, run: () => Promise<void>): Promise<void> =>
      this.#history.recordFault({ track, kind, target }, run)

    switch (kind) {
      case 'kill':
      case 'restart':
      case 'kill-all': {
        // A paused process would not act on SIGTERM, and be reported as hanging.
        const eligible = victims.filter(({ server }) => kind !== 'restart' || server !== this.#paused)
        const stopped = kind === 'kill-all' ? nodes.members : eligible.slice(0, 1)
        await during(stopped.map(({ name }) => name).join(' '), async () => {
          await Promise.all(stopped.map((each) => (kind === 'restart' ? nodes.stop(each) : nodes.kill(each))))
          await this.#wait(durationMs)
          await this.#restart(stopped)
        })
        if (!this.#options.isPersistent) await this.#untilReady(stopped[0]!)
        return
      }
      case 'pause': {
        const server = victims.find((member) => nodes.isUp(member))?.server
        if (server === undefined) return
        return during(server.name, async () => {
          this.#paused = server
          server.signal('SIGSTOP')
          await Promise.race([this.#wait(durationMs), server.waitForExit()])
          server.signal('SIGCONT')
          this.#paused = undefined
        })
      }
      case 'isolate':
      case 'halves':
      case 'cut-link': {
        const names = victims.map(({ name }) => name)
        const cut = cutOf(kind, names)
        return during(cut.map((side) => side.join(' ')).join(' | '), async () => {
          network.cut = cut
          await this.#wait(durationMs)
          network.cut = undefined
        })
      }
      case 'latency':
        return during(`up to ${delayMs} ms`, async () => {
          network.delayMs = delayMs
          await this.#wait(durationMs)
          network.delayMs = 0
        })
      case 'failover':
        // The primary is the first victim, so the last one is not.
        return this.#failOver(victims.at(-1)!)
    }
  }

  /** Waits for every start even if one fails, because a process that is still starting could not be killed. */
  async #restart(members: readonly MeshMember[]): Promise<void> {
    const starts = await Promise.allSettled(members.map((member) => this.#nodes.restart(member)))
    for (const start of starts) if (start.status === 'rejected') throw start.reason
  }

  #untilReady(member: MeshMember): Promise<void> {
    const isDone = async (): Promise<boolean> => this.#end.aborted || (await this.#nodes.isReady(member))
    return eventually(`${member.name} is ready after its restart`, isDone, READY_TIMEOUT_MS)
  }

  /** The other faults often make the mesh refuse a failover. Only one that has happened counts as a fault. */
  async #failOver({ name, server }: MeshMember): Promise<void> {
    const startMs = this.#history.nowMs
    const [reply] = await ask(server, [['CLUSTER', 'FAILOVER']], FAILOVER_TIMEOUT_MS)
    const endMs = this.#history.nowMs
    if (reply?.value !== 'OK') return this.#history.log(`no failover to ${name}: ${show(reply, 100)}`)
    this.#history.log(`failover to ${name}`)
    this.#history.faults.push({ track: 'failover', kind: 'failover', target: name, startMs, endMs })
  }

  #wait(durationMs: number): Promise<void> {
    return sleep(durationMs, undefined, { signal: this.#end }).catch(() => {})
  }
}
