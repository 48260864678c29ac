/**
 * Load generators built on client libraries: an application pattern run by 100 concurrent loops over a few ioredis
 * connections, and BullMQ queues and workers.
 *
 * An operation is a command, a transaction, or a job from `add` to completion. The first error aborts the run.
 */
import { Queue, Worker } from 'bullmq5'
import { Redis } from 'ioredis'
import { percentile } from './closed-loop.ts'
import type { Client, Command, Pattern } from './patterns.ts'
import type { Clients, LoadResult } from './sample.ts'

const LOOPS = 100
const JOB_LOOPS = 30
/** Longer than the mesh takes to reply with TIMEOUT. */
const COMMAND_TIMEOUT_MS = 6000
const HOST = '127.0.0.1'

class Loops {
  #latenciesMs: number[] = []

  /** Runs `count` concurrent loops for `iterations` iterations in total, or until `seconds` have elapsed. */
  async run(
    count: number,
    iterate: (loop: number, n: number) => Promise<unknown>,
    iterations: number,
    seconds = Infinity,
  ): Promise<LoadResult> {
    this.#latenciesMs = []
    const startMs = performance.now()
    const elapsedSeconds = (): number => (performance.now() - startMs) / 1000
    let n = 0
    const runLoop = async (_: unknown, loop: number): Promise<void> => {
      while (n < iterations && elapsedSeconds() < seconds) await iterate(loop, n++)
    }
    await Promise.all(Array.from({ length: count }, runLoop))
    const work = { operations: this.#latenciesMs.length, seconds: elapsedSeconds() }
    return { ...work, p99Ms: percentile(Float64Array.from(this.#latenciesMs).sort(), 0.99) }
  }

  /** Runs one operation and records its latency. */
  async measure(send: () => Promise<unknown>): Promise<unknown> {
    const sentMs = performance.now()
    const reply = await send()
    this.#latenciesMs.push(performance.now() - sentMs)
    return reply
  }
}

/** Opens one connection per port and writes the pattern's initial data. */
export async function openPattern(pattern: Pattern, ports: readonly number[], isMesh: boolean) {
  const loops = new Loops()
  // Disable retries so that a lost connection fails its commands. By default ioredis would silently resend them.
  const options = { host: HOST, commandTimeout: COMMAND_TIMEOUT_MS, retryStrategy: null, lazyConnect: true }
  const connections = ports.map((port) => new Redis({ ...options, port }))
  for (const connection of connections) {
    await connection.connect()
    if (isMesh && pattern.readLevel) await connection.call('MESH', 'CONSISTENCY', 'READ', pattern.readLevel)
  }
  const clients = connections.map(
    (connection): Client => ({
      request: (name, ...args) => loops.measure(() => connection.call(name, ...args)),
      transaction: (...commands) => loops.measure(() => execute(connection, commands)),
    }),
  )
  for (const command of pattern.prepare) await clients[0]!.request(...command)
  return {
    run: (iterations: number, seconds?: number) =>
      loops.run(LOOPS, (loop, n) => pattern.iterate(clients[loop % clients.length]!, n), iterations, seconds),
    close(): void {
      for (const connection of connections) connection.disconnect()
    },
  }
}

async function execute(connection: Redis, commands: readonly Command[]): Promise<unknown> {
  const replies = await connection.multi(commands.map((command) => ['call', ...command])).exec()
  for (const [error] of replies ?? []) if (error !== null) throw error
  return replies
}

/** One producer and one worker at each of `ports`, all for one queue whose prefix has no hash tag. */
export async function openBullmq(ports: readonly number[]): Promise<Clients> {
  const loops = new Loops()
  const options = ports.map((port) => ({ prefix: 'shop', connection: { host: HOST, port } }))
  const queues = options.map((item) => new Queue('mail', item))
  const concurrency = JOB_LOOPS / ports.length
  const workers = options.map((item) => new Worker('mail', async () => {}, { ...item, concurrency }))
  const onCompleted: (() => void)[] = []
  for (const worker of workers) worker.on('completed', ({ data }) => onCompleted[data.loop]!())
  const failure = new Promise<never>((_, reject) => {
    for (const queue of queues) queue.on('error', reject)
    for (const worker of workers) worker.on('error', reject).on('failed', (_job, error) => reject(error))
  })
  const runJob = (loop: number): Promise<void> =>
    new Promise((resolve, reject) => {
      onCompleted[loop] = resolve
      const queue = queues[loop % queues.length]!
      queue.add('send', { loop, to: 'ada@example.com' }, { removeOnComplete: true }).catch(reject)
    })
  const run = (iterations: number): Promise<LoadResult> =>
    Promise.race([failure, loops.run(JOB_LOOPS, (loop) => loops.measure(() => runJob(loop)), iterations)])
  // A new connection sends each script's full source once. These warm-up jobs keep that cost out of the sample.
  await run(JOB_LOOPS)
  return { run, close: () => Promise.all([...workers, ...queues].map((item) => item.close())) }
}
