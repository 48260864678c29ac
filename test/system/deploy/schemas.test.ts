// Checks that the files in examples/deploy pass their tools' validators and are consistent with the application.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import test from 'node:test'
import { loadConfig } from '../../../src/config/index.ts'
import { GLIBC_TUNABLES } from '../../../src/tuning/malloc.ts'
import { ROOT } from '../../support/repository.ts'
import { compose, SECRET_FILES, systemd } from './deployments.ts'

for (const [program, ...argv] of [
  ['systemd-analyze', 'verify', '--recursive-errors=no', './hypercache.service', './hypercache-mesh.service'],
  ['docker-compose', '-f', 'compose.yaml', 'config', '--quiet'],
] as const) {
  test(`${program} accepts its file without a warning`, (context) => {
    const options = { cwd: `${ROOT}examples/deploy` }
    const { error, status, stderr } = spawnSync(program, argv, options)
    if (error !== undefined) return context.skip(`SKIPPED: ${program} is not installed`)
    assert.deepEqual([status, String(stderr)], [0, ''])
  })
}

test('each deployment reads its five secrets from files, and its TLS and persistence settings are valid directives', () => {
  for (const deployment of [compose, systemd]) {
    const { environment } = deployment(0, '10.0.0.1', true)
    const { config, errors, notices } = loadConfig({
      argv: [],
      environment,
      readFile: (path) => SECRET_FILES[path.slice(2)]!,
    })
    assert.deepEqual([...errors, ...notices], [])
    for (const name of [
      'mesh-secret',
      'requirepass',
      'http-token',
      'http-read-token',
      'http-metrics-token',
    ] as const)
      assert.deepEqual([config.source(name), config.text(name)], ['secret-file', SECRET_FILES[name]])
    assert.deepEqual(
      [config.number('tls-port'), config.text('tls-key-file').endsWith('/tls.key')],
      [6380, true],
    )
    assert.deepEqual([config.is('appendonly'), config.source('dir')], [true, 'environment'])
  }
})

test('the container image and systemd unit tune the allocator like hypercache mesh', () => {
  for (const deployment of [compose, systemd])
    assert.equal(deployment(0, '').environment.GLIBC_TUNABLES, GLIBC_TUNABLES)
})
