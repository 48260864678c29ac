/*
 * The requests that have budgets, and how they are sent.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { TICK_MS } from '../../../src/runtime/scheduling/timings.ts'
import { encodeRequest, show } from '../../support/reply.ts'
import type { NodeName, ProbedMesh } from './probed-mesh.ts'

export interface Workload {
  readonly name: string
  readonly entry: NodeName
  /** The requests that the client sends before it waits for the replies. */
  readonly depth: number
  readonly evicts: boolean
  requestFor(key: string): string[]
}

const VALUE = 'v'.repeat(100)
/** Few enough that every key has been used before the counting starts. */
const KEY_COUNT = 100
const FILLING_DEPTH = 1000
const PIPELINE_DEPTH = 16
const SCRIPT = "redis.call('GET', KEYS[1]) return redis.call('SET', KEYS[1], ARGV[1])"
const SCRIPT_SHA = createHash('sha1').update(SCRIPT).digest('hex')
/** The clocks move in steps of this length, which is also the delay of frames that nobody waits for. */
const STEP_MS = 5
/** These make 4,000 sequential or 16,000 pipelined requests per second. */
const SEQUENTIAL_PER_STEP = 20
const PIPELINES_PER_STEP = 5
/** Long enough for the leases of the previous workload to expire. */
const REST_MS = 4 * TICK_MS
const EVICTION_MAXMEMORY = '8mb'

const REQUESTS = {
  SET: (key: string) => ['SET', key, VALUE],
  Script: (key: string) => ['EVALSHA', SCRIPT_SHA, '1', key, VALUE],
  GET: (key: string) => ['GET', key],
}
const ENTRIES = ['primary', 'replica', 'edge'] as const

function workloadsOf(label: string, requestFor: Workload['requestFor'], entry: NodeName, evicts = false) {
  return [
    { name: `${label}, ${entry}, sequential`, depth: 1, entry, evicts, requestFor },
    { name: `${label}, ${entry}, pipelined`, depth: PIPELINE_DEPTH, entry, evicts, requestFor },
  ]
}

export const WORKLOADS: readonly Workload[] = [
  ...Object.entries(REQUESTS).flatMap(([label, requestFor]) =>
    ENTRIES.flatMap((entry) => workloadsOf(label, requestFor, entry)),
  ),
  ...workloadsOf('Evicting SET', REQUESTS.SET, 'primary', true),
]

const roundTripsPerStep = ({ depth }: Workload): number =>
  depth === 1 ? SEQUENTIAL_PER_STEP : PIPELINES_PER_STEP

export function requestsPerTick(workload: Workload): number {
  return (TICK_MS / STEP_MS) * roundTripsPerStep(workload) * workload.depth
}

export class WorkloadClient {
  readonly #mesh: ProbedMesh
  #sentCount = 0

  constructor(mesh: ProbedMesh) {
    this.#mesh = mesh
  }

  /** Brings the mesh into the steady state of the workload. */
  async prepare(workload: Workload): Promise<void> {
    await this.#call('CONFIG', 'SET', 'maxmemory-policy', workload.evicts ? 'allkeys-lru' : 'noeviction')
    await this.#call('CONFIG', 'SET', 'maxmemory', workload.evicts ? EVICTION_MAXMEMORY : '0')
    await this.#call('SCRIPT', 'LOAD', SCRIPT)
    const depth = workload.evicts ? FILLING_DEPTH : KEY_COUNT
    const filling = { ...workload, entry: 'primary', depth, requestFor: REQUESTS.SET } as const
    const evictedBefore = await this.#evictedCount()
    do {
      await this.#roundTrip(filling)
      await this.#mesh.advance(TICK_MS)
    } while (workload.evicts && (await this.#evictedCount()) === evictedBefore)
    await this.#mesh.idle(REST_MS)
    await this.runForOneTick(workload)
  }

  async runForOneTick(workload: Workload): Promise<void> {
    for (let passedMs = 0; passedMs < TICK_MS; passedMs += STEP_MS) {
      for (let i = 0; i < roundTripsPerStep(workload); i++) await this.#roundTrip(workload)
      await this.#mesh.advance(STEP_MS)
    }
  }

  async #roundTrip({ depth, entry, evicts, name, requestFor }: Workload): Promise<void> {
    const client = this.#mesh.clientAt(entry)
    const requests = Array.from({ length: depth }, () => {
      const number = this.#sentCount++
      return encodeRequest(requestFor(evicts ? `new:${number}` : `key:${number % KEY_COUNT}`))
    })
    client.send(Buffer.concat(requests))
    const replies = await client.take(depth)
    assert.equal(replies.length, depth, `${name}: a reply is missing. Does it wait for a timer?`)
    for (const reply of replies)
      if (reply.value !== 'OK' && reply.value !== VALUE) assert.fail(`${name}: got ${show(reply)}`)
  }

  async #call(...request: string[]): Promise<void> {
    const reply = await this.#mesh.clientAt('primary').call(...request)
    assert.ok(reply.type !== 'error', `${request.join(' ')}: got ${show(reply)}`)
  }

  async #evictedCount(): Promise<number> {
    return (await this.#mesh.readField('evicted_keys', 'INFO', 'stats'))[0]!
  }
}
