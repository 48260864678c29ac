// The files in examples/deploy pass the validators of their tools, and agree with the program.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import test from 'node:test'
import { StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget'
import { Service } from 'kubernetes-models/v1/Service'
import { VERSION } from '../../src/config/version.ts'
import { MEMORY_ENVIRONMENT } from '../../src/process/memory-environment.ts'
import { ROOT } from '../tidy/source.ts'
import { compose, manifests, SECRETS, systemd } from './deployments.ts'

for (const [program, ...argv] of [
  ['systemd-analyze', 'verify', '--recursive-errors=no', './hypercache.service'],
  ['docker-compose', '-f', 'compose.yaml', 'config', '--quiet'],
] as const) {
  test(`${program} accepts its file without a warning`, (context) => {
    const options = { cwd: `${ROOT}examples/deploy`, env: { ...process.env, ...SECRETS } }
    const { error, status, stderr } = spawnSync(program, argv, options)
    if (error !== undefined) return context.skip(`SKIPPED: ${program} is not installed`)
    assert.deepEqual([status, String(stderr)], [0, ''])
  })
}

test('the Kubernetes objects match their schemas and refer to each other', () => {
  const [clients, peers, budget, set] = manifests()
  for (const model of [
    new Service(clients),
    new Service(peers),
    new PodDisruptionBudget(budget),
    new StatefulSet(set),
  ])
    model.validate()
  const { metadata, spec } = set.spec.template
  const [{ ports, image }] = spec.containers
  for (const { spec } of [clients, peers, budget, set])
    assert.deepEqual(spec.selector.matchLabels ?? spec.selector, metadata.labels)
  assert.deepEqual(
    [...clients.spec.ports, ...peers.spec.ports].map((port) => [port.targetPort, port.protocol]),
    [...ports].map((port) => [port.name, port.protocol]),
  )
  assert.equal(set.spec.serviceName, peers.metadata.name)
  assert.deepEqual([peers.spec.clusterIP, peers.spec.publishNotReadyAddresses], ['None', true])
  assert.equal(image, `hypercache-mesh:${VERSION}`)
})

test('the image and the unit tune the allocator as hypercache mesh does', () => {
  for (const deployment of [compose, systemd])
    assert.equal(deployment(0, '').environment.GLIBC_TUNABLES, MEMORY_ENVIRONMENT.GLIBC_TUNABLES)
})
