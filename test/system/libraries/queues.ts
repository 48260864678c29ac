/*
 * Test flows for Bull and Bee-Queue. The producer connects to the entry node, and the worker to another node.
 */
import assert from 'node:assert/strict'
import BeeQueue from 'bee-queue'
import Bull from 'bull'
import { type FlowFixture, type Library, range, waitUntil } from './flow.ts'

function bullQueues(fixture: FlowFixture, options: Bull.QueueOptions = {}) {
  const [producer, worker] = [fixture.entry, fixture.other].map((address) =>
    fixture.watch(new Bull(fixture.name, { ...options, redis: { ...address } }), (queue) => queue.close()),
  )
  return { producer: producer!, worker: worker! }
}

export const bull: Library = {
  title: 'Bull',
  dependency: 'bull',
  flows: {
    async 'add and process'(fixture) {
      const { producer, worker } = bullQueues(fixture)
      void worker.process(3, async ({ data }) => data.n * 2)
      const jobs = await producer.addBulk(range(5).map((n) => ({ data: { n } })))
      for (const [n, job] of jobs.entries()) assert.equal(await job.finished(), n * 2)
      const counts = { waiting: 0, active: 0, completed: 5, failed: 0, delayed: 0, paused: 0 }
      assert.deepEqual(await producer.getJobCounts(), counts)
    },
    async 'retry with backoff'(fixture) {
      const { producer, worker } = bullQueues(fixture)
      void worker.process((job) => Promise.reject(new Error(`failure ${job.attemptsMade + 1}`)))
      const job = await producer.add({}, { attempts: 3, backoff: 50 })
      await waitUntil('the job has failed', () => job.isFailed())
      assert.equal((await producer.getJob(job.id))!.failedReason, 'failure 3')
    },
    async 'delayed and repeated jobs'(fixture) {
      const { producer, worker } = bullQueues(fixture)
      void worker.process(async () => Date.now())
      const job = await producer.add({}, { delay: 300 })
      await producer.add({}, { repeat: { every: 200, limit: 3 } })
      assert.ok((await job.finished()) >= job.timestamp + 300)
      await waitUntil('three repetitions', async () => (await producer.getCompletedCount()) === 4)
    },
    async 'rate limit'(fixture) {
      const { producer, worker } = bullQueues(fixture, { limiter: { max: 2, duration: 3_600_000 } })
      await producer.addBulk(range(5).map((n) => ({ data: { n } })))
      void worker.process(async () => {})
      await waitUntil('three jobs are delayed', async () => (await producer.getDelayedCount()) === 3)
      assert.equal(await producer.getCompletedCount(), 2)
    },
    async 'priorities, pause and obliterate'(fixture) {
      const { producer, worker } = bullQueues(fixture)
      const order: unknown[] = []
      await producer.pause()
      void worker.process(async (job) => order.push(job.opts.priority))
      for (const priority of [3, 1, 2]) await producer.add({}, { priority })
      await producer.resume()
      await waitUntil('all are done', async () => (await producer.getCompletedCount()) === 3)
      assert.deepEqual(order, [1, 2, 3])
      await producer.obliterate()
      assert.equal(await producer.getJob(1), null)
    },
    async 'global events'(fixture) {
      const { producer, worker } = bullQueues(fixture)
      const received: unknown[] = []
      producer.on('global:progress', (_id, progress) => received.push(progress))
      producer.on('global:completed', (_id, result) => received.push(result))
      const observer = fixture.ioredis()
      const channels = () => observer.pubsub('CHANNELS', `bull:${fixture.name}:*`)
      await waitUntil('the producer has subscribed', async () => (await channels()).length >= 2)
      void worker.process((job) => job.progress(50).then(() => 'done'))
      await producer.add({})
      await waitUntil('two events', () => received.length === 2)
      assert.deepEqual(received, [50, '"done"'])
    },
  },
}

async function beeQueues(fixture: FlowFixture, settings: BeeQueue.QueueSettings = {}) {
  const [producer, worker] = await Promise.all(
    [fixture.entry, fixture.other].map((address) =>
      fixture
        .watch(new BeeQueue(fixture.name, { ...settings, redis: { ...address } }), (queue) => queue.close())
        .ready(),
    ),
  )
  return { producer: producer!, worker: worker! }
}

export const beeQueue: Library = {
  title: 'Bee-Queue',
  dependency: 'bee-queue',
  flows: {
    async 'add and process'(fixture) {
      const { producer, worker } = await beeQueues(fixture)
      const results: number[] = []
      producer.on('job succeeded', (_id, result) => results.push(result))
      worker.process(3, async ({ data }) => data.n * 2)
      assert.equal((await producer.saveAll(range(5).map((n) => producer.createJob({ n })))).size, 0)
      await waitUntil('five results', () => results.length === 5)
      assert.deepEqual(results.sort(), [0, 2, 4, 6, 8])
      const health = { waiting: 0, active: 0, succeeded: 5, failed: 0, delayed: 0, newestJob: 5 }
      assert.deepEqual(await producer.checkHealth(), health)
    },
    async 'retry and events'(fixture) {
      const { producer, worker } = await beeQueues(fixture)
      const received: string[] = []
      const job = await producer.createJob({}).retries(2).save()
      job.on('retrying', ({ message }) => received.push(`retrying ${message}`))
      job.on('failed', ({ message }) => received.push(`failed ${message}`))
      let runs = 0
      worker.process(() => Promise.reject(new Error(String(++runs))))
      await waitUntil('three events', () => received.length === 3)
      assert.deepEqual(received, ['retrying 1', 'retrying 2', 'failed 3'])
    },
    async 'delayed jobs'(fixture) {
      const { producer, worker } = await beeQueues(fixture, { activateDelayedJobs: true })
      const dueMs = Date.now() + 300
      let ranMs = 0
      worker.process(async () => (ranMs = Date.now()))
      await producer.createJob({}).delayUntil(dueMs).save()
      await waitUntil('the job has run', () => ranMs > 0)
      assert.ok(ranMs >= dueMs)
    },
    async 'stalled jobs, remove and destroy'(fixture) {
      const { producer } = await beeQueues(fixture, { stallInterval: 100 })
      const client = fixture.ioredis(fixture.other)
      const job = await producer.createJob({}).save()
      // Simulate a worker that crashes right after taking the job.
      await client.brpoplpush(`bq:${fixture.name}:waiting`, `bq:${fixture.name}:active`, 0)
      await waitUntil('the job has stalled', async () => (await producer.checkStalledJobs()) === 1)
      assert.equal((await producer.checkHealth()).waiting, 1)
      await job.remove()
      assert.equal((await producer.checkHealth()).waiting, 0)
      await producer.destroy()
      assert.deepEqual(await client.keys(`bq:${fixture.name}:*`), [])
    },
  },
}
