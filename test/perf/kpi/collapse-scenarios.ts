/**
 * Regression scenarios: ordinary workloads that once made a healthy mesh fail. Each runs on a three-node mesh and on
 * redis-server with two replicas.
 *
 * A scenario sends an application's requests and reports every error, while bystanders.ts measures the latency seen by
 * other clients.
 */
import net from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { encodeRequest } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { loadKeys } from '../bench/load.ts'

export interface Harness {
  /** Three client ports. For redis-server, all three are the port of the primary. */
  readonly ports: readonly [number, number, number]
  /** Workload scale: 1 for a full run, less for a smoke test. */
  readonly scale: number
  fail(text: string): void
  /** Records a duration in milliseconds, which is printed for both sides. */
  recordDuration(what: string, ms: number): void
  /** Records a remark, which is printed with the result of this side. */
  note(text: string): void
  /** The RSS of the largest process of this side. */
  residentBytes(): number
}

export interface Scenario {
  readonly name: string
  /** Command-line flags for our nodes and for redis-server. */
  readonly flags?: readonly string[]
  /** Runs before the bystanders start. */
  prepare?(harness: Harness): Promise<void>
  run(harness: Harness): Promise<void>
}

type Argv = readonly string[]

const MILLION = 1_000_000
const REPLY_TIMEOUT_MS = 120_000
/** An error reply begins with this byte. Replies whose values consist of "x" never contain the byte. */
const MINUS = 45

/** Sends `count` requests in pipelines of `depth`, one pipeline at a time, and reports every error. */
export async function sendAll(
  { fail }: Harness,
  port: number,
  count: number,
  depth: number,
  args: (i: number) => Argv,
) {
  const socket = await RespSocket.connect(port)
  for (let at = 0; at < count; at += depth) {
    const size = Math.min(depth, count - at)
    socket.send(Buffer.concat(Array.from({ length: size }, (_, i) => encodeRequest([...args(at + i)]))))
    const replies = await socket.take(size, REPLY_TIMEOUT_MS)
    for (const { type, value } of replies) if (type === 'error') fail(String(value))
    if (replies.length < size) {
      fail(socket.isClosed ? 'closed' : 'no answer')
      break
    }
  }
  socket.destroy()
}

/** Measures the latency of one request, without the time to connect. */
async function timed(harness: Harness, what: string, port: number, ...args: string[]): Promise<void> {
  const socket = await RespSocket.connect(port)
  await socket.call('PING')
  const startMs = performance.now()
  socket.command(...args)
  const { type, value } = await socket.next(REPLY_TIMEOUT_MS)
  harness.recordDuration(what, performance.now() - startMs)
  if (type === 'error') harness.fail(String(value))
  socket.destroy()
}

/** Sends all requests in one write and reads `bytes` bytes. If `disconnectAfterMs` is set, disconnects after that time. */
function read(
  { fail }: Harness,
  port: number,
  requests: Buffer,
  bytes: number,
  disconnectAfterMs = 0,
): Promise<void> {
  return new Promise((resolve) => {
    const socket = net.connect({ port, host: '127.0.0.1' })
    let receivedBytes = 0
    const end = (message: string): void => {
      clearTimeout(timer)
      if (!socket.destroyed && message !== '') fail(message)
      socket.destroy()
      resolve()
    }
    const timer = setTimeout(
      () => end(disconnectAfterMs > 0 ? '' : 'no answer'),
      disconnectAfterMs || REPLY_TIMEOUT_MS,
    )
    socket.on('data', (chunk: Buffer) => {
      receivedBytes += chunk.length
      const minus = chunk.indexOf(MINUS)
      if (minus !== -1) end(chunk.toString('latin1', minus, minus + 100).split('\r\n', 1)[0]!)
      else if (receivedBytes >= bytes) end('')
    })
    socket.on('error', () => end('the connection broke'))
    socket.on('close', () => end('closed in the middle of a reply'))
    socket.write(requests)
  })
}

function repeated(count: number, ...args: string[]): Buffer {
  return Buffer.concat(new Array<Buffer>(count).fill(encodeRequest(args)))
}

/** The length of a bulk reply with a value of `value` bytes. */
const replyBytes = (value: number): number => value + String(value).length + 5

async function concurrently(count: number, run: (i: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, i) => run(i)))
}

