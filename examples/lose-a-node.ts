/**
 * Lose a node and watch: a client writes and reads 100 orders a second while one node of three is killed.
 *
 * Run `npm start` in one terminal, and in another: node examples/lose-a-node.ts
 * The first terminal shows what the nodes do. There, the killed node is restarted after a moment. While it recovers
 * its keys, some orders wait a second time.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from 'ioredis'

const SECONDS = 10
const KILL_AFTER = 3

const port = Number(process.env.REDIS_PORT ?? 6379)
const cache = new Cluster([{ port }, { port: port + 1 }, { port: port + 2 }])
cache.on('error', (error) => console.error(`no connection: ${error}`))

let done = 0
let slowestMs = 0
const errors: string[] = []

/** After a TIMEOUT the outcome of a write is unknown. A SET can be retried safely; an INCR might count twice. */
async function withRetries<T>(command: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await command()
    } catch (error) {
      errors.push(String(error))
      await sleep(100)
    }
  }
}

async function placeOrder(key: string): Promise<void> {
  const startMs = performance.now()
  await withRetries(() => cache.set(key, 'paid', 'EX', 600))
  const value = await withRetries(() => cache.get(key))
  if (value !== 'paid') throw new Error(`${key} is lost`)
  done++
  slowestMs = Math.max(slowestMs, performance.now() - startMs)
}

/** Kills a node's process to simulate a crash: neither clients nor peers are notified. */
async function killNode(): Promise<void> {
  const node = cache.nodes('master').at(-1)!
  const pid = Number(/process_id:(\d+)/.exec(await node.info('server'))![1])
  process.kill(pid, 'SIGKILL')
  console.log(`the node at ${node.options.port} is killed`)
}

const orders: Promise<void>[] = []
const timer = setInterval(() => orders.push(placeOrder(`order:${orders.length}`)), 10)

for (let second = 1; second <= SECONDS; second++) {
  await sleep(1000)
  console.log(`second ${second}: ${done} orders written and read, the slowest in ${slowestMs.toFixed(0)} ms`)
  if (errors.length > 0) console.log(`  errors: ${errors.length}, each retried: ${errors[0]}`)
  done = slowestMs = errors.length = 0
  if (second === KILL_AFTER) await killNode()
}

clearInterval(timer)
await Promise.all(orders)
const values = await Promise.all(orders.map((_, i) => withRetries(() => cache.get(`order:${i}`))))
const kept = values.filter((value) => value === 'paid').length
console.log(`${orders.length} orders were written, ${kept} are present`)
await cache.quit()
