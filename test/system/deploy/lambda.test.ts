// Verifies the AWS Lambda guidance. A child process stands in for the function, and SIGSTOP simulates the freeze
// between invocations.

import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import test from 'node:test'
import { connect } from '../../../resp/index.ts'
import { startMesh } from '../../../src/index.ts'
import { TUNING_ENVIRONMENT } from '../../support/environment.ts'
import { eventually } from '../../support/eventually.ts'
import { SECRETS } from './deployments.ts'

const { CACHE_PASSWORD: password, MESH_SECRET } = SECRETS

test('a function loses its connections while frozen, and its next invocation succeeds', {
  timeout: 120_000,
}, async (context) => {
  await using mesh = await startMesh({ meshSecret: MESH_SECRET, requirepass: password })
  const [first] = mesh.nodes
  const admin = await connect({ host: first.host, port: first.port, password })
  const instance = fork(new URL('lambda-function.ts', import.meta.url), {
    execArgv: ['--import', 'tsx'],
    env: {
      ...TUNING_ENVIRONMENT,
      CACHE_URL: first.url,
      UPSTASH_REDIS_REST_URL: first.httpUrl,
      UPSTASH_REDIS_REST_TOKEN: password,
      MESH_SEEDS: first.busAddress,
      MESH_NAME: mesh.name,
      MESH_SECRET,
    },
  })
  context.after(() => instance.kill('SIGKILL'))
  await once(instance, 'message')
  const call = async (): Promise<unknown> => {
    instance.send('call')
    instance.kill('SIGCONT')
    const [result] = await once(instance, 'message')
    instance.kill('SIGSTOP')
    return result
  }

  assert.deepEqual(await call(), [1, 1, 1, 1])
  const isForgotten = async () => /mesh_edge_nodes\W+0/.test(String(await admin.call('MESH', 'INFO')))
  await eventually('the mesh has forgotten the edge node', isForgotten, 60_000)
  assert.ok(Number(await admin.call('CLIENT', 'KILL', 'TYPE', 'normal')) >= 2)
  await admin.close()
  assert.deepEqual(await call(), [2, 2, 2, 2])
})
