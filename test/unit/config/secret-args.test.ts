/* Secrets on the command line and in separate files. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { type Loaded, loadConfig, redactArgs, withoutSecrets } from '../../../src/config/index.ts'
import { planLocalMesh } from '../../../src/process/local-mesh.ts'

const SECRET = 'the secret of all nodes'

function load(
  argv: readonly string[],
  files: Readonly<Record<string, string>> = {},
  environment: Readonly<Record<string, string>> = {},
): Loaded {
  const readFile = (path: string): string => {
    const text = files[path]
    if (text === undefined) throw new Error('ENOENT')
    return text
  }
  return loadConfig({ argv, environment, readFile, ownFlags: ['nodes'] })
}

test('secrets are moved from the command line to the environment, in every spelling', () => {
  const parted = withoutSecrets([
    'a.conf',
    '--port',
    '1',
    '--requirepass',
    'pw',
    '--mesh-secret=x=y',
    '--http',
    'no',
  ])
  assert.deepEqual(parted.args, ['a.conf', '--port', '1', '--http', 'no'])
  assert.deepEqual(parted.environment, { HYPERCACHE_REQUIREPASS: 'pw', HYPERCACHE_MESH_SECRET: 'x=y' })
  assert.deepEqual(withoutSecrets(['--requirepass', '', '--port', '1']).environment, {})
})

test('the visible command line of a process contains no secret', () => {
  const args = redactArgs(['main.js', 'start', '--REQUIREPASS', 'pw', '--mesh-secret=x', '--port', '1'])
  assert.deepEqual(args, [
    'main.js',
    'start',
    '--REQUIREPASS',
    '(hidden)',
    '--mesh-secret=(hidden)',
    '--port',
    '1',
  ])
  assert.equal(redactArgs(['main.js', 'start', '--port', '1']), undefined)
})

test('passwords passed with -a or in a URL are hidden in every spelling', () => {
  const urls = [
    '-u redis://:PW@host',
    '-urediss://user:PW@host',
    '--url=redis://PW@host',
    'valkey://:PW@host',
    'https://user:PW@host/key',
    'https://host/key?X-Amz-Expires=60&X-Amz-Signature=PW',
  ]
  for (const line of ['-a PW', '-aPW', '-a --PW', '--pass PW', '--pass=PW', ...urls]) {
    const title = redactArgs(`main.js ping ${line} -p 1`.split(' '))!.join(' ')
    assert.match(title, /^main\.js ping .*\(hidden\).* -p 1$/, line)
    assert.doesNotMatch(title, /PW/, line)
  }
})

test('the nodes of hypercache mesh get the secrets, but not as arguments', () => {
  const argv = [
    '--nodes',
    '3',
    '--requirepass',
    'pw of all',
    '--requirepass-file',
    'f',
    `--mesh-secret=${SECRET}`,
  ]
  const files = { f: 'another' }
  const { environment, errors, nodes } = planLocalMesh(argv, load(argv, files), {
    isTerminal: false,
    memoryBytes: 2 ** 34,
  })
  assert.deepEqual(errors, [])
  assert.equal(nodes.length, 3)
  for (const { argv: args } of nodes) {
    assert.doesNotMatch(args.join(' '), /pw of all|the secret/)
    const { config } = load(args.slice(1), files, environment)
    assert.deepEqual([config.text('requirepass'), config.text('mesh-secret')], ['pw of all', SECRET])
  }
})

test('a secret file is read with or without a trailing newline, and CONFIG REWRITE does not copy the secret', () => {
  const files = { '/run/a': 'from a file\n', '/run/b': SECRET, 'a.conf': 'requirepass-file /run/a\n' }
  const { config, errors } = load(['a.conf', '--mesh-secret-file', '/run/b'], files)
  assert.deepEqual(errors, [])
  assert.deepEqual([config.text('requirepass'), config.text('mesh-secret')], ['from a file', SECRET])
  assert.deepEqual(config.get(['requirepass']), ['requirepass', '(hidden)'])
  assert.doesNotMatch(config.rewrite(files['a.conf']), /from a file|the secret/)
  config.set('requirepass', 'later')
  const rewritten = config.rewrite(files['a.conf'])
  assert.equal(load(['a.conf'], { ...files, 'a.conf': rewritten }).config.text('requirepass'), 'later')
})

test('the password takes precedence over a password file from the same source, and flags over the environment', () => {
  const files = { f: 'from a file' }
  const both = load(['--requirepass', 'itself', '--requirepass-file', 'f'], files)
  assert.equal(both.config.text('requirepass'), 'itself')
  const flag = load(['--requirepass-file', 'f'], files, { HYPERCACHE_REQUIREPASS: 'from outside' })
  assert.equal(flag.config.text('requirepass'), 'from a file')
})

test('a node does not start if its secret file is missing, empty or invalid', () => {
  const files = { empty: '\n', short: 'hunter2', lines: 'one\ntwo\n' }
  const errorOf = (name: string, path: string): string => load([`--${name}`, path], files).errors.join()
  assert.match(errorOf('requirepass-file', 'none'), /^--requirepass-file: the file none cannot be read$/)
  assert.match(errorOf('requirepass-file', 'empty'), /the file empty: it is empty$/)
  assert.match(
    errorOf('requirepass-file', 'lines'),
    /the file lines: argument must not contain CR, LF or NUL$/,
  )
  assert.match(
    errorOf('mesh-secret-file', 'short'),
    /the file short: argument must have at least 16 characters/,
  )
  assert.doesNotMatch(errorOf('mesh-secret-file', 'short'), /hunter2/)
})
