/**
 * The SDK: JSON values, one database query for many callers, and the outcome of a failed write.
 *
 * Run `npm start` in one terminal, and in another: node examples/sdk.ts
 */
import { setTimeout as sleep } from 'node:timers/promises'
// In your application: from 'hypercache-mesh'
import { CacheError, createClient } from '../src/client/index.ts'

const seeds = [`127.0.0.1:${process.env.REDIS_PORT ?? 6379}`]
// Two clients represent two servers of your application.
const [cache, other] = await Promise.all([createClient({ seeds }), createClient({ seeds })])
console.log(`nodes: ${cache.nodes().length}`)

await cache.mset({ 'capital:pe': { name: 'Lima' }, 'capital:no': { name: 'Oslo' } }, { ttlMs: 60_000 })
const cities = await other.mget<{ name: string }>(['capital:pe', 'capital:no'], { consistency: 'quorum' })
console.log(`cities: ${cities.map((city) => city?.name).join(', ')}`)

let queries = 0
async function queryAuthor(): Promise<{ name: string }> {
  queries++
  await sleep(200)
  return { name: 'Ada' }
}

await cache.del('author:1')
const callers = Array.from({ length: 200 }, (_, i) => (i % 2 === 0 ? cache : other))
const authors = await Promise.all(
  callers.map((client) => client.wrap('author:1', queryAuthor, { ttlMs: 60_000, staleMs: 600_000 })),
)
console.log(`${authors.length} callers got ${authors[0]?.name}; database queries: ${queries}`)

try {
  await cache.incr('capital:pe')
} catch (error) {
  if (!(error instanceof CacheError)) throw error
  // 'not-done': nothing has changed. 'open': read the key to find out.
  console.log(`${error.code}: ${error.outcome}`)
}

await Promise.all([cache.close(), other.close()])