/** Fills the set or sorted set `key` with `count` members. */
async function fillCollection(harness: Harness, command: string, key: string, count: number): Promise<void> {
  const each = 100
  await sendAll(harness, harness.ports[0], count / each, 50, (i) => {
    const members = Array.from({ length: each }, (_, k) => `m${i * each + k}`)
    return [
      command,
      key,
      ...members.flatMap((member, k) => (command === 'ZADD' ? [`${i * each + k}`, member] : [member])),
    ]
  })
}

/** A cache normally runs with full memory, so both eviction scenarios also run once before the measurement. */
async function evictOneSlot(harness: Harness): Promise<void> {
  const [port] = harness.ports
  const value = 'x'.repeat(600)
  await loadKeys(port, 150_000, 600, '{tenant}:').catch(({ message }: Error) => harness.fail(message))
  await sendAll(harness, port, 3000, 50, (i) => ['SET', `other:${i}`, value])
}

async function evictMixedSizes(harness: Harness): Promise<void> {
  const [port, second] = harness.ports
  const value = 'x'.repeat(30_000)
  await loadKeys(port, 600_000 * harness.scale, 3).catch(({ message }: Error) => harness.fail(message))
  await sendAll(harness, second, 3000, 200, (i) => ['SET', `large:${i}`, value])
  await loadKeys(port, 300_000 * harness.scale, 3, 'k:').catch(({ message }: Error) => harness.fail(message))
}

const SMALL_MEMORY = ['--maxmemory', '60mb', '--maxmemory-policy', 'allkeys-lru']

/** Builds a scenario for a command that takes seconds. */
function slowCommand(name: string, prepared: string, ...args: string[]): Scenario {
  return {
    name,
    prepare: (harness) => fillCollection(harness, prepared, '{z}a', MILLION * harness.scale),
    // Use two nodes, so at least one coordinator is not the keys' primary.
    run: async (harness) => {
      for (const port of harness.ports.slice(0, 2)) await timed(harness, name, port, ...args)
    },
  }
}

export const SCENARIOS: readonly Scenario[] = [
  { name: 'evict-one-slot', flags: SMALL_MEMORY, prepare: evictOneSlot, run: evictOneSlot },
  { name: 'evict-mixed-sizes', flags: SMALL_MEMORY, prepare: evictMixedSizes, run: evictMixedSizes },
  {
    name: 'long-pipeline-of-reads',
    async prepare(harness) {
      await sendAll(harness, harness.ports[0], 1, 1, () => ['SET', 'b', 'x'.repeat(MILLION)])
    },
    async run(harness) {
      for (const port of harness.ports)
        await read(harness, port, repeated(200, 'GET', 'b'), 200 * replyBytes(MILLION))
    },
  },
  {
    name: 'reply-of-70-mb',
    async prepare(harness) {
      await sendAll(harness, harness.ports[0], 70, 1, (i) => ['SET', `b${i}`, 'x'.repeat(MILLION)])
    },
    async run(harness) {
      const request = encodeRequest(['MGET', ...Array.from({ length: 70 }, (_, i) => `b${i}`)])
      for (const port of harness.ports) await read(harness, port, request, 5 + 70 * replyBytes(MILLION))
    },
  },
  {
    name: 'many-read-large-values',
    async prepare(harness) {
      await sendAll(harness, harness.ports[0], 1, 1, () => ['SET', 'b', 'x'.repeat(MILLION)])
    },
    async run(harness) {
      const count = 200 * harness.scale
      const startMs = performance.now()
      for (const port of harness.ports)
        await concurrently(10, () =>
          read(harness, port, repeated(count, 'GET', 'b'), count * replyBytes(MILLION)),
        )
      harness.recordDuration('reads', performance.now() - startMs)
    },
  },
  {
    name: 'many-write-large-values',
    async run(harness) {
      const value = 'x'.repeat(MILLION)
      const startMs = performance.now()
      await concurrently(30, (i) =>
        sendAll(harness, harness.ports[i % 3]!, 100 * harness.scale, 50, (at) => [
          'SET',
          `w${i}:${at % 3}`,
          value,
        ]),
      )
      harness.recordDuration('writes', performance.now() - startMs)
    },
  },
  {
    name: 'readers-that-leave',
    async prepare(harness) {
      await sendAll(harness, harness.ports[0], 1, 1, () => ['SET', 'b', 'x'.repeat(MILLION)])
    },
    async run(harness) {
      for (const port of harness.ports)
        await concurrently(10, (i) =>
          read(harness, port, repeated(50 + 5 * i, 'GET', 'b'), Number.POSITIVE_INFINITY, 200),
        )
      await pause(3000)
    },
  },
  slowCommand('zunionstore', 'ZADD', 'ZUNIONSTORE', '{z}u', '1', '{z}a'),
  slowCommand('sunionstore', 'SADD', 'SUNIONSTORE', '{z}u', '{z}a'),
  slowCommand('sort', 'SADD', 'SORT', '{z}a', 'ALPHA', 'LIMIT', '0', '10'),
  slowCommand('copy', 'SADD', 'COPY', '{z}a', '{z}b', 'REPLACE'),
  {
    name: 'rename',
    async prepare(harness) {
      for (const command of ['SADD', 'ZADD']) await fillCollection(harness, command, `{z}${command}`, 100_000)
    },
    async run(harness) {
      const [port] = harness.ports
      for (const command of ['SADD', 'ZADD']) {
        await timed(harness, 'rename', port, 'RENAME', `{z}${command}`, `{z}${command}2`)
      }
    },
  },
  {
    name: 'unlink',
    prepare: (harness) => fillCollection(harness, 'SADD', '{z}a', MILLION * harness.scale),
    run: (harness) => timed(harness, 'unlink', harness.ports[0], 'UNLINK', '{z}a'),
  },
  {
    name: 'flushall-beside-writers',
    async run(harness) {
      let isDone = false
      const writers = concurrently(10, async (writer) => {
        while (!isDone)
          await sendAll(harness, harness.ports[writer % 3]!, 500, 1, (i) => ['SET', `w${writer}:${i}`, 'x'])
      })
      for (let flush = 0; flush < 20; flush++) {
        await pause(100 + 45 * flush)
        await sendAll(harness, harness.ports[flush % 3]!, 1, 1, () => ['FLUSHALL'])
      }
      isDone = true
      await writers
    },
  },
  { name: 'publish-large-messages', run: publish },
]

