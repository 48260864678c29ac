/**
 * A job queue with BullMQ: the producer connects to one node, the worker to another. BullMQ needs no prefix and no hash tag,
 * because the mesh keeps all keys of a queue in one slot.
 *
 * Run `npm start` in one terminal, and in another: node examples/bullmq.ts
 */
import { type Job, Queue, QueueEvents, Worker } from 'bullmq'

const port = Number(process.env.REDIS_PORT ?? 6379)

/** Stands in for your mail server, which is sometimes busy. */
async function sendMail(job: Job<{ to: string }>): Promise<string> {
  if (job.name === 'invoice' && job.attemptsMade === 0) throw new Error('the mail server is busy')
  return `sent to ${job.data.to} in attempt ${job.attemptsMade + 1}`
}

const queue = new Queue('example-mail', { connection: { port } })
// Reads from the first event on, so that it misses none while it connects.
const events = new QueueEvents(queue.name, { connection: { port }, lastEventId: '0' })
const worker = new Worker(queue.name, sendMail, { connection: { port: port + 1 } })

const jobs = [
  await queue.add('welcome', { to: 'ada@example.com' }),
  await queue.add('invoice', { to: 'bob@example.com' }, { attempts: 3, backoff: 100 }),
  await queue.add('reminder', { to: 'cy@example.com' }, { delay: 500 }),
]
for (const job of jobs) console.log(`${job.name}: ${await job.waitUntilFinished(events)}`)
console.log(`completed jobs: ${await queue.getCompletedCount()}`)

await worker.close()
await events.close()
await queue.obliterate()
await queue.close()
