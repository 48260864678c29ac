/*
 * Tests that function libraries stay within the memory and time limits, including on a node that receives them from a
 * peer.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { encodeFunctionDump } from '../../../../src/redis/scripting/function-dump.ts'
import { NodeHarness } from '../commands/node-harness.ts'

const LIMITS = { 'lua-memory-limit': '32mb' }

/** Builds a library that retains a string of `bytes` bytes. Its function returns the string's length. */
function libraryRetaining(name: string, bytes: number): string {
  return `#!lua name=${name}\nlocal s = ('x'):rep(${bytes}) redis.register_function('${name}', function() return #s end)`
}

/** A node that gets the libraries of these nodes, as after a restart. */
function peerOf(harnesses: readonly NodeHarness[], settings = LIMITS): NodeHarness {
  const peer = new NodeHarness(settings)
  for (const { node } of harnesses)
    for (const { contents, name, source } of node.state.scripting.libraries.catalog.entries())
      peer.node.state.scripting.libraries.catalog.put(name, source, contents)
  return peer
}

function keptMegabytesAt({ node }: NodeHarness): number {
  return Math.floor(node.state.scripting.limits.keptBytes / 10e6) * 10
}

test('libraries may retain half of lua-memory-limit in total, and a script gets the rest', () => {
  const harness = new NodeHarness(LIMITS)
  const greedy = ['EVAL', "return #('x'):rep(25e6)", '0']
  assert.equal(harness.run('FUNCTION', 'LOAD', libraryRetaining('a', 12e6)), '$1\r\na\r\n')
  assert.match(harness.run('INFO', 'memory'), /used_memory_functions:1\d{7}\r/)
  assert.match(harness.run('FUNCTION', 'LOAD', libraryRetaining('b', 12e6)), /^-OOM .*lua-memory-limit/)
  assert.equal(harness.run('FUNCTION', 'LOAD', 'REPLACE', libraryRetaining('a', 13e6)), '$1\r\na\r\n')
  assert.match(harness.run(...greedy), /^-ERR not enough memory/)
  harness.run('FUNCTION', 'DELETE', 'a')
  assert.equal(harness.run(...greedy), ':25000000\r\n')
  const payload = encodeFunctionDump([libraryRetaining('a', 12e6), libraryRetaining('b', 12e6)])
  assert.match(harness.run('FUNCTION', 'RESTORE', payload.toString('latin1')), /^-OOM .*lua-memory-limit/)
})

test('a refused library does not increase the memory available to the next one', () => {
  const harness = new NodeHarness(LIMITS)
  const load = (name: string): string =>
    harness.run('FUNCTION', 'LOAD', `${libraryRetaining(name, 12e6)} --${'x'.repeat(20_000)}`)
  assert.equal(load('a'), '$1\r\na\r\n')
  for (const name of ['b', 'c']) assert.match(load(name), /^-OOM /)
})

test('a node loads only the library whose function is called, and no more than its own limit allows', () => {
  const harnesses = ['a', 'b', 'c'].map((name) => {
    const harness = new NodeHarness(LIMITS)
    harness.run('FUNCTION', 'LOAD', libraryRetaining(name, name === 'c' ? 1 : 12e6))
    return harness
  })
  const peer = peerOf(harnesses)
  assert.match(peer.run('FUNCTION', 'STATS'), /functions_count\r\n:3\r\n/)
  assert.equal(peer.run('FUNCTION', 'LIST', 'LIBRARYNAME', 'a'), harnesses[0]!.run('FUNCTION', 'LIST'))
  assert.equal(peer.run('FCALL', 'c', '0'), ':1\r\n')
  assert.equal(keptMegabytesAt(peer), 0)
  for (const name of ['a', 'b', 'a']) assert.equal(peer.run('FCALL', name, '0'), ':12000000\r\n')
  assert.equal(keptMegabytesAt(peer), 10)

  const small = peerOf(harnesses, { 'lua-memory-limit': '8mb' })
  assert.match(small.run('FCALL', 'a', '0'), /^-OOM .*lua-memory-limit/)
  assert.equal(small.run('FCALL', 'c', '0'), ':1\r\n')
  small.run('CONFIG', 'SET', 'lua-memory-limit', '32mb')
  assert.equal(small.run('FCALL', 'a', '0'), ':12000000\r\n')
})

test('values that functions add to their library cannot fill the heap', () => {
  const harness = new NodeHarness(LIMITS)
  const add = "function() t[#t + 1] = ('x'):rep(5e6) return #t end"
  harness.run('FUNCTION', 'LOAD', `#!lua name=l\nlocal t = {} redis.register_function('add', ${add})`)
  const counts = Array.from({ length: 40 }, () => Number(harness.run('FCALL', 'add', '0').slice(1)))
  assert.deepEqual(counts.slice(0, 2), [1, 2])
  assert.ok(Math.max(...counts) < 25, counts.join())
})

test('all libraries in FUNCTION RESTORE share one deadline', () => {
  const harness = new NodeHarness()
  const { ports } = harness.node.state
  const engine = ports.lua.engine()
  const loadLibrary: typeof engine.loadLibrary = (body, host) => {
    harness.monotonicUs += 900_000
    return engine.loadLibrary(body, host)
  }
  Object.assign(ports.lua, { engine: () => ({ ...engine, loadLibrary }) })
  const payload = encodeFunctionDump(Array.from({ length: 150 }, (_, i) => libraryRetaining(`l${i}`, 1)))
  assert.match(
    harness.run('FUNCTION', 'RESTORE', payload.toString('latin1')),
    /^-ERR FUNCTION RESTORE timeout/,
  )
  assert.ok(harness.monotonicUs < 3e6)
  assert.equal(harness.run('FUNCTION', 'LIST'), '*0\r\n')
})
