/*
 * Server commands on a whole node with a simulated clock, files and exit. test/system/conformance compares replies with
 * Redis; these tests cover what cannot be compared.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { dropIdleLarge, largeBytesMin, releaseLarge } from '../../../../resp/index.ts'
import { drawMesh } from '../../../../src/redis/commands/server/lolwut.ts'
import { NodeHarness } from './node-harness.ts'

function field(text: string, name: string): string | undefined {
  return new RegExp(`^${name}:(.*)\r$`, 'm').exec(text)?.[1]
}

test('CONFIG REWRITE writes the current values to the configuration file', () => {
  const harness = new NodeHarness()
  assert.equal(harness.run('CONFIG', 'REWRITE'), '-ERR The server is running without a config file\r\n')
  harness.node.state.configFile = 'redis.conf'
  assert.equal(harness.run('CONFIG', 'REWRITE'), '-ERR Rewriting config file: no such file\r\n')
  harness.files.set('redis.conf', '# mine\nhz 10\n')
  assert.equal(harness.run('CONFIG', 'SET', 'hz', '50'), '+OK\r\n')
  assert.equal(harness.run('CONFIG', 'REWRITE'), '+OK\r\n')
  assert.match(harness.files.get('redis.conf')!, /^# mine\nhz 50\n/)
})

test('SHUTDOWN triggers shutdown once and sends no reply', () => {
  const harness = new NodeHarness()
  assert.equal(harness.run('SHUTDOWN', 'NOSAVE', 'NOW'), '')
  assert.equal(harness.run('SHUTDOWN'), '')
  assert.deepEqual(harness.stops, ['SHUTDOWN'])
  assert.match(harness.run('SHUTDOWN', 'SAVE', 'NOSAVE'), /^-ERR syntax error/)
})

test('DEBUG is refused unless it was enabled at start', () => {
  const harness = new NodeHarness()
  for (const args of [['SLEEP', '9'], ['HELP'], ['BOGUS'], ['DIGEST']]) {
    assert.match(harness.run('DEBUG', ...args), /^-ERR DEBUG command not allowed/)
  }
  assert.equal(harness.sleptMs, 0)
  assert.match(harness.run('CONFIG', 'SET', 'enable-debug-command', 'yes'), /^-ERR .*immutable/)
})

test('INFO returns each section once in a fixed order, and nothing for unknown ones', () => {
  const harness = new NodeHarness()
  assert.equal(harness.run('INFO', 'nosuch'), '$0\r\n\r\n')
  const titles = [
    ...harness.run('INFO', 'keyspace', 'CPU', 'cpu', 'server', 'nosuch').matchAll(/^# (\w+)\r$/gm),
  ]
  assert.deepEqual(
    titles.map((match) => match[1]),
    ['Server', 'CPU', 'Keyspace'],
  )
  assert.doesNotMatch(harness.run('INFO'), /# Commandstats/)
  for (const word of ['all', 'everything'])
    assert.match(harness.run('INFO', word), /# Commandstats[\s\S]*# Latencystats/)
})

test('INFO returns counters, and CONFIG RESETSTAT resets them', () => {
  const harness = new NodeHarness()
  for (const args of [
    ['SET', 'k', 'v'],
    ['GET', 'k'],
    ['GET', 'none'],
    ['LPUSH', 'k', 'x'],
    ['GET'],
    ['NOSUCH'],
  ]) {
    harness.run(...args)
  }
  const stats = harness.run('INFO', 'stats')
  assert.equal(field(stats, 'keyspace_hits'), '1')
  assert.equal(field(stats, 'keyspace_misses'), '1')
  assert.equal(field(stats, 'total_error_replies'), '3')
  const commands = harness.run('INFO', 'commandstats')
  assert.match(
    field(commands, 'cmdstat_get')!,
    /^calls=2,usec=\d+,usec_per_call=[\d.]+,rejected_calls=1,failed_calls=0$/,
  )
  assert.match(field(commands, 'cmdstat_lpush')!, /rejected_calls=0,failed_calls=1$/)
  assert.equal(field(harness.run('INFO', 'errorstats'), 'errorstat_WRONGTYPE'), 'count=1')
  assert.equal(harness.run('CONFIG', 'RESETSTAT'), '+OK\r\n')
  assert.equal(field(harness.run('INFO', 'stats'), 'keyspace_hits'), '0')
  assert.equal(field(harness.run('INFO', 'commandstats'), 'cmdstat_get'), undefined)
})

test('INFO describes defragmentation, CONFIG RESETSTAT resets its counters and CONFIG SET turns it off', () => {
  const harness = new NodeHarness({ 'active-defrag-ignore-bytes': '1', 'active-defrag-cycle-max': '1' })
  const { defragmentation } = harness.node
  const stats = (): (string | undefined)[] => {
    const text = harness.run('INFO', 'memory', 'stats')
    return ['running', 'hits', 'key_hits', 'misses', 'key_misses'].map((name) =>
      field(text, `active_defrag_${name}`),
    )
  }
  for (let i = 0; i < 20_000; i++) harness.run('SET', `key:${i}`, 'value')
  for (let i = 0; i < 20_000; i += 2) harness.run('DEL', `key:${i}`)
  assert.deepEqual(stats(), ['0', '0', '0', '0', '0'])
  defragmentation.run()
  const moved = String(defragmentation.stats.moved)
  assert.ok(defragmentation.stats.moved > 0)
  assert.deepEqual(stats(), ['1', moved, moved, '0', '0'])
  assert.equal(harness.run('CONFIG', 'RESETSTAT'), '+OK\r\n')
  assert.deepEqual(stats(), ['1', '0', '0', '0', '0'])
  assert.equal(harness.run('CONFIG', 'SET', 'activedefrag', 'no'), '+OK\r\n')
  defragmentation.run()
  assert.deepEqual(stats(), ['0', '0', '0', '0', '0'])
  for (let i = 0; i < 20_000; i++) {
    assert.equal(harness.run('GET', `key:${i}`), i % 2 === 0 ? '$-1\r\n' : '$5\r\nvalue\r\n')
  }
})

test('INFO returns the average time to live of keys with an expiry', () => {
  const harness = new NodeHarness()
  harness.run('SET', 'a', '1')
  harness.run('SET', 'b', '1', 'PX', '1000')
  harness.run('SET', 'c', '1', 'PX', '3000')
  assert.equal(field(harness.run('INFO', 'keyspace'), 'db0'), 'keys=3,expires=2,avg_ttl=2000,subexpiry=0')
})

test('SLOWLOG and LATENCY record a slow command', () => {
  const harness = new NodeHarness({ 'slowlog-log-slower-than': '2000', 'latency-monitor-threshold': '2' })
  harness.run('KEYS', '*')
  assert.equal(harness.run('SLOWLOG', 'LEN'), ':0\r\n')
  const monotonicUs = harness.node.state.ports.monotonicUs
  harness.node.state.ports.monotonicUs = () => (harness.monotonicUs += 5000)
  harness.run('KEYS', 'slow*')
  harness.node.state.ports.monotonicUs = monotonicUs
  assert.match(
    harness.run('SLOWLOG', 'GET'),
    /^\*1\r\n\*6\r\n:0\r\n:1700000000\r\n:5000\r\n\*2\r\n\$4\r\nKEYS\r\n/,
  )
  assert.match(
    harness.run('LATENCY', 'LATEST'),
    /^\*1\r\n\*4\r\n\$7\r\ncommand\r\n:1700000000\r\n:5\r\n:5\r\n/,
  )
})

test('TIME is the wall clock in seconds and microseconds', () => {
  const harness = new NodeHarness()
  harness.wallMs += 250
  assert.equal(harness.run('TIME'), '*2\r\n$10\r\n1700000000\r\n$6\r\n250000\r\n')
})

test('LOLWUT draws the same mesh for the same arguments, within its limits', () => {
  const harness = new NodeHarness()
  assert.equal(harness.run('LOLWUT', 'VERSION', '5'), harness.run('LOLWUT', 'VERSION', '5'))
  assert.match(harness.run('LOLWUT'), /Redis ver\. 7\.4\.0\n\r\n$/)
  for (let seed = 0; seed < 300; seed++) {
    const lines = drawMesh(seed, 20 + (seed % 100), 8 + (seed % 40)).split('\n')
    assert.equal(lines.length, 8 + (seed % 40))
    for (const line of lines) assert.ok(line.length <= 20 + (seed % 100), line)
    assert.ok(lines.join('').includes('(@)'))
  }
})

test('MEMORY PURGE runs one garbage collection, even in a transaction, which cannot wait for it', () => {
  const harness = new NodeHarness()
  harness.run('MEMORY', 'PURGE')
  assert.equal(harness.collections, 1)
  harness.run('MULTI')
  harness.run('MEMORY', 'PURGE')
  assert.equal(harness.run('EXEC'), '*1\r\n+OK\r\n')
  assert.equal(harness.collections, 2)
})

test('MEMORY PURGE releases large pooled buffers', () => {
  const harness = new NodeHarness()
  releaseLarge(Buffer.alloc(largeBytesMin))
  harness.run('MEMORY', 'PURGE')
  assert.equal(dropIdleLarge(), 0)
})

test('INFO reports process memory outside the store', () => {
  const memory = new NodeHarness().run('INFO', 'memory')
  assert.equal(field(memory, 'mem_heap_used'), '1')
  assert.equal(field(memory, 'mem_heap_total'), '2')
  assert.equal(field(memory, 'mem_external'), '3')
})

test('MEMORY USAGE grows with the value and is nil without a key', () => {
  const harness = new NodeHarness()
  harness.run('SET', 'small', 'x')
  harness.run('SET', 'large', 'x'.repeat(100_000))
  const bytesOf = (key: string): number => Number(harness.run('MEMORY', 'USAGE', key).slice(1))
  assert.ok(bytesOf('small') > 0 && bytesOf('small') < 200)
  assert.ok(bytesOf('large') >= 100_000 && bytesOf('large') < 140_000)
  assert.equal(harness.run('MEMORY', 'USAGE', 'none'), '$-1\r\n')
})

test('while writes are paused, an expired key is hidden but not deleted', () => {
  const harness = new NodeHarness()
  harness.run('SET', 'k', 'v', 'PX', '10')
  harness.run('CLIENT', 'PAUSE', '1000', 'WRITE')
  harness.wallMs += 100
  harness.node.onCycle()
  assert.deepEqual([harness.run('GET', 'k'), harness.run('DBSIZE')], ['$-1\r\n', ':1\r\n'])
  harness.wallMs += 1000
  harness.monotonicUs += 1000 * 1000
  harness.node.onCycle()
  assert.equal(harness.run('DBSIZE'), ':0\r\n')
})

test('deleting a large expired value records a latency event', () => {
  const harness = new NodeHarness({ 'latency-monitor-threshold': '1' })
  harness.run('SADD', 's', ...Array.from({ length: 1000 }, (_, i) => `m${i}`))
  harness.run('PEXPIRE', 's', '10')
  harness.wallMs += 100
  harness.stepUs = 2000
  harness.node.onCycle()
  assert.match(harness.run('LATENCY', 'LATEST'), /expire-del.*expire-cycle/s)
})

test('CLIENT INFO counts the running request in the buffers', () => {
  assert.match(new NodeHarness().run('CLIENT', 'INFO'), / qbuf=26 qbuf-free=\d+ argv-mem=10 /)
})

test('a transaction that needs memory fails at EXEC if the memory has become full', () => {
  for (const [queued, reply] of [
    ['SET k v', /^-EXECABORT .*OOM/],
    ['DEL k', /^\*1/],
  ] as const) {
    const harness = new NodeHarness()
    for (const line of ['SET old value', 'MULTI', queued]) harness.run(...line.split(' '))
    assert.equal(harness.node.state.config.set('maxmemory', '1'), undefined)
    assert.match(harness.run('EXEC'), reply)
  }
})

test('a node without replicas refuses writes under min-replicas-to-write, including script writes', () => {
  const harness = new NodeHarness({ 'min-replicas-to-write': '1' })
  assert.match(harness.run('SET', 'k', 'v'), /^-NOREPLICAS /)
  assert.match(harness.run('EVAL', "return redis.call('SET', 'k', 'v')", '0'), /^-NOREPLICAS /)
  assert.equal(harness.run('EVAL', "return redis.call('EXISTS', 'k')", '0'), ':0\r\n')
})

test('a line break in the error of a script cannot end the reply', () => {
  const reply = new NodeHarness().run('EVAL', String.raw`error('a\r\nb\nc')`, '0')
  assert.match(reply, /^-ERR user_script:1: a {2}b c script: [^\r\n]*\r\n$/)
})

test('os.clock returns the CPU time of the process in seconds', () => {
  assert.equal(new NodeHarness().run('EVAL', 'return os.clock() * 1000', '0'), ':1750\r\n')
})

test('INFO counts denials until CONFIG RESETSTAT, and a repeat keeps its ACL LOG entry', () => {
  const harness = new NodeHarness()
  const denials = () =>
    ['auth', 'cmd', 'key', 'channel'].map((reason) =>
      field(harness.run('INFO', 'stats'), `acl_access_denied_${reason}`),
    )
  harness.run('ACL', 'SETUSER', 'u', 'on', 'nopass', '+@all')
  harness.run('AUTH', 'u', 'x')
  harness.run('AUTH', 'nobody', 'x')
  harness.run('GET', 'k')
  const createdMs = harness.wallMs
  harness.wallMs += 5
  harness.run('GET', 'k')
  const integers = harness
    .run('ACL', 'LOG', '1')
    .match(/(?<=^:)\d+/gm)!
    .map(Number)
  assert.deepEqual(integers, [2, 1, createdMs, createdMs + 5])
  harness.run('ACL', 'LOG', 'RESET')
  assert.deepEqual(denials(), ['1', '0', '2', '0'])
  harness.run('CONFIG', 'RESETSTAT')
  assert.deepEqual(denials(), ['0', '0', '0', '0'])
})
