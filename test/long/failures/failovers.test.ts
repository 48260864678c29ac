/* Failover tests that take too long, or need too quiet a machine, for the system tier. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { withMesh } from '../../support/mesh-processes.ts'
import { assertFailoversAreInvisible, startClients, untilReplaced } from '../../system/failures/failovers.ts'

const [PERIOD_MS, RUNNING_MS] = [200, 10]

test('100 manual failovers under BullMQ and counters cause no error, and the counts are exact', async () => {
  await withMesh(3, [], (mesh) => assertFailoversAreInvisible(mesh, 100))
})

test('a primary that runs 5 % of the time is replaced', async () => {
  await withMesh(3, [], async (mesh) => {
    const [primary, ...replicas] = await mesh.primaryAndReplicas()
    const clients = await startClients(replicas)
    let freezer: NodeJS.Timeout | undefined
    const throttle = setInterval(() => {
      primary.thaw()
      freezer = setTimeout(() => primary.freeze(), RUNNING_MS)
    }, PERIOD_MS)
    try {
      await untilReplaced(primary, replicas[0])
    } finally {
      await clients.stop()
      clearInterval(throttle)
      clearTimeout(freezer)
    }
    clients.report('replaced')
    assert.match(replicas[0].server.output, /is now the preferred primary/)
    assert.equal(clients.wrongCount, 0)
  })
})
