/**
 * Regression scenarios: ordinary workloads that once made a healthy mesh fail. Each runs on a three-node mesh and on
 * redis-server with two replicas.
 *
 * A scenario sends an application's requests and reports every error, while bystanders.ts measures the latency seen by
 * other clients.
 */
import net from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { loadKeys } from '../bench/load.ts'
import { encodeRequest } from '../support/reply.ts'
import { RespSocket } from '../support/resp-socket.ts'

export interface Stage {
  /** Three client ports. For redis-server, all three are the port of the primary. */
  readonly ports: readonly [number, number, number]
  /** Workload scale: 1 for a full run, less for a smoke test. */
  readonly share: number
  fail(text: string): void
  /** Records a duration in milliseconds, which is printed for both sides. */
  took(what: string, ms: number): void
  /** Records a remark, which is printed with the result of this side. */
  note(text: string): void
  /** The RSS of the largest process of this side. */
  residentBytes(): number
}

export interface Scene {
  readonly name: string
  /** Command-line flags for our nodes and for redis-server. */
  readonly flags?: readonly string[]
  /** Runs before the bystanders start. */
  prepare?(stage: Stage): Promise<void>
  play(stage: Stage): Promise<void>
}

type Words = readonly string[]

const MILLION = 1_000_000
const ANSWER_MS = 120_000
/** An error reply begins with this byte. Replies whose values consist of "x" never contain the byte. */
const MINUS = 45

/** Sends `count` requests in pipelines of `depth`, one pipeline at a time, and reports every error. */
export async function sendAll(
  { fail }: Stage,
  port: number,
  count: number,
  depth: number,
  words: (i: number) => Words,
) {
  const socket = await RespSocket.connect(port)
  for (let at = 0; at < count; at += depth) {
    const size = Math.min(depth, count - at)
    socket.send(Buffer.concat(Array.from({ length: size }, (_, i) => encodeRequest([...words(at + i)]))))
    const replies = await socket.take(size, ANSWER_MS)
    for (const { type, value } of replies) if (type === 'error') fail(String(value))
    if (replies.length < size) {
      fail(socket.isClosed ? 'closed' : 'no answer')
      break
    }
  }
  socket.destroy()
}

/** Measures the latency of one request, without the time to connect. */
async function timed(stage: Stage, what: string, port: number, ...words: string[]): Promise<void> {
  const socket = await RespSocket.connect(port)
  await socket.call('PING')
  const startMs = performance.now()
  socket.command(...words)
  const { type, value } = await socket.next(ANSWER_MS)
  stage.took(what, performance.now() - startMs)
  if (type === 'error') stage.fail(String(value))
  socket.destroy()
}

/** Sends all requests in one write and reads `bytes` bytes. If `disconnectAfterMs` is set, disconnects after that time. */
function read({ fail }: Stage, port: number, requests: Buffer, bytes: number, leaveMs = 0): Promise<void> {
  return new Promise((resolve) => {
    const socket = net.connect({ port, host: '127.0.0.1' })
    let got = 0
    const end = (message: string): void => {
      clearTimeout(timer)
      if (!socket.destroyed && message !== '') fail(message)
      socket.destroy()
      resolve()
    }
    const timer = setTimeout(() => end(leaveMs > 0 ? '' : 'no answer'), leaveMs || ANSWER_MS)
    socket.on('data', (chunk: Buffer) => {
      got += chunk.length
      const minus = chunk.indexOf(MINUS)
      if (minus !== -1) end(chunk.toString('latin1', minus, minus + 100).split('\r\n', 1)[0]!)
      else if (got >= bytes) end('')
    })
    socket.on('error', () => end('the connection broke'))
    socket.on('close', () => end('closed in the middle of a reply'))
    socket.write(requests)
  })
}

function repeated(count: number, ...words: string[]): Buffer {
  return Buffer.concat(new Array<Buffer>(count).fill(encodeRequest(words)))
}

/** The length of a bulk reply with a value of `value` bytes. */
const replyBytes = (value: number): number => value + String(value).length + 5

async function together(count: number, run: (i: number) => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, i) => run(i)))
}

