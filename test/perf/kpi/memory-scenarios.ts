/**
 * Scenarios that check that memory is returned to the OS after data is deleted. Each runs several fill-and-delete
 * cycles and reads the RSS after each cycle.
 *
 * Values of different sizes are interleaved, so surviving values are scattered among freed ones. RSS may be up to twice
 * the data size plus a fixed allowance. In a mesh, tombstones count as data, because
 * `allocator_allocated` includes them.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { Prng } from '../../support/prng.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { type Harness, type Scenario, sendAll } from './collapse-scenarios.ts'

const MEGABYTE = 2 ** 20
const FILL_BYTES = 150 * MEGABYTE
const CYCLES = 3
/** The RSS that a process may have in addition to twice its data. */
const OVERHEAD_BYTES = 130 * MEGABYTE
const WAIT_MS = 60_000
const POLL_INTERVAL_MS = 1000
/** At least this many bytes of one kind are written before the next kind follows. */
const RUN_BYTES_MIN = 6_000_000
/** The approximate amount of data in one pipeline. */
const BATCH_BYTES = 300_000
const ELEMENTS = 100_000
const ELEMENTS_PER_REQUEST = 100

type Request = readonly string[]

/** A kind of value. `bytes` is the approximate memory that one key takes in a server. */
interface Kind {
  readonly bytes: number
  requests(key: string): Request[]
}

function string(length: number): Kind {
  const value = 'x'.repeat(length)
  return { bytes: length + 50, requests: (key) => [['SET', key, value]] }
}

function collection(command: string, element: (i: number) => readonly string[]): Kind {
  return {
    bytes: ELEMENTS * 60,
    requests: (key) =>
      Array.from({ length: ELEMENTS / ELEMENTS_PER_REQUEST }, (_, from) => {
        const elements = Array.from({ length: ELEMENTS_PER_REQUEST }, (_, i) =>
          element(from * ELEMENTS_PER_REQUEST + i),
        )
        return [command, key, ...elements.flat()]
      }),
  }
}

const SMALL = [string(250)]
const MIXED = [
  string(250),
  string(30_000),
  string(1_000_000),
  collection('HSET', (i) => [`element:${i}`, 'value']),
  collection('SADD', (i) => [`element:${i}`]),
  collection('ZADD', (i) => [`${i}`, `element:${i}`]),
  collection('RPUSH', (i) => [`element:${i}`]),
]

/** Writes about `bytes` bytes, alternating between the kinds in equal shares. Returns the keys. */
async function fill(
  harness: Harness,
  kinds: readonly Kind[],
  bytes: number,
  cycle: number,
): Promise<string[]> {
  const keys: string[] = []
  const runBytes = Math.max(RUN_BYTES_MIN, ...kinds.map((kind) => kind.bytes))
  for (let written = 0; written < bytes; written += runBytes * kinds.length) {
    for (const kind of kinds) {
      const requests: Request[] = []
      for (let queuedBytes = 0; queuedBytes < runBytes; queuedBytes += kind.bytes) {
        const key = `c${cycle}:${keys.length}`
        keys.push(key)
        requests.push(...kind.requests(key))
      }
      const depth = Math.ceil((BATCH_BYTES * requests.length) / runBytes)
      await sendAll(harness, harness.ports[0], requests.length, depth, (i) => requests[i]!)
    }
  }
  return keys
}

async function allocatedBytes({ ports }: Harness): Promise<number> {
  const all = await Promise.all(
    ports.map(async (port) => {
      const socket = await RespSocket.connect(port)
      const { value } = await socket.call('INFO', 'memory')
      socket.destroy()
      return Number(/^allocator_allocated:(\d+)/m.exec(String(value))?.[1])
    }),
  )
  return Math.max(...all)
}

/** Waits up to a minute for the RSS to fall to the limit. Returns the RSS, and whether the limit is met. */
async function settle(harness: Harness): Promise<readonly [residentBytes: number, isWithinLimit: boolean]> {
  const endMs = performance.now() + WAIT_MS
  for (;;) {
    const resident = harness.residentBytes()
    const isWithinLimit = resident <= 2 * (await allocatedBytes(harness)) + OVERHEAD_BYTES
    if (isWithinLimit || performance.now() > endMs) return [resident, isWithinLimit]
    await pause(POLL_INTERVAL_MS)
  }
}

function cycles(name: string, kinds: readonly Kind[], keptFraction: number): Scenario {
  return {
    name,
    async run(harness) {
      const random = new Prng(1)
      let keys: string[] = []
      const held: number[] = []
      for (let cycle = 0; cycle < CYCLES; cycle++) {
        keys = keys.concat(await fill(harness, kinds, FILL_BYTES * harness.scale, cycle))
        const gone = keys.filter(() => !random.chance(keptFraction))
        const isGone = new Set(gone)
        await sendAll(harness, harness.ports[0], gone.length, 1000, (i) => ['DEL', gone[i]!])
        keys = keys.filter((key) => !isGone.has(key))
        const [resident, isWithinLimit] = await settle(harness)
        held.push(Math.round(resident / MEGABYTE))
        if (!isWithinLimit) harness.fail('memory does not come back')
      }
      harness.note(`holds ${held.join(', ')} MB`)
    },
  }
}

export const MEMORY_SCENARIOS: readonly Scenario[] = [
  cycles('memory-of-small-keys', SMALL, 0),
  cycles('memory-of-mixed-sizes', MIXED, 0),
  cycles('memory-of-nine-in-ten', MIXED, 0.1),
]
