// The files in examples/deploy pass the validators of their tools, and agree with the program.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import test from 'node:test'
import { StatefulSet } from 'kubernetes-models/apps/v1/StatefulSet'
import { NetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1/NetworkPolicy'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1/PodDisruptionBudget'
import { Service } from 'kubernetes-models/v1/Service'
import { loadConfig } from '../../src/config/index.ts'
import { VERSION } from '../../src/config/version.ts'
import { MEMORY_ENVIRONMENT } from '../../src/process/memory-environment.ts'
import { ROOT } from '../tidy/source.ts'
import { compose, kubernetes, manifests, SECRET_FILES, systemd } from './deployments.ts'

for (const [program, ...argv] of [
  ['systemd-analyze', 'verify', '--recursive-errors=no', './hypercache.service'],
  ['docker-compose', '-f', 'compose.yaml', 'config', '--quiet'],
] as const) {
  test(`${program} accepts its file without a warning`, (context) => {
    const options = { cwd: `${ROOT}examples/deploy` }
    const { error, status, stderr } = spawnSync(program, argv, options)
    if (error !== undefined) return context.skip(`SKIPPED: ${program} is not installed`)
    assert.deepEqual([status, String(stderr)], [0, ''])
  })
}

function checkManifests(hasOptions: boolean): void {
  const [clients, peers, budget, set, policy] = manifests(hasOptions)
  for (const model of [
    new Service(clients),
    new Service(peers),
    new PodDisruptionBudget(budget),
    new StatefulSet(set),
    new NetworkPolicy(policy),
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
  const namesIn = (list: { name: string }[]) => list.map(({ name }) => name)
  const claims = [...(set.spec.volumeClaimTemplates ?? [])].map((claim) => claim.metadata)
  assert.deepEqual(namesIn(spec.containers[0].volumeMounts), namesIn([...spec.volumes, ...claims]))
  assert.deepEqual(policy.spec.podSelector.matchLabels, metadata.labels)
  const [ofNodes, ofClients] = [...policy.spec.ingress].map((rule) => [...rule.ports].map(({ port }) => port))
  assert.deepEqual([ofNodes, ofClients], [namesIn(peers.spec.ports), namesIn(clients.spec.ports)])
  assert.ok(
    [...policy.spec.ingress].every(({ from }) => from.length > 0),
    'no rule admits everybody',
  )
}

test('the Kubernetes objects match their schemas and refer to each other, also with TLS and a disk', () => {
  checkManifests(false)
  checkManifests(true)
})

test('each deployment takes its four secrets from files, and its lines for TLS and a disk are valid directives', () => {
  for (const deployment of [compose, kubernetes, systemd]) {
    const { environment } = deployment(0, '10.0.0.1', true)
    const { config, errors, notices } = loadConfig({
      argv: [],
      environment,
      readFile: (path) => SECRET_FILES[path.slice(2)]!,
    })
    assert.deepEqual([...errors, ...notices], [])
    for (const name of ['mesh-secret', 'requirepass', 'http-token', 'http-read-token'] as const)
      assert.deepEqual([config.source(name), config.text(name)], ['secret-file', SECRET_FILES[name]])
    assert.deepEqual(
      [config.number('tls-port'), config.text('tls-key-file').endsWith('/tls.key')],
      [6380, true],
    )
    assert.deepEqual([config.is('appendonly'), config.source('dir')], [true, 'environment'])
  }
})

test('the image and the unit tune the allocator as hypercache mesh does', () => {
  for (const deployment of [compose, systemd])
    assert.equal(deployment(0, '').environment.GLIBC_TUNABLES, MEMORY_ENVIRONMENT.GLIBC_TUNABLES)
})
