/*
 * Tests node configuration: reading values, CONFIG SET and GET, atomic updates, and secrets.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Config } from '../../../src/config/config.ts'
import { directives, findDirective } from '../../../src/config/directives.ts'

test('the default configuration has no password, no memory limit and 16 databases', () => {
  const config = new Config()
  assert.equal(config.number('port'), 6379)
  assert.equal(config.number('maxmemory'), 0)
  assert.equal(config.number('databases'), 16)
  assert.equal(config.text('requirepass'), '')
  assert.equal(config.text('maxmemory-policy'), 'noeviction')
  assert.deepEqual(config.list('bind'), ['*', '-::*'])
  assert.equal(config.is('protected-mode'), true)
  assert.equal(config.source('port'), 'default')
  assert.deepEqual(config.outputLimit('normal'), { hardBytes: 0, softBytes: 0, softSeconds: 0 })
  assert.equal(config.outputLimit('replica').hardBytes, 268435456)
})

test('every default is in canonical form, and every directive definition is complete', () => {
  const config = new Config()
  for (const row of directives) {
    if (!row.isSecret) assert.equal(config.get([row.name])[1], row.default, row.name)
    assert.ok(row.doc.endsWith('.'), row.name)
    assert.equal(row.values !== undefined, row.type === 'enum' || row.type === 'enum-set', row.name)
    assert.equal(row.min !== undefined, row.max !== undefined, row.name)
    assert.equal(row.pattern !== undefined, row.patternText !== undefined, row.name)
  }
})

test('CONFIG SET stores the canonical value, notifies listeners, and records the source', () => {
  const config = new Config()
  let calls = 0
  config.onChange('maxmemory', () => calls++)
  assert.equal(config.set('MaxMemory', '1gb'), undefined)
  assert.equal(config.number('maxmemory'), 2 ** 30)
  assert.deepEqual(config.get(['maxmemory']), ['maxmemory', '1073741824'])
  assert.equal(config.source('maxmemory'), 'runtime')
  assert.equal(config.set('maxmemory', '1024mb'), undefined)
  assert.equal(calls, 1)
})

test('listeners see all changes of one CONFIG SET', () => {
  const config = new Config()
  const seen: number[] = []
  config.onChange('maxmemory', () => seen.push(config.number('maxmemory-samples')))
  config.setMany(['maxmemory', '1', 'maxmemory-samples', '9'])
  assert.deepEqual(seen, [9])
})

test('one bad value changes nothing at all', () => {
  const config = new Config()
  config.onChange('maxmemory', () => assert.fail('was told of a change that did not happen'))
  assert.match(config.setMany(['maxmemory', '5', 'hz', 'abc'])!, /related to argument 'hz'/)
  assert.equal(config.number('maxmemory'), 0)
  assert.equal(config.source('maxmemory'), 'default')
})

test('hz is clamped to its range, while other out-of-range numbers are refused', () => {
  const config = new Config()
  config.set('hz', '1000')
  assert.equal(config.number('hz'), 500)
  config.set('hz', '0')
  assert.equal(config.number('hz'), 1)
  assert.match(config.set('timeout', '-1')!, /must be between 0 and 2147483647 inclusive$/)
})

test('output limits can be changed for one class of clients', () => {
  const config = new Config()
  config.set('client-output-buffer-limit', 'replica 1kb 2 3')
  config.set('client-output-buffer-limit', 'pubsub 4 5 6')
  assert.equal(config.get(['client-output-buffer-limit'])[1], 'normal 0 0 0 slave 1024 2 3 pubsub 4 5 6')
})

test('a legacy alias sets and gets the same value', () => {
  const config = new Config()
  config.set('hash-max-ziplist-entries', '3')
  assert.deepEqual(config.get(['hash-max-*-entries']), [
    'hash-max-listpack-entries',
    '3',
    'hash-max-ziplist-entries',
    '3',
  ])
})

test('CONFIG GET returns each name once, however many patterns match it', () => {
  const config = new Config()
  assert.deepEqual(config.get(['maxmemory', 'MAXMEMORY', 'max[m]emory', 'nosuch']), ['maxmemory', '0'])
})

test('additional spellings are accepted in files and flags, but not in CONFIG SET', () => {
  const config = new Config()
  assert.deepEqual(config.get(['log-level']), [])
  assert.match(config.set('log-level', 'debug')!, /^Unknown option/)
})

test('protected directives need enable-protected-configs', () => {
  const config = new Config()
  assert.match(config.set('dbfilename', 'x')!, /can't set protected config$/)
  config.assign(findDirective('enable-protected-configs')!, 'local', 'file')
  assert.match(config.set('dbfilename', 'x')!, /can't set protected config$/)
  assert.equal(config.setMany(['dbfilename', 'x'], true), undefined)
})

test('CR, LF and NUL are refused in any value, and the error does not quote the value', () => {
  const config = new Config()
  for (const text of ['hunter2\r\nCONFIG', 'hunter2\n', 'hunter2\0']) {
    const error = config.set('requirepass', text)!
    assert.match(error, /must not contain CR, LF or NUL$/)
    assert.ok(!error.includes('hunter2'))
  }
  assert.match(config.set('requirepass', 'x'.repeat(70_000))!, /at most 65536 bytes/)
  assert.equal(config.text('requirepass'), '')
})

test('secrets can be read only by their name', () => {
  const config = new Config()
  config.set('requirepass', 'hunter2')
  assert.equal(config.assign(findDirective('mesh-secret')!, 'hunter2 of the mesh', 'environment'), undefined)
  assert.equal(config.text('requirepass'), 'hunter2')
  assert.deepEqual(config.get(['requirepass']), ['requirepass', '(hidden)'])
  assert.ok(!JSON.stringify([config.describe(), config.get(['*'])]).includes('hunter2'))
  assert.ok(!JSON.stringify(config.set('hz', 'hunter2')).includes('hunter2'))
})

test('describe reports the source of each value', () => {
  const config = new Config()
  config.set('maxmemory', '1kb')
  const described = config.describe()
  assert.deepEqual(
    described.find(({ name }) => name === 'maxmemory'),
    { name: 'maxmemory', text: '1024', source: 'runtime' },
  )
  assert.equal(
    described.some(({ name }) => name === 'daemonize'),
    false,
  )
})

test('CONFIG SET accepts the current value of appendonly, and otherwise explains how to change it', () => {
  const config = new Config()
  assert.match(config.set('appendonly', 'yes')!, /it can only be set at startup: do a rolling/)
  assert.equal(config.set('appendonly', 'no'), undefined)
})

test('a value beyond 2^53 is printed exactly', () => {
  const config = new Config()
  config.set('slowlog-max-len', '9223372036854775807')
  assert.equal(config.get(['slowlog-max-len'])[1], '9223372036854775807')
})

test('CONFIG GET copies a long pattern once, and not for each directive', (t) => {
  const config = new Config()
  const pattern = `?${'x'.repeat(100_000)}`
  const from = t.mock.method(Buffer, 'from')
  assert.deepEqual(config.get([pattern]), [])
  assert.equal(from.mock.calls.filter(({ result }) => result!.length >= pattern.length).length, 1)
})
