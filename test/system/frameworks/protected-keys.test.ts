/*
 * Tests the presets of `maxmemory-protected-keys` with the real frameworks, through the replicas of a default mesh.
 * `@bullmq` is tested in ../libraries/bullmq-beside-cache.test.ts.
 *
 * With the argument `hold`, a program leaves a job in every state that its framework has, and reports that. At the end of its
 * input it releases the jobs, and succeeds once all of them have completed.
 */
import assert from 'node:assert/strict'
import test, { after, before } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { EvictingCache } from '../libraries/evicting-cache.ts'
import { FLOW_DEADLINE_MS } from '../libraries/flow.ts'
import { CELERY, Program, RQ, SIDEKIQ, skipReason } from './frameworks.ts'

const PRESETS = { '@celery': CELERY, '@rq': RQ, '@sidekiq': SIDEKIQ }
/** The keys through which the programs release their jobs, and see that they ran. */
const OWN_KEYS = 'release sidekiq-notes'
/** HOST:PID:NONCE. Sidekiq writes it again every few seconds, and no pattern with a fixed beginning matches it. */
const SIDEKIQ_HEARTBEAT = /:\d+:[0-9a-f]{12}(?::work(?:ers)?)?$/

let mesh: MeshProcesses

before(async () => {
  mesh = await MeshProcesses.start(3, ['--maxmemory', '8mb', '--maxmemory-policy', 'allkeys-lru'])
})
after(() => mesh.kill())

for (const [preset, framework] of Object.entries(PRESETS)) {
  const options = { skip: skipReason(framework), timeout: 180_000 }
  test(`with ${preset}, the jobs of ${framework.title} survive a full cache`, options, async (context) => {
    const [, replica, otherReplica] = await mesh.primaryAndReplicas()
    const client = await replica.connect()
    context.after(() => client.destroy())
    assert.equal((await client.call('FLUSHALL')).value, 'OK')
    assert.equal(
      (await client.call('CONFIG', 'SET', 'maxmemory-protected-keys', `${preset} ${OWN_KEYS}`)).value,
      'OK',
    )
    const program = new Program(framework, replica, otherReplica, 'hold')
    context.after(() => program.kill())
    await eventually(
      () => `the jobs are held:\n${program.output}`,
      () => program.reported('passed').length > 0,
      FLOW_DEADLINE_MS,
    )

    const cache = await EvictingCache.connect([replica], assert.ifError)
    context.after(() => cache.close())
    await cache.flood()

    assert.deepEqual(
      [...cache.evictedOtherKeys].filter((key) => !SIDEKIQ_HEARTBEAT.test(key)),
      [],
    )
    assert.equal(await program.end(), 0, program.output)
  })
}
