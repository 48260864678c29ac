/*
 * Test flows for Bottleneck and rate-limiter-flexible. Two limiters on different nodes share one limit.
 */
import assert from 'node:assert/strict'
import Bottleneck from 'bottleneck'
import { RateLimiterRedis, RateLimiterRes } from 'rate-limiter-flexible'
import { createClient } from 'redis'
import { type FlowFixture, type Library, range, waitUntil } from './flow.ts'

async function bottlenecks(
  fixture: FlowFixture,
  options: Bottleneck.ConstructorOptions,
): Promise<Bottleneck[]> {
  const limiters = [fixture.entry, fixture.other].map((clientOptions) =>
    fixture.watch(new Bottleneck({ ...options, datastore: 'ioredis', clientOptions }), (instance) =>
      instance.disconnect(),
    ),
  )
  await Promise.all(limiters.map((instance) => instance.ready()))
  return limiters
}

export const bottleneck: Library = {
  title: 'Bottleneck',
  dependency: 'bottleneck',
  // A limiter evicts any other limiter that is unresponsive for a second, which then fails with UNKNOWN_CLIENT (on
  // Redis 7 too).
  runsAlone: true,
  flows: {
    async maxConcurrent(fixture) {
      const limiters = await bottlenecks(fixture, { id: fixture.name, maxConcurrent: 2 })
      const running: (() => void)[] = []
      const jobs = range(6).map((i) =>
        limiters[i % 2]!.schedule(() => new Promise<void>((end) => running.push(end))),
      )
      for (let left = jobs.length; left > 0; left--) {
        const expected = Math.min(2, left)
        await waitUntil('the next job runs', () => running.length >= expected)
        assert.ok((await limiters[0]!.running()) <= 2)
        assert.equal(running.length, expected)
        running.shift()!()
      }
      await Promise.all(jobs)
      assert.equal(await limiters[1]!.done(), 6)
    },
    async 'minTime, without a limiter ID'(fixture) {
      const limiters = await bottlenecks(fixture, { minTime: 200 })
      const beganMs = Date.now()
      const starts = await Promise.all(range(4).map((i) => limiters[i % 2]!.schedule(async () => Date.now())))
      assert.ok(Math.max(...starts) - beganMs >= 590)
    },
    async reservoir(fixture) {
      const [first, second] = await bottlenecks(fixture, { id: `my_api_${fixture.name}`, reservoir: 3 })
      await first!.schedule({ weight: 3 }, async () => {})
      assert.equal(await second!.check(), false)
      const waiting = second!.schedule(async () => 'done')
      await first!.incrementReservoir(5)
      assert.equal(await waiting, 'done')
      assert.equal(await first!.currentReservoir(), 4)
    },
    async groups(fixture) {
      const options = { id: fixture.name, datastore: 'ioredis', clientOptions: fixture.entry, reservoir: 2 }
      const group = fixture.watch(new Bottleneck.Group(options), (instance) => instance.disconnect())
      const keys = ['10.0.0.1', '::1', 'user:7']
      for (const key of keys) {
        await group.key(key).schedule(async () => {})
        assert.equal(await group.key(key).currentReservoir(), 1)
      }
      assert.deepEqual((await group.clusterKeys()).sort(), keys)
      for (const key of keys) assert.equal(await group.deleteKey(key), true)
    },
  },
}

const LIMIT = { points: 10, duration: 600 }

async function consumeTooMuch(key: string, limiters: readonly RateLimiterRedis[]): Promise<void> {
  const results = await Promise.allSettled(range(30).map((i) => limiters[i % 2]!.consume(key)))
  const remaining: number[] = []
  for (const result of results) {
    if (result.status === 'fulfilled') remaining.push(result.value.remainingPoints)
    else assert.ok(result.reason instanceof RateLimiterRes && result.reason.msBeforeNext > 0, result.reason)
  }
  assert.deepEqual(remaining.sort(), range(LIMIT.points))
}

export const rateLimiterFlexible: Library = {
  title: 'rate-limiter-flexible',
  dependency: 'rate-limiter-flexible',
  flows: {
    'consume with ioredis'(fixture) {
      const clients = [fixture.ioredis(), fixture.ioredis(fixture.other)]
      return consumeTooMuch(
        fixture.name,
        clients.map((storeClient) => new RateLimiterRedis({ ...LIMIT, storeClient })),
      )
    },
    async 'consume with node-redis'(fixture) {
      const limiters = [fixture.entry, fixture.other].map(async (socket) => {
        const storeClient = await fixture
          .watch(createClient({ socket }), (instance) => instance.destroy())
          .connect()
        return new RateLimiterRedis({ ...LIMIT, storeClient, useRedisPackage: true })
      })
      await consumeTooMuch(fixture.name, await Promise.all(limiters))
    },
    async 'penalty, reward, block and delete'(fixture) {
      const limiter = new RateLimiterRedis({ ...LIMIT, storeClient: fixture.ioredis() })
      await limiter.penalty(fixture.name, 5)
      await limiter.reward(fixture.name, 2)
      assert.equal((await limiter.get(fixture.name))?.consumedPoints, 3)
      await limiter.block(fixture.name, 600)
      await assert.rejects(limiter.consume(fixture.name), (reason) => reason instanceof RateLimiterRes)
      assert.equal(await limiter.delete(fixture.name), true)
      assert.equal(await limiter.get(fixture.name), null)
    },
  },
}
