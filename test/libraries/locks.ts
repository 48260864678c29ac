/*
 * Test flows for redlock and redis-semaphore. The two competing clients connect to different nodes.
 */
import assert from 'node:assert/strict'
import { MultiSemaphore, Mutex, Semaphore } from 'redis-semaphore'
import { type Address, type Library, load, range, type Site, waitUntil } from './flow.ts'

const LOCK_MS = 100_000
const TAKEN = /attempts to lock|already locked|applied to: 0 of/

interface Lock {
  extend(ms: number): Promise<Lock>
}

/** The API common to redlock 4 and 5. */
interface Redlock {
  acquire(resources: string[], ms: number): Promise<Lock>
  release(lock: Lock): Promise<unknown>
}

/** Both clients increment a counter with GET and SET. Without mutual exclusion, they would lose updates. */
async function countUnderLock(site: Site, lockerAt: (address: Address) => () => Promise<() => unknown>) {
  const key = `count:${site.name}`
  const count = async (address: Address) => {
    const client = site.ioredis(address)
    const acquire = lockerAt(address)
    for (const _ of range(5)) {
      const release = await acquire()
      await client.set(key, Number(await client.get(key)) + 1)
      await release()
    }
  }
  await Promise.all([site.entry, site.other].map(count))
  assert.equal(await site.ioredis().get(key), '10')
}

export function redlock(dependency: string): Library {
  const open = (site: Site, address: Address, settings = {}): Redlock => {
    const exported = load(dependency)
    const locker = new (exported.default ?? exported)([site.ioredis(address)], settings)
    // A failed attempt reports only a missing quorum. The server's error arrives as an event.
    let cause: Error | undefined
    for (const event of ['error', 'clientError']) locker.on(event, (error: Error) => (cause = error))
    return {
      acquire: (resources, ms) =>
        locker.acquire(resources, ms).catch((error: Error) => Promise.reject(cause ?? error)),
      release: (lock) => locker.release(lock),
    }
  }
  const holdAndRelease = async (site: Site, resources: string[]) => {
    const [holder, rival] = [open(site, site.entry), open(site, site.other, { retryCount: 0 })]
    const last = resources.at(-1)!
    const lock = await holder.acquire(resources, LOCK_MS)
    await assert.rejects(rival.acquire([last], LOCK_MS), TAKEN)
    const extended = await lock.extend(3 * LOCK_MS)
    assert.ok((await site.ioredis().pttl(last)) > LOCK_MS)
    await holder.release(extended)
    await rival.acquire(resources, LOCK_MS)
  }
  return {
    title: 'redlock',
    dependency,
    flows: {
      'acquire, extend and release': (site) => holdAndRelease(site, [`locks:${site.name}`]),
      'mutual exclusion': (site) =>
        countUnderLock(site, (address) => {
          const locker = open(site, address, { retryCount: -1 })
          return () => locker.acquire([site.name], LOCK_MS).then((lock) => () => locker.release(lock))
        }),
      async expiry(site) {
        const holder = open(site, site.entry, { retryCount: -1 })
        const beganMs = Date.now()
        await holder.acquire([site.name], 1000)
        await open(site, site.other, { retryCount: -1 }).acquire([site.name], LOCK_MS)
        assert.ok(Date.now() - beganMs >= 990)
      },
    },
    crossSlotFlows: {
      'one lock over two resources': (site) => holdAndRelease(site, [`from:${site.name}`, `to:${site.name}`]),
    },
  }
}

const ONE_ATTEMPT = { acquireAttemptsLimit: 1 }

/** The holders take all permits. The contender can acquire only after one of them releases. */
async function exhaust(site: Site, holders: readonly Mutex[], rival: Mutex): Promise<void> {
  for (const one of [...holders, rival]) site.defer(() => one.release())
  for (const holder of holders) await holder.acquire()
  assert.equal(await rival.tryAcquire(), false)
  await holders[0]!.release()
  assert.equal(await rival.tryAcquire(), true)
}

export const redisSemaphore: Library = {
  title: 'redis-semaphore',
  dependency: 'redis-semaphore',
  flows: {
    mutex: (site) =>
      countUnderLock(site, (address) => {
        const mutex = new Mutex(site.ioredis(address), site.name)
        return () => mutex.acquire().then(() => () => mutex.release())
      }),
    semaphore(site) {
      const holders = range(2).map(() => new Semaphore(site.ioredis(), site.name, 2))
      return exhaust(site, holders, new Semaphore(site.ioredis(site.other), site.name, 2, ONE_ATTEMPT))
    },
    'several permits at once'(site) {
      const holder = new MultiSemaphore(site.ioredis(), site.name, 5, 3)
      return exhaust(
        site,
        [holder],
        new MultiSemaphore(site.ioredis(site.other), site.name, 5, 3, ONE_ATTEMPT),
      )
    },
    async refresh(site) {
      const client = site.ioredis()
      const mutex = new Mutex(client, site.name, { refreshInterval: 100 })
      site.defer(() => mutex.release())
      await mutex.acquire()
      const expiry = () => client.pexpiretime(`mutex:${site.name}`)
      const first = await expiry()
      await waitUntil('the lock is refreshed', async () => (await expiry()) > first)
    },
  },
}
