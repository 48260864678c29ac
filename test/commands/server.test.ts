/*
 * Server commands on a whole node with a simulated clock, files and exit. test/conformance compares replies with
 * Redis; these tests cover what cannot be compared.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { dropIdleLarge, giveLarge, largeBytesMin } from '../../resp/index.ts'
import { drawMesh } from '../../src/commands/server/lolwut.ts'
import { NodeStage } from './node-stage.ts'

function field(text: string, name: string): string | undefined {
  return new RegExp(`^${name}:(.*)\r$`, 'm').exec(text)?.[1]
}

test('CONFIG REWRITE writes the current values to the configuration file', () => {
  const stage = new NodeStage()
  assert.equal(stage.say('CONFIG', 'REWRITE'), '-ERR The server is running without a config file\r\n')
  stage.node.state.configFile = 'redis.conf'
  assert.equal(stage.say('CONFIG', 'REWRITE'), '-ERR Rewriting config file: no such file\r\n')
  stage.files.set('redis.conf', '# mine\nhz 10\n')
  assert.equal(stage.say('CONFIG', 'SET', 'hz', '50'), '+OK\r\n')
  assert.equal(stage.say('CONFIG', 'REWRITE'), '+OK\r\n')
  assert.match(stage.files.get('redis.conf')!, /^# mine\nhz 50\n/)
})

test('SHUTDOWN triggers shutdown once and sends no reply', () => {
  const stage = new NodeStage()
  assert.equal(stage.say('SHUTDOWN', 'NOSAVE', 'NOW'), '')
  assert.equal(stage.say('SHUTDOWN'), '')
  assert.deepEqual(stage.stops, ['SHUTDOWN'])
  assert.match(stage.say('SHUTDOWN', 'SAVE', 'NOSAVE'), /^-ERR syntax error/)
})

test('DEBUG is refused unless it was enabled at start', () => {
  const stage = new NodeStage()
  for (const words of [['SLEEP', '9'], ['HELP'], ['BOGUS'], ['DIGEST']]) {
    assert.match(stage.say('DEBUG', ...words), /^-ERR DEBUG command not allowed/)
  }
  assert.equal(stage.sleptMs, 0)
  assert.match(stage.say('CONFIG', 'SET', 'enable-debug-command', 'yes'), /^-ERR .*immutable/)
})

test('INFO returns each section once in a fixed order, and nothing for unknown ones', () => {
  const stage = new NodeStage()
  assert.equal(stage.say('INFO', 'nosuch'), '$0\r\n\r\n')
  const titles = [
    ...stage.say('INFO', 'keyspace', 'CPU', 'cpu', 'server', 'nosuch').matchAll(/^# (\w+)\r$/gm),
  ]
  assert.deepEqual(
    titles.map((match) => match[1]),
    ['Server', 'CPU', 'Keyspace'],
  )
  assert.doesNotMatch(stage.say('INFO'), /# Commandstats/)
  for (const word of ['all', 'everything'])
    assert.match(stage.say('INFO', word), /# Commandstats[\s\S]*# Latencystats/)
})

test('INFO returns counters, and CONFIG RESETSTAT resets them', () => {
  const stage = new NodeStage()
  for (const words of [
    ['SET', 'k', 'v'],
    ['GET', 'k'],
    ['GET', 'none'],
    ['LPUSH', 'k', 'x'],
    ['GET'],
    ['NOSUCH'],
  ]) {
    stage.say(...words)
  }
  const stats = stage.say('INFO', 'stats')
  assert.equal(field(stats, 'keyspace_hits'), '1')
  assert.equal(field(stats, 'keyspace_misses'), '1')
  assert.equal(field(stats, 'total_error_replies'), '3')
  const commands = stage.say('INFO', 'commandstats')
  assert.match(
    field(commands, 'cmdstat_get')!,
    /^calls=2,usec=\d+,usec_per_call=[\d.]+,rejected_calls=1,failed_calls=0$/,
  )
  assert.match(field(commands, 'cmdstat_lpush')!, /rejected_calls=0,failed_calls=1$/)
  assert.equal(field(stage.say('INFO', 'errorstats'), 'errorstat_WRONGTYPE'), 'count=1')
  assert.equal(stage.say('CONFIG', 'RESETSTAT'), '+OK\r\n')
  assert.equal(field(stage.say('INFO', 'stats'), 'keyspace_hits'), '0')
  assert.equal(field(stage.say('INFO', 'commandstats'), 'cmdstat_get'), undefined)
})

test('INFO describes defragmentation, CONFIG RESETSTAT resets its counters and CONFIG SET turns it off', () => {
  const stage = new NodeStage({ 'active-defrag-ignore-bytes': '1', 'active-defrag-cycle-max': '1' })
  const { defragmentation } = stage.node
  const figures = (): (string | undefined)[] => {
    const text = stage.say('INFO', 'memory', 'stats')
    return ['running', 'hits', 'key_hits', 'misses', 'key_misses'].map((name) =>
      field(text, `active_defrag_${name}`),
    )
  }
  for (let i = 0; i < 20_000; i++) stage.say('SET', `key:${i}`, 'value')
  for (let i = 0; i < 20_000; i += 2) stage.say('DEL', `key:${i}`)
  assert.deepEqual(figures(), ['0', '0', '0', '0', '0'])
  defragmentation.run()
  const moved = String(defragmentation.stats.moved)
  assert.ok(defragmentation.stats.moved > 0)
  assert.deepEqual(figures(), ['1', moved, moved, '0', '0'])
  assert.equal(stage.say('CONFIG', 'RESETSTAT'), '+OK\r\n')
  assert.deepEqual(figures(), ['1', '0', '0', '0', '0'])
  assert.equal(stage.say('CONFIG', 'SET', 'activedefrag', 'no'), '+OK\r\n')
  defragmentation.run()
  assert.deepEqual(figures(), ['0', '0', '0', '0', '0'])
  for (let i = 0; i < 20_000; i++) {
    assert.equal(stage.say('GET', `key:${i}`), i % 2 === 0 ? '$-1\r\n' : '$5\r\nvalue\r\n')
  }
})

test('INFO returns the average time to live of keys with an expiry', () => {
  const stage = new NodeStage()
  stage.say('SET', 'a', '1')
  stage.say('SET', 'b', '1', 'PX', '1000')
  stage.say('SET', 'c', '1', 'PX', '3000')
  assert.equal(field(stage.say('INFO', 'keyspace'), 'db0'), 'keys=3,expires=2,avg_ttl=2000')
})

test('SLOWLOG and LATENCY record a slow command', () => {
  const stage = new NodeStage({ 'slowlog-log-slower-than': '2000', 'latency-monitor-threshold': '2' })
  stage.say('KEYS', '*')
  assert.equal(stage.say('SLOWLOG', 'LEN'), ':0\r\n')
  const monotonicUs = stage.node.state.ports.monotonicUs
  stage.node.state.ports.monotonicUs = () => (stage.monotonicUs += 5000)
  stage.say('KEYS', 'slow*')
  stage.node.state.ports.monotonicUs = monotonicUs
  assert.match(
    stage.say('SLOWLOG', 'GET'),
    /^\*1\r\n\*6\r\n:0\r\n:1700000000\r\n:5000\r\n\*2\r\n\$4\r\nKEYS\r\n/,
  )
  assert.match(stage.say('LATENCY', 'LATEST'), /^\*1\r\n\*4\r\n\$7\r\ncommand\r\n:1700000000\r\n:5\r\n:5\r\n/)
})

test('TIME is the wall clock in seconds and microseconds', () => {
  const stage = new NodeStage()
  stage.wallMs += 250
  assert.equal(stage.say('TIME'), '*2\r\n$10\r\n1700000000\r\n$6\r\n250000\r\n')
})

test('LOLWUT draws the same mesh for the same arguments, within its limits', () => {
  const stage = new NodeStage()
  assert.equal(stage.say('LOLWUT', 'VERSION', '5'), stage.say('LOLWUT', 'VERSION', '5'))
  assert.match(stage.say('LOLWUT'), /Redis ver\. 7\.4\.0\n\r\n$/)
  for (let seed = 0; seed < 300; seed++) {
    const lines = drawMesh(seed, 20 + (seed % 100), 8 + (seed % 40)).split('\n')
    assert.equal(lines.length, 8 + (seed % 40))
    for (const line of lines) assert.ok(line.length <= 20 + (seed % 100), line)
    assert.ok(lines.join('').includes('(@)'))
  }
})

test('MEMORY PURGE runs one garbage collection, even in a transaction, which cannot wait for it', () => {
  const stage = new NodeStage()
  stage.say('MEMORY', 'PURGE')
  assert.equal(stage.collections, 1)
  stage.say('MULTI')
  stage.say('MEMORY', 'PURGE')
  assert.equal(stage.say('EXEC'), '*1\r\n+OK\r\n')
  assert.equal(stage.collections, 2)
})

test('MEMORY PURGE releases large pooled buffers', () => {
  const stage = new NodeStage()
  giveLarge(Buffer.alloc(largeBytesMin))
  stage.say('MEMORY', 'PURGE')
  assert.equal(dropIdleLarge(), 0)
})

test('INFO reports process memory outside the store', () => {
  const memory = new NodeStage().say('INFO', 'memory')
  assert.equal(field(memory, 'mem_heap_used'), '1')
  assert.equal(field(memory, 'mem_heap_total'), '2')
  assert.equal(field(memory, 'mem_external'), '3')
})

test('MEMORY USAGE grows with the value and is nil without a key', () => {
  const stage = new NodeStage()
  stage.say('SET', 'small', 'x')
  stage.say('SET', 'large', 'x'.repeat(100_000))
  const bytesOf = (key: string): number => Number(stage.say('MEMORY', 'USAGE', key).slice(1))
  assert.ok(bytesOf('small') > 0 && bytesOf('small') < 200)
  assert.ok(bytesOf('large') >= 100_000 && bytesOf('large') < 140_000)
  assert.equal(stage.say('MEMORY', 'USAGE', 'none'), '$-1\r\n')
})

test('while writes are paused, an expired key is hidden but not deleted', () => {
  const stage = new NodeStage()
  stage.say('SET', 'k', 'v', 'PX', '10')
  stage.say('CLIENT', 'PAUSE', '1000', 'WRITE')
  stage.wallMs += 100
  stage.node.onCycle()
  assert.deepEqual([stage.say('GET', 'k'), stage.say('DBSIZE')], ['$-1\r\n', ':1\r\n'])
  stage.wallMs += 1000
  stage.monotonicUs += 1000 * 1000
  stage.node.onCycle()
  assert.equal(stage.say('DBSIZE'), ':0\r\n')
})

test('deleting a large expired value records a latency event', () => {
  const stage = new NodeStage({ 'latency-monitor-threshold': '1' })
  stage.say('SADD', 's', ...Array.from({ length: 1000 }, (_, i) => `m${i}`))
  stage.say('PEXPIRE', 's', '10')
  stage.wallMs += 100
  stage.stepUs = 2000
  stage.node.onCycle()
  assert.match(stage.say('LATENCY', 'LATEST'), /expire-del.*expire-cycle/s)
})

test('CLIENT INFO counts the running request in the buffers', () => {
  assert.match(new NodeStage().say('CLIENT', 'INFO'), / qbuf=26 qbuf-free=\d+ argv-mem=10 /)
})

test('a transaction that needs memory fails at EXEC if the memory has become full', () => {
  for (const [queued, reply] of [
    ['SET k v', /^-EXECABORT .*OOM/],
    ['DEL k', /^\*1/],
  ] as const) {
    const stage = new NodeStage()
    for (const line of ['SET old value', 'MULTI', queued]) stage.say(...line.split(' '))
    assert.equal(stage.node.state.config.set('maxmemory', '1'), undefined)
    assert.match(stage.say('EXEC'), reply)
  }
})

test('a node without replicas refuses writes under min-replicas-to-write, including script writes', () => {
  const stage = new NodeStage({ 'min-replicas-to-write': '1' })
  assert.match(stage.say('SET', 'k', 'v'), /^-NOREPLICAS /)
  assert.match(stage.say('EVAL', "return redis.call('SET', 'k', 'v')", '0'), /^-NOREPLICAS /)
  assert.equal(stage.say('EVAL', "return redis.call('EXISTS', 'k')", '0'), ':0\r\n')
})
