/*
 * Tests whether values changed by CONFIG SET survive a restart, with and without CONFIG REWRITE.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { type Config, loadConfig } from '../../../src/config/index.ts'
import { weaknessesOf } from '../../../src/config/weaknesses.ts'
import { meshPassword } from '../../../src/transport/secret.ts'

function load(file: string, ...flags: string[]): Config {
  const { config, errors } = loadConfig({ argv: ['a.conf', ...flags], environment: {}, readFile: () => file })
  assert.deepEqual(errors, [])
  return config
}

test('CONFIG REWRITE saves a value, unless a flag overrides the file', () => {
  const config = load('timeout 5\n', '--maxmemory', '1gb')
  config.setMany(['timeout', '6', 'maxmemory', '2gb', 'rdbcompression', 'no'])
  assert.deepEqual(config.unsaved, ['timeout', 'maxmemory'])
  config.onRewritten()
  assert.deepEqual(config.unsaved, ['maxmemory'])
})

test('rewriting the file with a new requirepass preserves the peer authentication secret', () => {
  for (const former of ['a former password', '']) {
    const file = `requirepass "${former}"\n`
    const config = load(file)
    config.set('requirepass', 'the new password')
    config.keepMeshPassword(former)
    const again = load(config.rewrite(file))
    assert.deepEqual([again.text('requirepass'), meshPassword(again)], ['the new password', former])
    assert.equal(weaknessesOf(again).length, former === '' ? 1 : 0)
  }
})

test('CONFIG REWRITE does not save a password that a flag reads from a file', () => {
  const readFile = (path: string): string => (path === 'a.conf' ? '' : 'the former password')
  const { config } = loadConfig({
    argv: ['a.conf', '--requirepass-file', 'secret'],
    environment: {},
    readFile,
  })
  config.set('requirepass', 'the new password')
  config.keepMeshPassword('the former password')
  assert.doesNotMatch(config.rewrite(''), /former/)
  config.onRewritten()
  assert.deepEqual(config.unsaved, ['requirepass'])
})

test('rejects a value that is too long once serialized for peers and the config file', () => {
  const percentiles = Array.from({ length: 21_000 }, () => '.5').join(' ')
  assert.match(load('').set('latency-tracking-info-percentiles', percentiles) ?? '', /at most 65536 bytes/)
})
