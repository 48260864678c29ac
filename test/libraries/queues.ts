/*
 * Test flows for Bull and Bee-Queue. The producer connects to the entry node, and the worker to another node.
 */
import assert from 'node:assert/strict'
import BeeQueue from 'bee-queue'
import Bull from 'bull'
import { type Library, range, type Site, waitUntil } from './flow.ts'

function bullQueues(site: Site, options: Bull.QueueOptions = {}) {
  const [producer, worker] = [site.entry, site.other].map((address) =>
    site.watch(new Bull(site.name, { ...options, redis: { ...address } }), (queue) => queue.close()),
  )
  return { producer: producer!, worker: worker! }
}

export const bull: Library = {
  title: 'Bull',
  dependency: 'bull',
  flows: {
    async 'add and process'(site) {
      const { producer, worker } = bullQueues(site)
      void worker.process(3, async ({ data }) => data.n * 2)
      const jobs = await producer.addBulk(range(5).map((n) => ({ data: { n } })))
      for (const [n, job] of jobs.entries()) assert.equal(await job.finished(), n * 2)
      const counts = { waiting: 0, active: 0, completed: 5, failed: 0, delayed: 0, paused: 0 }
      assert.deepEqual(await producer.getJobCounts(), counts)
    },
    async 'retry with backoff'(site) {
      const { producer, worker } = bullQueues(site)
      void worker.process((job) => Promise.reject(new Error(`failure ${job.attemptsMade + 1}`)))
      const job = await producer.add({}, { attempts: 3, backoff: 50 })
      await waitUntil('the job has failed', () => job.isFailed())
      assert.equal((await producer.getJob(job.id))!.failedReason, 'failure 3')
    },
    async 'delayed and repeated jobs'(site) {
      const { producer, worker } = bullQueues(site)
      void worker.process(async () => Date.now())
      const job = await producer.add({}, { delay: 300 })
      await producer.add({}, { repeat: { every: 200, limit: 3 } })
      assert.ok((await job.finished()) >= job.timestamp + 300)
      await waitUntil('three repetitions', async () => (await producer.getCompletedCount()) === 4)
    },
    async 'rate limit'(site) {
      const { producer, worker } = bullQueues(site, { limiter: { max: 2, duration: 3_600_000 } })
      await producer.addBulk(range(5).map((n) => ({ data: { n } })))
      void worker.process(async () => {})
      await waitUntil('three jobs are delayed', async () => (await producer.getDelayedCount()) === 3)
      assert.equal(await producer.getCompletedCount(), 2)
    },
    async 'priorities, pause and obliterate'(site) {
      const { producer, worker } = bullQueues(site)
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
    async 'global events'(site) {
      const { producer, worker } = bullQueues(site)
      const heard: unknown[] = []
      producer.on('global:progress', (_id, progress) => heard.push(progress))
      producer.on('global:completed', (_id, result) => heard.push(result))
      const observer = site.ioredis()
      const channels = () => observer.pubsub('CHANNELS', `bull:${site.name}:*`)
      await waitUntil('the producer has subscribed', async () => (await channels()).length >= 2)
      void worker.process((job) => job.progress(50).then(() => 'done'))
      await producer.add({})
      await waitUntil('two events', () => heard.length === 2)
      assert.deepEqual(heard, [50, '"done"'])
    },
  },
}

async function beeQueues(site: Site, settings: BeeQueue.QueueSettings = {}) {
  const [producer, worker] = await Promise.all(
    [site.entry, site.other].map((address) =>
      site
        .watch(new BeeQueue(site.name, { ...settings, redis: { ...address } }), (queue) => queue.close())
        .ready(),
    ),
  )
  return { producer: producer!, worker: worker! }
}

export const beeQueue: Library = {
  title: 'Bee-Queue',
  dependency: 'bee-queue',
  flows: {
    async 'add and process'(site) {
      const { producer, worker } = await beeQueues(site)
      const results: number[] = []
      producer.on('job succeeded', (_id, result) => results.push(result))
      worker.process(3, async ({ data }) => data.n * 2)
      assert.equal((await producer.saveAll(range(5).map((n) => producer.createJob({ n })))).size, 0)
      await waitUntil('five results', () => results.length === 5)
      assert.deepEqual(results.sort(), [0, 2, 4, 6, 8])
      const health = { waiting: 0, active: 0, succeeded: 5, failed: 0, delayed: 0, newestJob: 5 }
      assert.deepEqual(await producer.checkHealth(), health)
    },
    async 'retry and events'(site) {
      const { producer, worker } = await beeQueues(site)
      const heard: string[] = []
      const job = await producer.createJob({}).retries(2).save()
      job.on('retrying', ({ message }) => heard.push(`retrying ${message}`))
      job.on('failed', ({ message }) => heard.push(`failed ${message}`))
      let runs = 0
      worker.process(() => Promise.reject(new Error(String(++runs))))
      await waitUntil('three events', () => heard.length === 3)
      assert.deepEqual(heard, ['retrying 1', 'retrying 2', 'failed 3'])
    },
    async 'delayed jobs'(site) {
      const { producer, worker } = await beeQueues(site, { activateDelayedJobs: true })
      const dueMs = Date.now() + 300
      let ranMs = 0
      worker.process(async () => (ranMs = Date.now()))
      await producer.createJob({}).delayUntil(dueMs).save()
      await waitUntil('the job has run', () => ranMs > 0)
      assert.ok(ranMs >= dueMs)
    },
    async 'stalled jobs, remove and destroy'(site) {
      const { producer } = await beeQueues(site, { stallInterval: 100 })
      const client = site.ioredis(site.other)
      const job = await producer.createJob({}).save()
      // Simulate a worker that crashes right after taking the job.
      await client.brpoplpush(`bq:${site.name}:waiting`, `bq:${site.name}:active`, 0)
      await waitUntil('the job has stalled', async () => (await producer.checkStalledJobs()) === 1)
      assert.equal((await producer.checkHealth()).waiting, 1)
      await job.remove()
      assert.equal((await producer.checkHealth()).waiting, 0)
      await producer.destroy()
      assert.deepEqual(await client.keys(`bq:${site.name}:*`), [])
    },
  },
}