const CHANNELS = 1000
const channelOf = (number: number): string => `c${String(number).padStart(4, '0')}`

async function publish(harness: Harness): Promise<void> {
  const message = 'x'.repeat(100_000)
  const [greeting, arrival] = ['subscribe', 'message'].map(
    (kind) => encodeRequest([kind, channelOf(0), '']).length,
  )
  // The third element of a SUBSCRIBE reply is an integer: `:1`.
  const greetingBytes = Array.from({ length: CHANNELS }, (_, i) => greeting! - 3 + String(i + 1).length)
  const before = greetingBytes.reduce((sum, bytes) => sum + bytes, 0)
  const each = arrival! - replyBytes(0) + replyBytes(message.length)
  const sockets = Array.from({ length: 30 }, (_, i) =>
    net.connect({ port: harness.ports[i % 3]!, host: '127.0.0.1' }),
  )
  const receivedBytes = sockets.map(() => 0)
  for (const [i, socket] of sockets.entries()) {
    socket.on('data', (chunk: Buffer) => (receivedBytes[i]! += chunk.length))
    socket.on('error', () => harness.fail('the connection of a subscriber broke'))
    socket.write(encodeRequest(['SUBSCRIBE', ...Array.from({ length: CHANNELS }, (_, at) => channelOf(at))]))
  }
  await waitForBytes(() => Math.min(...receivedBytes), before)
  await sendAll(harness, harness.ports[0], CHANNELS, 50, (i) => ['PUBLISH', channelOf(i), message])
  await waitForBytes(() => Math.min(...receivedBytes), before + CHANNELS * each)
  const lost = receivedBytes.reduce((sum, bytes) => sum + CHANNELS - Math.round((bytes - before) / each), 0)
  for (let i = 0; i < lost; i++) harness.fail('a message did not arrive')
  for (const socket of sockets) socket.destroy()
}

/** Waits for `wanted` bytes. Gives up after ten seconds without progress. */
async function waitForBytes(count: () => number, wanted: number): Promise<void> {
  for (let [last, idle] = [-1, 0]; count() < wanted && idle < 100; idle = count() === last ? idle + 1 : 0) {
    last = count()
    await pause(100)
  }
}
