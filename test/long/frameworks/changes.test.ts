/*
 * Job queues with default settings, while the mesh changes: each node is killed in turn, or two more nodes join.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Redis } from 'ioredis'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, until, withMesh } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import { CELERY, Program, SIDEKIQ, skipReason } from '../../system/frameworks/frameworks.ts'

const PATIENCE_MS = 120_000
const JOBS_BETWEEN = 100
const JOBS_AFTER_KILL = 50

async function untilMoreAreDone(program: Program, count = JOBS_BETWEEN): Promise<void> {
  const goal = program.reported('done').length + count
  await eventually(
    () => program.output,
    () => program.reported('done').length >= goal,
    PATIENCE_MS,
  )
}

/** Where a framework keeps its waiting jobs, and where a job's number is in an element of these lists. */
const QUEUES = [
  { framework: CELERY, lists: ['celery'], jobNumber: /"argsrepr": "\((\d+),\)"/ },
  { framework: SIDEKIQ, lists: ['queue:default', 'queue:critical'], jobNumber: /"args":\[(\d+)\]/ },
]

type Queues = (typeof QUEUES)[number]

function notDone(program: Program, jobs: readonly string[]): string[] {
  const done = new Set(program.reported('done'))
  return jobs.filter((job) => !done.has(job))
}

/** By default, waits for all acknowledged jobs, including those reported while waiting. */
async function untilDone(program: Program, jobs = () => program.reported('confirmed')): Promise<void> {
  await eventually(
    () => `lost jobs: ${notDone(program, jobs())}\n${program.output}`,
    () => notDone(program, jobs()).length === 0,
    PATIENCE_MS,
  )
}

async function queuedJobs(member: MeshMember, { jobNumber, lists }: Queues): Promise<Set<string>> {
  const client = new Redis(member.port)
  try {
    const elements = await Promise.all(lists.map((list) => client.lrange(list, 0, -1)))
    return new Set(elements.flat().map((element) => jobNumber.exec(element)![1]!))
  } finally {
    client.disconnect()
  }
}

/**
 * Kills the node of the worker, and returns the jobs that were in flight there: popped from their queue, but not done. Only these
 * may be lost, as with Redis (docs/clients/libraries.md). The worker cannot pop another job until its node is restarted.
 */
async function killWorkerNode(
  program: Program,
  queues: Queues,
  workerNode: MeshMember,
  otherNode: MeshMember,
): Promise<string[]> {
  const confirmed = program.reported('confirmed')
  // A job lost in an earlier kill must not be mistaken for an in-flight job.
  const earlier = [...confirmed]
  await untilDone(program, () => earlier)
  await workerNode.kill()
  // Once the producer has made progress, it has also reported every job the worker could have popped.
  const goal = confirmed.length + JOBS_AFTER_KILL
  await eventually(
    () => program.output,
    () => confirmed.length >= goal,
    PATIENCE_MS,
  )
  const open = notDone(program, confirmed)
  const queued = await queuedJobs(otherNode, queues)
  assert.ok(queued.has(open.at(-1)!), 'a job that was added after the kill is in its queue')
  return open.filter((job) => !queued.has(job))
}

for (const queues of QUEUES) {
  const { framework } = queues
  test(
    `while each node is killed in turn, ${framework.title} loses at most the jobs in flight on its worker's node`,
    { skip: skipReason(framework) },
    (t) =>
      withMesh(3, [], async (mesh) => {
        const members = await mesh.byRank()
        const [producerNode, workerNode] = [members[1]!, members[2]!]
        const program = new Program(framework, producerNode, workerNode, 'produce')
        t.after(() => program.kill())
        let inFlight: string[] = []
        for (const member of members) {
          await untilMoreAreDone(program)
          if (member === workerNode) inFlight = await killWorkerNode(program, queues, member, producerNode)
          else await member.kill()
          await mesh.restart(member)
          await mesh.formed(3)
        }
        await untilMoreAreDone(program)
        program.stopProducing()
        const confirmed = program.reported('confirmed')
        await untilDone(program, () => confirmed.filter((job) => !inFlight.includes(job)))
        t.diagnostic(`${confirmed.length} jobs, ${program.reported('failed').length} not confirmed`)
        t.diagnostic(`${inFlight.length} in flight, ${notDone(program, inFlight).length} of them lost`)
      }),
  )
}

test(
  'with Celery running, two new nodes join as standbys and no task fails',
  { skip: skipReason(CELERY) },
  (t) =>
    withMesh(3, [], async (mesh) => {
      const program = new Program(CELERY, mesh.at(1), mesh.at(2), 'produce')
      t.after(() => program.kill())
      await untilMoreAreDone(program)
      const late = [await mesh.add(), await mesh.add()]
      const standsBy = /node-4 and node-5 stand by/
      await until(late[0]!, ['MESH', 'PLACEMENT'], (reply) => standsBy.test(show(reply, 2000)))
      await untilMoreAreDone(program, 200)
      await until(late[1]!, ['MESH', 'PLACEMENT'], (reply) => standsBy.test(show(reply, 2000)))
      program.stopProducing()
      await untilDone(program)
      assert.deepEqual(program.reported('failed'), [])
    }),
)
