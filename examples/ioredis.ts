/**
 * A cache in front of a slow database, a counter and a lock, with ioredis. Any node of the mesh serves all keys, so the
 * client needs the address of one node only.
 *
 * Run `npm start` in one terminal, and in another: node examples/ioredis.ts
 *
 * A cache without locks should evict when it is full: `npm start -- --maxmemory 256mb --maxmemory-policy allkeys-lru`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'

const cache = new Redis({ port: Number(process.env.REDIS_PORT ?? 6379) })
cache.on('error', (error) => console.error(`no connection: ${error}`))

interface User {
  id: number
  name: string
}

/** Stands in for your database. */
async function readFromDatabase(id: number): Promise<User> {
  await sleep(200)
  return { id, name: 'Ada' }
}

/** Reads from the cache if it can; otherwise from the database, and keeps the result for a minute. */
async function findUser(id: number): Promise<User> {
  const cached = await cache.get(`user:${id}`)
  if (cached !== null) return JSON.parse(cached)
  const user = await readFromDatabase(id)
  await cache.set(`user:${id}`, JSON.stringify(user), 'EX', 60)
  return user
}

await cache.del('user:1', 'visits', 'lock:report')

for (const time of ['first', 'second']) {
  const startMs = performance.now()
  const { name } = await findUser(1)
  console.log(`${time} read: ${name}, after ${(performance.now() - startMs).toFixed(1)} ms`)
}

await Promise.all(Array.from({ length: 100 }, () => cache.incr('visits')))
console.log(`visits: ${await cache.get('visits')}`)

// NX: only if the key does not exist. The lock expires after ten seconds, should its owner crash.
for (const worker of ['worker 1', 'worker 2']) {
  const reply = await cache.set('lock:report', worker, 'EX', 10, 'NX')
  console.log(`${worker} ${reply === 'OK' ? 'has the lock' : 'does not get the lock'}`)
}

await cache.quit()
