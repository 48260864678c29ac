/*
 * The clients of a liveness run (liveness.ts). Each stays with one node, so its results show what that node serves.
 * Their keys are registers with unique values, which the linearizability checker also covers.
 */
import { SLOT_COUNT, slotOf } from '../../../src/store/index/hash-slot.ts'
import type { Operation } from '../checkers/history.ts'
import type { DataClient } from '../harness/data-client.ts'
import type { DataMesh } from '../harness/data-mesh.ts'
import type { AddClient } from './data.ts'

/** A little longer than a client waits for a reply. */
const REPLY_MS_MAX = 9000
const THINK_MS_MAX = 1200

export interface ProbeResult {
  readonly number: number
  readonly slot: number
  readonly isServed: boolean
  /** The failed request, if any. Undefined too if the node did not admit the client. */
  readonly failure: Operation | undefined
}

export class LivenessProbes {
  isPaused = false
  readonly #mesh: DataMesh
  readonly #addClient: AddClient
  readonly #keys = keysBySlot()
  /** The node number of each continuous client, by name. */
  readonly #numbers = new Map<string, number>()
  #history: readonly Operation[] = []
  #readCount = 0
  #inFlight: Operation[] = []
  #values = 0

  constructor(mesh: DataMesh, addClient: AddClient) {
    this.#mesh = mesh
    this.#addClient = addClient
  }

  /** Adds a client that keeps reading and writing at a node, if possible in one of the slots that `slots` returns. */
  watch(number: number, slots: () => readonly number[]): void {
    const client = this.#connect(number, THINK_MS_MAX, (random) => {
      const candidates = slots()
      const slot = candidates[Math.floor(random() * candidates.length)] ?? Math.floor(random() * SLOT_COUNT)
      return this.#request(slot, random() < 0.6)
    })
    this.#numbers.set(client.name, number)
    this.#history = client.history
  }

  /** Returns the requests of those clients that have failed or timed out since the last call. */
  takeFailures(): ProbeResult[] {
    const begun = this.#history.slice(this.#readCount).filter(({ client }) => this.#numbers.has(client))
    this.#readCount = this.#history.length
    const unfinished = [...this.#inFlight, ...begun].filter(({ outcome }) => outcome !== 'done')
    const isInFlight = ({ fencedMs, invokedMs, reply }: Operation): boolean =>
      reply === undefined && fencedMs === undefined && this.#mesh.world.nowMs - invokedMs < REPLY_MS_MAX
    this.#inFlight = unfinished.filter(isInFlight)
    return unfinished
      .filter((operation) => !isInFlight(operation))
      .map((failure) => ({
        number: this.#numbers.get(failure.client)!,
        slot: this.#keys.indexOf(failure.key),
        isServed: false,
        failure,
      }))
  }

  /** Writes and reads each of the slots at each of the nodes, all at once. Runs the simulation until they have replied. */
  sweep(numbers: readonly number[], slots: readonly number[]): ProbeResult[] {
    this.isPaused = false
    const probes = numbers.flatMap((number) =>
      slots.map((slot) => ({ number, slot, client: this.#writeAndRead(number, slot) })),
    )
    const firstIndex = probes[0]?.client.history.length
    this.#mesh.world.runUntil(() => probes.every(({ client }) => client.isDone), 2 * REPLY_MS_MAX, 50)
    return probes.map(({ client, number, slot }) => {
      client.isStopped = true
      const operations = client.history.slice(firstIndex).filter((each) => each.client === client.name)
      const failures = operations.filter(({ outcome }) => outcome !== 'done')
      const failure = failures.find((each) => !isDiskFull(each)) ?? failures[0]
      return { number, slot, isServed: operations.length > 0 && failure === undefined, failure }
    })
  }

  #writeAndRead(number: number, slot: number): DataClient {
    let count = 0
    const client = this.#connect(number, 0, () => {
      client.isStopped = ++count === 2
      return this.#request(slot, count === 1)
    })
    return client
  }

  #connect(number: number, thinkMsMax: number, next: (random: () => number) => string[]): DataClient {
    const addresses = [this.#mesh.addresses[number]!]
    return this.#addClient({
      addresses,
      readLevel: 'quorum',
      pipeline: 1,
      thinkMsMin: 0,
      thinkMsMax,
      next,
      isPaused: () => this.isPaused,
    })
  }

  #request(slot: number, isWrite: boolean): string[] {
    const key = this.#keys[slot]!
    return isWrite ? ['SET', key, `v${++this.#values}`] : ['GET', key]
  }
}

export function isDiskFull(operation: Operation | undefined): boolean {
  return operation?.reply?.type === 'error' && /^OOM .* disk/.test(String(operation.reply.value))
}

function keysBySlot(): string[] {
  const keys = new Map<number, string>()
  for (let number = 0; keys.size < SLOT_COUNT; number++) {
    const key = `r-probe${number}`
    keys.set(slotOf(Buffer.from(key), 0, key.length), key)
  }
  return Array.from({ length: SLOT_COUNT }, (_, slot) => keys.get(slot)!)
}