/** Fills the set or sorted set `key` with `count` members. */
async function collect(stage: Stage, command: string, key: string, count: number): Promise<void> {
  const each = 100
  await sendAll(stage, stage.ports[0], count / each, 50, (i) => {
    const members = Array.from({ length: each }, (_, k) => `m${i * each + k}`)
    return [
      command,
      key,
      ...members.flatMap((member, k) => (command === 'ZADD' ? [`${i * each + k}`, member] : [member])),
    ]
  })
}

/** A cache normally runs with full memory, so both eviction scenarios also run once before the measurement. */
async function evictOneSlot(stage: Stage): Promise<void> {
  const [port] = stage.ports
  const value = 'x'.repeat(600)
  await loadKeys(port, 150_000, 600, '{tenant}:').catch(({ message }: Error) => stage.fail(message))
  await sendAll(stage, port, 3000, 50, (i) => ['SET', `other:${i}`, value])
}

async function evictMixedSizes(stage: Stage): Promise<void> {
  const [port, second] = stage.ports
  const value = 'x'.repeat(30_000)
  await loadKeys(port, 600_000 * stage.share, 3).catch(({ message }: Error) => stage.fail(message))
  await sendAll(stage, second, 3000, 200, (i) => ['SET', `large:${i}`, value])
  await loadKeys(port, 300_000 * stage.share, 3, 'k:').catch(({ message }: Error) => stage.fail(message))
}

const SMALL_MEMORY = ['--maxmemory', '60mb', '--maxmemory-policy', 'allkeys-lru']

/** Builds a scenario for a command that takes seconds. */
function long(name: string, prepared: string, ...words: string[]): Scene {
  return {
    name,
    prepare: (stage) => collect(stage, prepared, '{z}a', MILLION * stage.share),
    // Use two nodes, so at least one coordinator is not the keys' primary.
    play: async (stage) => {
      for (const port of stage.ports.slice(0, 2)) await timed(stage, name, port, ...words)
    },
  }
}

export const SCENES: readonly Scene[] = [
  { name: 'evict-one-slot', flags: SMALL_MEMORY, prepare: evictOneSlot, play: evictOneSlot },
  { name: 'evict-mixed-sizes', flags: SMALL_MEMORY, prepare: evictMixedSizes, play: evictMixedSizes },
  {
    name: 'long-pipeline-of-reads',
    async prepare(stage) {
      await sendAll(stage, stage.ports[0], 1, 1, () => ['SET', 'b', 'x'.repeat(MILLION)])
    },
    async play(stage) {
      for (const port of stage.ports)
        await read(stage, port, repeated(200, 'GET', 'b'), 200 * replyBytes(MILLION))
    },
  },
  {
    name: 'reply-of-70-mb',
    async prepare(stage) {
      await sendAll(stage, stage.ports[0], 70, 1, (i) => ['SET', `b${i}`, 'x'.repeat(MILLION)])
    },
    async play(stage) {
      const request = encodeRequest(['MGET', ...Array.from({ length: 70 }, (_, i) => `b${i}`)])
      for (const port of stage.ports) await read(stage, port, request, 5 + 70 * replyBytes(MILLION))
    },
  },
  {
    name: 'many-read-large-values',
    async prepare(stage) {
      await sendAll(stage, stage.ports[0], 1, 1, () => ['SET', 'b', 'x'.repeat(MILLION)])
    },
    async play(stage) {
      const count = 200 * stage.share
      const startMs = performance.now()
      for (const port of stage.ports)
        await together(10, () => read(stage, port, repeated(count, 'GET', 'b'), count * replyBytes(MILLION)))
      stage.took('reads', performance.now() - startMs)
    },
  },
  {
    name: 'many-write-large-values',
    async play(stage) {
      const value = 'x'.repeat(MILLION)
      const startMs = performance.now()
      await together(30, (i) =>
        sendAll(stage, stage.ports[i % 3]!, 100 * stage.share, 50, (at) => ['SET', `w${i}:${at % 3}`, value]),
      )
      stage.took('writes', performance.now() - startMs)
    },
  },
  {
    name: 'readers-that-leave',
    async prepare(stage) {
      await sendAll(stage, stage.ports[0], 1, 1, () => ['SET', 'b', 'x'.repeat(MILLION)])
    },
    async play(stage) {
      for (const port of stage.ports)
        await together(10, (i) =>
          read(stage, port, repeated(50 + 5 * i, 'GET', 'b'), Number.POSITIVE_INFINITY, 200),
        )
      await pause(3000)
    },
  },
  long('zunionstore', 'ZADD', 'ZUNIONSTORE', '{z}u', '1', '{z}a'),
  long('sunionstore', 'SADD', 'SUNIONSTORE', '{z}u', '{z}a'),
  long('sort', 'SADD', 'SORT', '{z}a', 'ALPHA', 'LIMIT', '0', '10'),
  long('copy', 'SADD', 'COPY', '{z}a', '{z}b', 'REPLACE'),
  {
    name: 'rename',
    async prepare(stage) {
      for (const command of ['SADD', 'ZADD']) await collect(stage, command, `{z}${command}`, 100_000)
    },
    async play(stage) {
      const [port] = stage.ports
      for (const command of ['SADD', 'ZADD']) {
        await timed(stage, 'same slot', port, 'RENAME', `{z}${command}`, `{z}${command}2`)
        await timed(stage, 'other slot', port, 'RENAME', `{z}${command}2`, `{y}${command}`)
      }
    },
  },
  {
    name: 'unlink',
    prepare: (stage) => collect(stage, 'SADD', '{z}a', MILLION * stage.share),
    play: (stage) => timed(stage, 'unlink', stage.ports[0], 'UNLINK', '{z}a'),
  },
  {
    name: 'flushall-beside-writers',
    async play(stage) {
      let isOver = false
      const writers = together(10, async (writer) => {
        while (!isOver)
          await sendAll(stage, stage.ports[writer % 3]!, 500, 1, (i) => ['SET', `w${writer}:${i}`, 'x'])
      })
      for (let flush = 0; flush < 20; flush++) {
        await pause(100 + 45 * flush)
        await sendAll(stage, stage.ports[flush % 3]!, 1, 1, () => ['FLUSHALL'])
      }
      isOver = true
      await writers
    },
  },
  { name: 'publish-large-messages', play: publish },
]

