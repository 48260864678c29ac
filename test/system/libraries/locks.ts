/*
 * Test flows for redlock and redis-semaphore. The two competing clients connect to different nodes.
 */
import assert from 'node:assert/strict'
import { MultiSemaphore, Mutex, Semaphore } from 'redis-semaphore'
import {
  type Address,
  FLOW_DEADLINE_MS,
  type FlowFixture,
  type Library,
  load,
  range,
  waitUntil,
} from './flow.ts'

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
async function countUnderLock(
  fixture: FlowFixture,
  lockerAt: (address: Address) => () => Promise<() => unknown>,
) {
  const key = `count:${fixture.name}`
  const count = async (address: Address) => {
    const client = fixture.ioredis(address)
    const acquire = lockerAt(address)
    for (const _ of range(5)) {
      const release = await acquire()
      await client.set(key, Number(await client.get(key)) + 1)
      await release()
    }
  }
  await Promise.all([fixture.entry, fixture.other].map(count))
  assert.equal(await fixture.ioredis().get(key), '10')
}

export function redlock(dependency: string): Library {
  const open = (fixture: FlowFixture, address: Address, settings = {}): Redlock => {
    const exported = load(dependency)
    const locker = new (exported.default ?? exported)([fixture.ioredis(address)], settings)
    // A failed attempt reports only a missing quorum. The server's error arrives as an event.
    let cause: Error | undefined
    for (const event of ['error', 'clientError']) locker.on(event, (error: Error) => (cause = error))
    return {
      acquire: (resources, ms) =>
        locker.acquire(resources, ms).catch((error: Error) => Promise.reject(cause ?? error)),
      release: (lock) => locker.release(lock),
    }
  }
  const holdAndRelease = async (fixture: FlowFixture, resources: string[]) => {
    const [holder, contender] = [
      open(fixture, fixture.entry),
      open(fixture, fixture.other, { retryCount: 0 }),
    ]
    const last = resources.at(-1)!
    const lock = await holder.acquire(resources, LOCK_MS)
    await assert.rejects(contender.acquire([last], LOCK_MS), TAKEN)
    const extended = await lock.extend(3 * LOCK_MS)
    assert.ok((await fixture.ioredis().pttl(last)) > LOCK_MS)
    await holder.release(extended)
    await contender.acquire(resources, LOCK_MS)
  }
  return {
    title: 'redlock',
    dependency,
    flows: {
      'acquire, extend and release': (fixture) => holdAndRelease(fixture, [`locks:${fixture.name}`]),
      'mutual exclusion': (fixture) =>
        countUnderLock(fixture, (address) => {
          const locker = open(fixture, address, { retryCount: -1 })
          return () => locker.acquire([fixture.name], LOCK_MS).then((lock) => () => locker.release(lock))
        }),
      async expiry(fixture) {
        const holder = open(fixture, fixture.entry, { retryCount: -1 })
        const beganMs = Date.now()
        await holder.acquire([fixture.name], 1000)
        await open(fixture, fixture.other, { retryCount: -1 }).acquire([fixture.name], LOCK_MS)
        assert.ok(Date.now() - beganMs >= 990)
      },
    },
    crossSlotFlows: {
      'one lock over two resources': (fixture) =>
        holdAndRelease(fixture, [`from:${fixture.name}`, `to:${fixture.name}`]),
    },
  }
}

const ONE_ATTEMPT = { acquireAttemptsLimit: 1 }

/** The holders take all permits. The contender can acquire only after one of them releases. */
async function exhaust(fixture: FlowFixture, holders: readonly Mutex[], contender: Mutex): Promise<void> {
  for (const mutex of [...holders, contender]) fixture.defer(() => mutex.release())
  for (const holder of holders) await holder.acquire()
  assert.equal(await contender.tryAcquire(), false)
  await holders[0]!.release()
  assert.equal(await contender.tryAcquire(), true)
}

export const redisSemaphore: Library = {
  title: 'redis-semaphore',
  dependency: 'redis-semaphore',
  flows: {
    mutex: (fixture) =>
      countUnderLock(fixture, (address) => {
        const mutex = new Mutex(fixture.ioredis(address), fixture.name, { acquireTimeout: FLOW_DEADLINE_MS })
        return () => mutex.acquire().then(() => () => mutex.release())
      }),
    semaphore(fixture) {
      const holders = range(2).map(() => new Semaphore(fixture.ioredis(), fixture.name, 2))
      return exhaust(
        fixture,
        holders,
        new Semaphore(fixture.ioredis(fixture.other), fixture.name, 2, ONE_ATTEMPT),
      )
    },
    'several permits at once'(fixture) {
      const holder = new MultiSemaphore(fixture.ioredis(), fixture.name, 5, 3)
      return exhaust(
        fixture,
        [holder],
        new MultiSemaphore(fixture.ioredis(fixture.other), fixture.name, 5, 3, ONE_ATTEMPT),
      )
    },
    async refresh(fixture) {
      const client = fixture.ioredis()
      const mutex = new Mutex(client, fixture.name, { refreshInterval: 100 })
      fixture.defer(() => mutex.release())
      await mutex.acquire()
      const expiry = () => client.pexpiretime(`mutex:${fixture.name}`)
      const first = await expiry()
      await waitUntil('the lock is refreshed', async () => (await expiry()) > first)
    },
  },
}
