/**
 * Benchmarks the compiled server with tens of millions of small keys and checks that it respects maxmemory. Not part of
 * CI. Build first.
 *
 *   node --import tsx test/perf/bench/many-keys.ts [--keys 24000000] [--sample 1000000] [--only load,evict]
 *
 * A key is "k" followed by seven or more digits. Its value is eight digits derived from the key, so every sampled read
 * can be verified. Keys get longer during the run, so memory freed by short keys must be reused for long ones; `evict`
 * shows how far RSS exceeds the limit. Exits with 1 if a value is missing or wrong, or if used_memory exceeds maxmemory
 * by more than 5%.
 */
import net from 'node:net'
import { ChildServer } from '../../support/child-server.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { Prng } from '../../support/prng.ts'

const CONNECTIONS = 4
const BATCH = 500
const BATCHES_IN_FLIGHT = 8
const SETTLE_MS = 1500
const LIMIT_MEGABYTES = 512
const TOLERANCE = 0.05

const args = process.argv.slice(2)
const flagValue = (flag: string, fallback: string): string => {
  const at = args.indexOf(flag)
  return at === -1 ? fallback : (args[at + 1] ?? fallback)
}
const keyCount = Number(flagValue('--keys', '24000000'))
const sampleCount = Math.min(Number(flagValue('--sample', '1000000')), keyCount)
const limitMegabytes = Number(flagValue('--megabytes', String(LIMIT_MEGABYTES)))
const only = flagValue('--only', 'load,evict').split(',')