const CHANNELS = 1000
const channelOf = (number: number): string => `c${String(number).padStart(4, '0')}`

async function publish(stage: Stage): Promise<void> {
  const message = 'x'.repeat(100_000)
  const [greeting, arrival] = ['subscribe', 'message'].map(
    (word) => encodeRequest([word, channelOf(0), '']).length,
  )
  // The third element of a SUBSCRIBE reply is an integer: `:1`.
  const greetingBytes = Array.from({ length: CHANNELS }, (_, i) => greeting! - 3 + String(i + 1).length)
  const before = greetingBytes.reduce((sum, bytes) => sum + bytes, 0)
  const each = arrival! - replyBytes(0) + replyBytes(message.length)
  const sockets = Array.from({ length: 30 }, (_, i) =>
    net.connect({ port: stage.ports[i % 3]!, host: '127.0.0.1' }),
  )
  const got = sockets.map(() => 0)
  for (const [i, socket] of sockets.entries()) {
    socket.on('data', (chunk: Buffer) => (got[i]! += chunk.length))
    socket.on('error', () => stage.fail('the connection of a subscriber broke'))
    socket.write(encodeRequest(['SUBSCRIBE', ...Array.from({ length: CHANNELS }, (_, at) => channelOf(at))]))
  }
  await arrives(() => Math.min(...got), before)
  await sendAll(stage, stage.ports[0], CHANNELS, 50, (i) => ['PUBLISH', channelOf(i), message])
  await arrives(() => Math.min(...got), before + CHANNELS * each)
  const lost = got.reduce((sum, bytes) => sum + CHANNELS - Math.round((bytes - before) / each), 0)
  for (let i = 0; i < lost; i++) stage.fail('a message did not arrive')
  for (const socket of sockets) socket.destroy()
}

/** Waits for `wanted` bytes. Gives up after ten seconds without progress. */
async function arrives(count: () => number, wanted: number): Promise<void> {
  for (let [last, idle] = [-1, 0]; count() < wanted && idle < 100; idle = count() === last ? idle + 1 : 0) {
    last = count()
    await pause(100)
  }
}
