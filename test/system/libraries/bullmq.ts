/*
 * Test flows for BullMQ 5 and 6. The producer connects to the entry node, and the workers to another node.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type * as BullMQ from 'bullmq'
import { type MeshProcesses, until } from '../../support/mesh-processes.ts'
import type { Reply } from '../../support/reply.ts'
import { primariesOf } from '../mesh/primaries.ts'
import { type Address, addressOf, FlowFixture, type Library, load, range, waitUntil } from './flow.ts'

const HOUR_MS = 3_600_000

/** Takes one job and never finishes it. With the default lock of 30 s, the test would have to wait for a minute. */
const STUCK_WORKER = `
  const [path, name, address] = process.argv.slice(1)
  const take = () => new Promise(() => console.log('taken'))
  new (require(path).Worker)(name, take, { connection: JSON.parse(address), lockDuration: 1000, stalledInterval: 500 })
    .on('error', () => {})
  process.stdin.on('end', process.exit).resume()`

/** A queue and its associated BullMQ objects. */
class Application {
  readonly fixture: FlowFixture
  readonly dependency: string
  readonly queue: BullMQ.Queue
  readonly #bullmq: typeof BullMQ

  constructor(dependency: string, fixture: FlowFixture, name = fixture.name) {
    this.fixture = fixture
    this.dependency = dependency
    this.#bullmq = load(dependency)
    this.queue = fixture.watch(new this.#bullmq.Queue(name, { connection: fixture.entry }), (instance) =>
      instance.close(),
    )
  }

  work(run: (job: BullMQ.Job) => unknown, options: Partial<BullMQ.WorkerOptions> = {}): BullMQ.Worker {
    const all = { connection: this.fixture.other, ...options }
    const worker = new this.#bullmq.Worker(this.queue.name, async (job) => run(job), all)
    return this.fixture.watch(worker, (instance) => instance.close())
  }

  events(): BullMQ.QueueEvents {
    // Read from the first event, since a job may be added before the reader connects.
    const options = { connection: this.fixture.entry, lastEventId: '0' }
    return this.fixture.watch(new this.#bullmq.QueueEvents(this.queue.name, options), (instance) =>
      instance.close(),
    )
  }

  flowProducer(): BullMQ.FlowProducer {
    return this.fixture.watch(new this.#bullmq.FlowProducer({ connection: this.fixture.entry }), (instance) =>
      instance.close(),
    )
  }

  addNumbers(count: number): Promise<BullMQ.Job[]> {
    return this.queue.addBulk(range(count).map((n) => ({ name: 'number', data: { n } })))
  }

  /** Waits for this many completed jobs, and returns all completed jobs in the order in which they began. */
  async completed(count: number): Promise<BullMQ.Job[]> {
    await waitUntil(`${count} completed jobs`, async () => (await this.queue.getCompletedCount()) >= count)
    return (await this.queue.getCompleted()).sort((a, b) => a.processedOn! - b.processedOn!)
  }

  /** Starts a worker process and waits until it has taken a job. Returns a function that kills it. */
  async stuckWorker(address: Address): Promise<() => void> {
    const argv = ['-e', STUCK_WORKER, load.resolve(this.dependency), this.queue.name, JSON.stringify(address)]
    const child = spawn(process.execPath, argv, { stdio: ['pipe', 'pipe', 'inherit'] })
    const kill = () => child.kill('SIGKILL')
    this.fixture.defer(kill)
    await once(child.stdout, 'data')
    return kill
  }
}

async function addAndProcess(app: Application): Promise<void> {
  const runs: number[] = []
  const square = ({ data }: BullMQ.Job) => {
    runs.push(data.n)
    return { square: data.n ** 2, text: 'grüße 🎉' }
  }
  app.work(square, { concurrency: 5 })
  app.work(square, { connection: app.fixture.entry })
  await app.addNumbers(30)
  await app.queue.add('number', { n: 30 })
  for (const { data, returnvalue } of await app.completed(31)) {
    assert.deepEqual(returnvalue, { square: data.n ** 2, text: 'grüße 🎉' })
  }
  assert.deepEqual(
    runs.toSorted((a, b) => a - b),
    range(31),
  )
  assert.equal(await app.queue.getJobCountByTypes('waiting', 'active', 'failed'), 0)
}

