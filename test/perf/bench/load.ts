/**
 * Helpers that run redis-benchmark as a child process and fill a server with keys.
 */
import { spawn } from 'node:child_process'
import net from 'node:net'
import type { ChildServer } from '../../support/child-server.ts'
import { encodeRequest } from '../../support/reply.ts'
import type { Run } from './workloads.ts'

export const KEY_SPACE = 100_000
export const CONNECTIONS = 50

/** Runs redis-benchmark to completion and returns requests per second. */
export async function benchmark(server: ChildServer, run: Run, requests: number): Promise<number> {
  const { workload, valueSize, pipeline } = run
  const trailingArgs = workload.test === undefined ? (workload.command ?? []) : ['-t', workload.test]
  const flags = { P: pipeline, d: valueSize, r: KEY_SPACE }
  return redisBenchmark(server.port, requests, flags, trailingArgs)
}

/** Writes the keys that the workload reads. Keys are named as redis-benchmark names them. */
export async function prepare(server: ChildServer, run: Run): Promise<void> {
  if (run.workload.readsKeys) await loadKeys(server.port, KEY_SPACE, run.valueSize)
  const socket = await server.connect()
  for (const command of run.workload.prepare ?? []) await socket.call(...command)
  socket.destroy()
}

/** Returns requests per second. */
export async function redisBenchmark(...args: Parameters<typeof runRedisBenchmark>): Promise<number> {
  return (await runRedisBenchmark(...args)).perSecond
}

/**
 * `flags` are single-letter redis-benchmark options. Throws on an error reply, which makes redis-benchmark exit. The
 * rate excludes process startup. With --threads, redis-benchmark checks for completion only every 250 ms.
 */
export async function runRedisBenchmark(
  port: number,
  requests: number,
  flags: Readonly<Record<string, number>>,
  trailingArgs: readonly string[],
): Promise<{ perSecond: number; p99Ms: number }> {
  const all = { p: port, c: CONNECTIONS, n: requests, ...flags }
  const args = Object.entries(all).flatMap(([flag, value]) => [`-${flag}`, String(value)])
  const text = await outputOf('redis-benchmark', ['-h', '127.0.0.1', ...args, '--csv', ...trailingArgs])
  const line = text.trim().split('\n').at(-1) ?? ''
  // Index from the end, since the first column (the command) may contain quotes. Six latencies follow the rate; p99 is
  // second to last.
  const columns = line.split('","')
  const perSecond = Number(columns.at(-7))
  if (!(perSecond > 0)) throw new Error(`redis-benchmark ${trailingArgs.join(' ')} at port ${port}:\n${text}`)
  return { perSecond, p99Ms: Number(columns.at(-2)) }
}

function outputOf(command: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'pipe'] })
    let text = ''
    child.stdout.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')))
    child.stderr.on('data', (chunk: Buffer) => (text += chunk.toString('latin1')))
    child.once('error', reject)
    child.once('close', (code) =>
      code === 0 ? resolve(text) : reject(new Error(`${command}: ${code}\n${text}`)),
    )
  })
}

const BATCH = 100
const BATCHES_IN_FLIGHT = 10
const OK_BYTES = '+OK\r\n'.length

/**
 * SETs keys 0 to count - 1 (the prefix plus twelve digits) to values of `valueBytes` bytes, passing `options` to SET.
 * Returns the elapsed seconds.
 */
export function loadKeys(
  port: number,
  count: number,
  valueBytes: number,
  prefix = 'key:',
  options: readonly string[] = [],
): Promise<number> {
  const { promise, resolve, reject } = withResolvers<number>()
  const started = performance.now()
  const socket = net.connect({ port, host: '127.0.0.1' })
  const template = encodeRequest(['SET', `${prefix}000000000000`, 'v'.repeat(valueBytes), ...options])
  const numberEnd = template.indexOf(prefix) + prefix.length + 12
  let sent = 0
  let repliedBytes = 0
  const send = (): void => {
    while (sent < count && sent - repliedBytes / OK_BYTES < BATCH * BATCHES_IN_FLIGHT) {
      const size = Math.min(BATCH, count - sent)
      const batch = Buffer.alloc(template.length * size)
      for (let index = 0; index < size; index++) {
        template.copy(batch, index * template.length)
        let at = index * template.length + numberEnd - 1
        for (let left = sent + index; left > 0; left = Math.floor(left / 10)) batch[at--] = 48 + (left % 10)
      }
      sent += size
      socket.write(batch)
    }
  }
  socket.setNoDelay(true)
  socket.once('connect', send)
  socket.once('error', reject)
  socket.once('close', () => reject(new Error('the server closed the connection')))
  socket.on('data', (chunk: Buffer) => {
    if (chunk.includes('-')) reject(new Error(chunk.toString('latin1', 0, 200)))
    repliedBytes += chunk.length
    if (repliedBytes < count * OK_BYTES) return send()
    socket.destroy()
    resolve((performance.now() - started) / 1000)
  })
  return promise
}

function withResolvers<T>() {
  let resolve!: (value: T) => void
  let reject!: (reason: Error) => void
  const promise = new Promise<T>((yes, no) => {
    resolve = yes
    reject = no
  })
  return { promise, resolve, reject }
}
