/**
 * Clients that continuously read and write a large cache, and helpers that read node stats. Keys are never deleted, so
 * any nil reply is wrong unless the mesh is evicting.
 */
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import { type MeshMember, type MeshProcesses, parseStats } from '../../support/mesh-processes.ts'
import type { Prng } from '../../support/prng.ts'
import { pause } from '../soak/workload.ts'
import type { Task } from './row.ts'

export const VALUE_BYTES = 100
export const IMBALANCE_PERCENT_MAX = 2
const READ_FRACTION = 0.7
const BALANCE_MS = 30_000
const POLL_INTERVAL_MS = 100

export function keyCountOf(isQuick: boolean): number {
  return isQuick ? 50_000 : 1_000_000
}

/** One connection with one request in flight. If the node closes it, that counts as an error, and the client connects again. */
export class CacheClient {
  readonly errors: string[] = []
  /** Time between consecutive successes, so that fast errors cannot mask an outage. */
  latenciesMs: number[] = []
  wrongNils = 0
  readonly #entry: MeshMember
  readonly #random: Prng
  readonly #keys: number
  #isStopped = false
  #running: Promise<void> = Promise.resolve()

  constructor(entry: MeshMember, random: Prng, keys: number) {
    this.#entry = entry
    this.#random = random
    this.#keys = keys
  }

  start(): void {
    this.#running = this.#run()
  }

  /** Waits for one more success. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#running
  }

  async #run(): Promise<void> {
    const value = 'w'.repeat(VALUE_BYTES)
    let socket = await this.#entry.connect()
    for (let sinceMs = performance.now(); ;) {
      const key = `key:${String(this.#random.below(this.#keys)).padStart(12, '0')}`
      const isRead = this.#random.chance(READ_FRACTION)
      const reply = await (isRead ? socket.call('GET', key) : socket.call('SET', key, value))
      if (reply.type === 'closed') socket = await this.#entry.connect()
      if (reply.type === 'error' || reply.type === 'closed' || reply.type === 'silence') {
        this.errors.push(String(reply.value) || reply.type)
        continue
      }
      this.latenciesMs.push(-sinceMs + (sinceMs = performance.now()))
      if (isRead && reply.type === 'nil') this.wrongNils++
      if (this.#isStopped) return socket.destroy()
    }
  }
}

export async function meshStats(member: MeshMember, ...args: string[]): Promise<ReadonlyMap<string, string>> {
  const socket = await member.connect()
  const reply = parseStats(await socket.call('MESH', ...args))
  socket.destroy()
  return reply
}

export async function statPerNode(mesh: MeshProcesses, name: string): Promise<number[]> {
  const all = await Promise.all(mesh.running.map((member) => meshStats(member, 'INFO')))
  return all.map((stats) => Number(stats.get(name)))
}

/** The largest deviation of a node from an equal share of primary slots, in percent. */
export async function imbalanceOf(mesh: MeshProcesses): Promise<number> {
  const slotCounts = await statPerNode(mesh, 'mesh_slots_serving')
  const share = SLOT_COUNT / slotCounts.length
  return (Math.max(...slotCounts.map((count) => Math.abs(count - share))) / share) * 100
}

/**
 * Primary roles move after the copies, one shard at a time. If they do not, the KPI reports the imbalance that remains.
 * Returns how long it has waited.
 */
export async function untilBalanced(mesh: MeshProcesses, { log }: Task): Promise<number> {
  const startMs = performance.now()
  while (performance.now() - startMs < BALANCE_MS && (await imbalanceOf(mesh)) > IMBALANCE_PERCENT_MAX)
    await pause(POLL_INTERVAL_MS)
  const waitedMs = Math.round(performance.now() - startMs)
  log(`the primary roles moved for ${waitedMs} ms after the copies`)
  return waitedMs
}