async function retry(app: Application): Promise<void> {
  let runs = 0
  app.work(() => (++runs <= 3 ? Promise.reject(new Error(`failure ${runs}`)) : runs))
  const job = await app.queue.add('flaky', {}, { attempts: 3, backoff: { type: 'exponential', delay: 50 } })
  await waitUntil('the job has failed', () => job.isFailed())
  const [failed] = await app.queue.getFailed()
  assert.deepEqual([failed!.failedReason, failed!.attemptsMade], ['failure 3', 3])
  await failed!.retry()
  assert.equal((await app.completed(1))[0]!.returnvalue, 4)
}

async function delayed(app: Application): Promise<void> {
  app.work(() => {})
  const late = await app.queue.add('late', {}, { delay: HOUR_MS })
  await app.queue.add('soon', {}, { delay: 300 })
  const [soon] = await app.completed(1)
  assert.ok(soon!.processedOn! >= soon!.timestamp + 300)
  assert.equal(await late.getState(), 'delayed')
  await late.promote()
  await app.completed(2)
}

async function repeat(app: Application): Promise<void> {
  const { queue } = app
  app.work(({ name }) => name)
  await queue.upsertJobScheduler('often', { every: 200, limit: 3 })
  await queue.upsertJobScheduler('cron', { pattern: '* * * * * *', limit: 2 })
  const names = (await app.completed(5)).map((job) => job.returnvalue)
  assert.deepEqual(names.sort(), ['cron', 'cron', 'often', 'often', 'often'])
  await queue.upsertJobScheduler('rare', { pattern: '0 0 29 2 *' })
  assert.equal((await queue.getJobScheduler('rare'))?.pattern, '0 0 29 2 *')
  assert.equal(await queue.getDelayedCount(), 1)
  assert.equal(await queue.removeJobScheduler('rare'), true)
  assert.equal(await queue.getDelayedCount(), 0)
}

async function priorities(app: Application): Promise<void> {
  const order: number[] = []
  for (const priority of [7, 2_000_000, 1, 30]) await app.queue.add('job', {}, { priority })
  app.work((job) => order.push(job.priority))
  await app.completed(4)
  assert.deepEqual(order, [1, 7, 30, 2_000_000])
}

async function deduplication({ queue }: Application): Promise<void> {
  for (const n of range(3)) {
    await queue.add('by-id', { n }, { jobId: 'only' })
    await queue.add('by-key', { n }, { deduplication: { id: 'only' } })
  }
  const kept = (await queue.getWaiting()).map(({ name, data }) => `${name} ${data.n}`)
  assert.deepEqual(kept.sort(), ['by-id 0', 'by-key 0'])
}

async function parentAndChildren(parents: Application, childQueue = parents): Promise<void> {
  const children = [1, 2, 3].map((n) => ({ name: 'child', data: { n }, queueName: childQueue.queue.name }))
  const { job } = await parents
    .flowProducer()
    .add({ name: 'parent', queueName: parents.queue.name, children })
  assert.equal(await job.getState(), 'waiting-children')
  for (const app of new Set([parents, childQueue])) {
    app.work(async (instance) =>
      instance.name === 'child' ? instance.data.n * 10 : Object.values(await instance.getChildrenValues()),
    )
  }
  assert.deepEqual((await job.waitUntilFinished(parents.events())).sort(), [10, 20, 30])
}

async function rateLimit(app: Application): Promise<void> {
  await app.addNumbers(6)
  const starts: number[] = []
  const beganMs = Date.now()
  for (const connection of [app.fixture.entry, app.fixture.other]) {
    app.work(() => starts.push(Date.now() - beganMs), { connection, limiter: { max: 2, duration: 500 } })
  }
  await app.completed(6)
  assert.ok(starts[2]! >= 490 && starts[4]! >= 980, `two jobs in 500 ms, but they began at ${starts}`)
}

async function events(app: Application): Promise<void> {
  const received: string[] = []
  const reader = app.events()
  const names = ['added', 'waiting', 'active', 'progress', 'completed'] as const
  for (const name of names) reader.on(name, () => received.push(name))
  app.work(async (job) => {
    await job.updateProgress({ percent: 50 })
    await job.log('half done')
    return 'result'
  })
  const job = await app.queue.add('job', {})
  assert.equal(await job.waitUntilFinished(reader), 'result')
  await waitUntil('the last event', () => received.includes('completed'))
  assert.deepEqual(received, names)
  assert.deepEqual(await app.queue.getJobLogs(job.id!), { logs: ['half done'], count: 1 })
  assert.deepEqual((await app.queue.getJob(job.id!))!.progress, { percent: 50 })
}

