/*
 * Job queues with default settings, while the mesh changes: each node is killed in turn, or two more nodes join.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../support/eventually.ts'
import { until, withMesh } from '../support/mesh-processes.ts'
import { show } from '../support/reply.ts'
import { absenceOf, CELERY, Program, SIDEKIQ } from './frameworks.ts'

const PATIENCE_MS = 120_000
const JOBS_BETWEEN = 100

async function untilMoreAreDone(program: Program, count = JOBS_BETWEEN): Promise<void> {
  const goal = program.reported('done').length + count
  await eventually(
    () => program.output,
    () => program.reported('done').length >= goal,
    PATIENCE_MS,
  )
}

/** Celery can lose the job that is on its way when the worker's own node is killed, as it does with Redis (docs/use/libraries.md). */
async function assertAllDone(program: Program): Promise<void> {
  program.stopProducing()
  const missing = (): string[] => {
    const done = new Set(program.reported('done'))
    return program.reported('confirmed').filter((job) => !done.has(job))
  }
  await eventually(
    () => `lost jobs: ${missing()}\n${program.output}`,
    () => missing().length === 0,
    PATIENCE_MS,
  )
}

for (const framework of [CELERY, SIDEKIQ]) {
  test(
    `${framework.title} loses no job while each node is killed in turn`,
    { skip: absenceOf(framework) },
    (t) =>
      withMesh(3, [], async (mesh) => {
        const members = await mesh.byRank()
        const program = new Program(framework, members[1]!, members[2]!, 'produce')
        t.after(() => program.kill())
        for (const member of members) {
          await untilMoreAreDone(program)
          await member.kill()
          await mesh.restart(member)
          await mesh.formed(3)
        }
        await untilMoreAreDone(program)
        await assertAllDone(program)
        t.diagnostic(
          `${program.reported('confirmed').length} jobs, ${program.reported('failed').length} not confirmed`,
        )
      }),
  )
}

test('under Celery two new nodes stand by, and no task fails', { skip: absenceOf(CELERY) }, (t) =>
  withMesh(3, ['--spread-after', '2'], async (mesh) => {
    const program = new Program(CELERY, mesh.at(1), mesh.at(2), 'produce')
    t.after(() => program.kill())
    await untilMoreAreDone(program)
    const late = [await mesh.add(), await mesh.add()]
    const standsBy =
      /node-4 and node-5 stand by, because clients send requests that need one primary: .*celery/
    await until(late[0]!, ['MESH', 'PLACEMENT'], (reply) => standsBy.test(show(reply, 2000)))
    // Each takes at least 20 ms, so this is twice `spread-after`.
    await untilMoreAreDone(program, 200)
    await until(late[1]!, ['MESH', 'PLACEMENT'], (reply) => standsBy.test(show(reply, 2000)))
    await assertAllDone(program)
    assert.deepEqual(program.reported('failed'), [])
  }),
)