const settle = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
const keyOf = (i: number): string => `k${String(i).padStart(7, '0')}`
const valueFor = (i: number): string => String((i * 7919) % 100_000_000).padStart(8, '0')
const megabytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MB`

function start(flags: readonly string[] = []): Promise<ChildServer> {
  return ChildServer.start('hypercache', process.execPath, (port) => {
    return [...nodeCommand(true), 'start', '--port', String(port), '--bind', '127.0.0.1', ...flags]
  })
}

async function infoNumber(server: ChildServer, section: string, field: string): Promise<number> {
  const socket = await server.connect()
  const reply = await socket.call('INFO', section)
  socket.destroy()
  return Number(new RegExp(`\\b${field}:([\\d.]+)`).exec(String(reply.value))?.[1])
}

const usedMemory = (server: ChildServer): Promise<number> => infoNumber(server, 'memory', 'used_memory')

async function databaseSize(server: ChildServer): Promise<number> {
  const socket = await server.connect()
  const reply = await socket.call('DBSIZE')
  socket.destroy()
  return Number(reply.value)
}

interface Pipeline {
  readonly count: number
  /** The i-th request. */
  request(i: number): string
  /** Length of every reply. `check` verifies the content. */
  readonly replyBytes: number
  /** Called for each complete reply, in order. */
  check(i: number, chunk: Buffer, at: number): void
}

/** Sends all requests (at least one) over one socket. Every reply must be `replyBytes` long, or `check` throws. */
function run(port: number, pipeline: Pipeline): Promise<void> {
  return new Promise((resolve, reject) => {
    const { count, replyBytes } = pipeline
    const socket = net.connect({ port, host: '127.0.0.1' })
    let sent = 0
    let replyCount = 0
    let rest: Buffer = Buffer.alloc(0)
    const send = (): void => {
      while (sent < count && sent - replyCount < BATCH * BATCHES_IN_FLIGHT) {
        const end = Math.min(sent + BATCH, count)
        let text = ''
        for (; sent < end; sent++) text += pipeline.request(sent)
        socket.write(text, 'latin1')
      }
    }
    socket.setNoDelay(true)
    socket.once('connect', send)
    socket.once('error', reject)
    socket.once('close', () => reject(new Error(`closed after ${replyCount} of ${count} replies`)))
    socket.on('data', (chunk: Buffer) => {
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      let at = 0
      try {
        for (; at + replyBytes <= bytes.length; at += replyBytes) pipeline.check(replyCount++, bytes, at)
      } catch (error) {
        socket.destroy()
        return reject(error as Error)
      }
      rest = bytes.subarray(at)
      if (replyCount < count) return send()
      socket.destroy()
      resolve()
    })
  })
}

/** SETs the keys `from` to `from + count - 1`; returns the seconds taken. */
async function load(server: ChildServer, from: number, count: number): Promise<number> {
  const started = performance.now()
  const share = Math.ceil(count / CONNECTIONS)
  const runs: Promise<void>[] = []
  for (let first = 0; first < count; first += share) {
    runs.push(
      run(server.port, {
        count: Math.min(share, count - first),
        replyBytes: 5,
        request: (i) => {
          const key = keyOf(from + first + i)
          return `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$8\r\n${valueFor(from + first + i)}\r\n`
        },
        check: (i, chunk, at) => {
          if (chunk[at] !== 43) throw new Error(`SET ${i}: ${chunk.toString('latin1', at, at + 100)}`)
        },
      }),
    )
  }
  await Promise.all(runs)
  return (performance.now() - started) / 1000
}

/** GETs a random sample and checks every value; returns the seconds taken. */
async function readSample(server: ChildServer): Promise<number> {
  const started = performance.now()
  const prng = new Prng(1)
  const sampled = Uint32Array.from({ length: sampleCount }, () => prng.below(keyCount))
  await run(server.port, {
    count: sampleCount,
    replyBytes: '$8\r\n12345678\r\n'.length,
    request: (i) => {
      const key = keyOf(sampled[i]!)
      return `*2\r\n$3\r\nGET\r\n$${key.length}\r\n${key}\r\n`
    },
    check: (i, chunk, at) => {
      const found = chunk.toString('latin1', at + 4, at + 12)
      if (found !== valueFor(sampled[i]!))
        throw new Error(`${keyOf(sampled[i]!)} is ${JSON.stringify(found)}`)
    },
  })
  return (performance.now() - started) / 1000
}

async function loadAndRead(): Promise<boolean> {
  const server = await start()
  try {
    await settle(SETTLE_MS)
    const [residentBefore, usedBefore] = [server.residentBytes, await usedMemory(server)]
    const loadSeconds = await load(server, 0, keyCount)
    await settle(SETTLE_MS)
    const [resident, used] = [server.residentBytes, await usedMemory(server)]
    const readSeconds = await readSample(server)
    const size = await databaseSize(server)
    console.log(
      `loaded ${keyCount} keys in ${loadSeconds.toFixed(1)} s, ${Math.round(keyCount / loadSeconds)} /s`,
    )
    console.log(
      `read ${sampleCount} of them in ${readSeconds.toFixed(1)} s, all values right; DBSIZE ${size}`,
    )
    console.log(
      `RSS ${megabytes(resident)} (idle ${megabytes(residentBefore)}), used_memory ${megabytes(used)}`,
    )
    const perKey = (bytes: number): string => (bytes / keyCount).toFixed(1)
    console.log(
      `bytes per key: ${perKey(resident - residentBefore)} of RSS, ${perKey(used - usedBefore)} used_memory`,
    )
    if (size !== keyCount) console.log(`FAILED: DBSIZE should be ${keyCount}`)
    return size === keyCount
  } finally {
    await server.kill()
  }
}

/** Loads far more data than fits, in ten steps, and samples memory usage after each. */
async function checkMemoryLimit(policy: string): Promise<boolean> {
  const limit = limitMegabytes * 2 ** 20
  const server = await start(['--maxmemory', `${limitMegabytes}mb`, '--maxmemory-policy', policy])
  try {
    await settle(SETTLE_MS)
    const idle = server.residentBytes
    let [residentMax, usedMax, fragmentationMax] = [0, 0, 0]
    let seconds = 0
    for (let step = 0; step < 10; step++) {
      const from = Math.floor((keyCount / 10) * step)
      seconds += await load(server, from, Math.floor((keyCount / 10) * (step + 1)) - from)
      usedMax = Math.max(usedMax, await usedMemory(server))
      residentMax = Math.max(residentMax, server.residentBytes)
      fragmentationMax = Math.max(
        fragmentationMax,
        await infoNumber(server, 'memory', 'allocator_frag_ratio'),
      )
    }
    const size = await databaseSize(server)
    const moved = await infoNumber(server, 'stats', 'active_defrag_hits')
    const isWithin = usedMax <= limit * (1 + TOLERANCE)
    console.log(
      `${policy}, ${limitMegabytes} MB: used_memory at most ${megabytes(usedMax)}; ` +
        `${size} of ${keyCount} keys left, ${Math.round(keyCount / seconds)} SETs/s`,
    )
    console.log(
      `  RSS at most ${megabytes(residentMax)} (idle ${megabytes(idle)}), ${(residentMax / limit).toFixed(2)} of the limit; ` +
        `pages to cells at most ${fragmentationMax.toFixed(2)}; ${moved} keys moved`,
    )
    if (size === keyCount) console.log('NOTE: nothing was evicted; take more --keys or fewer --megabytes')
    if (!isWithin) console.log(`FAILED: used_memory beyond the limit by more than ${TOLERANCE * 100} %`)
    return isWithin
  } finally {
    await server.kill()
  }
}

let passed = true
if (only.includes('load')) passed = (await loadAndRead()) && passed
if (only.includes('evict')) {
  for (const policy of ['allkeys-lru', 'allkeys-random']) passed = (await checkMemoryLimit(policy)) && passed
}
process.exitCode = passed ? 0 : 1