async function administration(app: Application): Promise<void> {
  const { queue, fixture } = app
  await queue.pause()
  const worker = app.work(() => {}, { connection: fixture.other })
  const [first] = await app.addNumbers(4)
  await waitUntil('the worker is listed', async () => (await queue.getWorkers()).length === 1)
  await first!.remove()
  assert.equal(await queue.count(), 3)
  await queue.resume()
  await app.completed(3)
  await worker.close()
  assert.equal((await queue.clean(0, 2)).length, 2)
  await app.addNumbers(2)
  await queue.drain()
  assert.equal(await queue.count(), 0)
  await queue.obliterate()
  assert.deepEqual(await fixture.ioredis().keys(`bull:${queue.name}:[0-9]*`), [])
  assert.equal(await queue.getCompletedCount(), 0)
}

/** A worker at `address` takes the first of five jobs and is cut off. Another worker has to do all five. */
async function stalled(app: Application, address: Address, cutOff: (killWorker: () => void) => unknown) {
  const [first] = await app.addNumbers(5)
  const stalledIds: string[] = []
  app.events().on('stalled', ({ jobId }) => stalledIds.push(jobId))
  await cutOff(await app.stuckWorker(address))
  app.work(({ data }) => data.n, { stalledInterval: 500 })
  assert.deepEqual((await app.completed(5)).map((job) => job.returnvalue).sort(), range(5))
  await waitUntil('the event of the stalled job', () => stalledIds.length > 0)
  assert.deepEqual(stalledIds, [first!.id])
}

/** Kills the queue's primary, which is also the only node the first worker knows. */
async function stalledByNode(dependency: string, { name }: FlowFixture, mesh: MeshProcesses): Promise<void> {
  const keys = [`bull:${name}:wait`]
  const [primary] = await primariesOf(mesh.at(0), keys)
  const victim = mesh.members.find((member) => member.name === primary)!
  const [entry, other] = mesh.members.filter((member) => member !== victim)
  // A script that is sent before the survivors have noticed the kill may get -TIMEOUT. `npm run soak:bullmq` sends such scripts.
  const failOver = async () => {
    await victim.kill()
    for (const member of mesh.running) {
      await waitUntil('the kill is noticed', async () => (await primariesOf(member, keys))[0] !== primary)
    }
  }
  try {
    await new FlowFixture(name, entry!, other!).run((fixture) =>
      stalled(new Application(dependency, fixture), addressOf(victim), failOver),
    )
  } finally {
    if (!victim.isRunning) await mesh.restart(victim)
    await mesh.formed(mesh.members.length)
    // Cluster-aware clients in later flows discover the nodes only once. In a five-node mesh in single-primary mode,
    // the victim rejoins as a standby.
    const isListed = (reply: Reply) =>
      mesh.members.filter(({ port }) => JSON.stringify(reply).includes(`"${port}"`)).length >= 3
    for (const member of mesh.members) await until(member, ['CLUSTER', 'SLOTS'], isListed)
  }
}

export function bullmq(dependency: string): Library {
  const flow = (run: (app: Application) => Promise<void>) => (fixture: FlowFixture) =>
    run(new Application(dependency, fixture))
  return {
    title: 'BullMQ',
    dependency,
    flows: {
      'add and process': flow(addAndProcess),
      'retry with backoff': flow(retry),
      'delayed jobs': flow(delayed),
      'repeated jobs': flow(repeat),
      priorities: flow(priorities),
      deduplication: flow(deduplication),
      'parent and child jobs in one queue': flow(parentAndChildren),
      'rate limit': flow(rateLimit),
      'events, progress and logs': flow(events),
      'pause, list workers, clean, drain and obliterate': flow(administration),
      'stalled job recovery after a worker is killed': flow((app) =>
        stalled(app, app.fixture.entry, (kill) => kill()),
      ),
    },
    crossSlotFlows: {
      'parent and child jobs in different queues': flow((app) =>
        parentAndChildren(app, new Application(dependency, app.fixture, `${app.fixture.name}-children`)),
      ),
    },
    meshFlows: {
      'stalled job recovery after a node is killed': (fixture, mesh) =>
        stalledByNode(dependency, fixture, mesh),
    },
  }
}
