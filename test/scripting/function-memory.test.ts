/*
 * Tests that function libraries stay within the memory and time limits, including on a node that receives them from a
 * peer.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { encodeFunctionDump } from '../../src/scripting/function-dump.ts'
import { NodeStage } from '../commands/node-stage.ts'

const LIMITS = { 'lua-memory-limit': '32mb' }

/** Builds a library that retains a string of `bytes` bytes. Its function returns the string's length. */
function keeping(name: string, bytes: number): string {
  return `#!lua name=${name}\nlocal s = ('x'):rep(${bytes}) redis.register_function('${name}', function() return #s end)`
}

/** A node that gets the libraries of these nodes, as after a restart. */
function peerOf(stages: readonly NodeStage[], settings = LIMITS): NodeStage {
  const peer = new NodeStage(settings)
  for (const { node } of stages)
    for (const entry of node.state.scripting.libraries.catalog.changedSince(0))
      peer.node.state.scripting.libraries.catalog.merge(entry)
  return peer
}

function keptMegabytesAt({ node }: NodeStage): number {
  return Math.floor(node.state.scripting.limits.keptBytes / 10e6) * 10
}

test('libraries may retain half of lua-memory-limit in total, and a script gets the rest', () => {
  const stage = new NodeStage(LIMITS)
  const greedy = ['EVAL', "return #('x'):rep(25e6)", '0']
  assert.equal(stage.say('FUNCTION', 'LOAD', keeping('a', 12e6)), '$1\r\na\r\n')
  assert.match(stage.say('INFO', 'memory'), /used_memory_functions:1\d{7}\r/)
  assert.match(stage.say('FUNCTION', 'LOAD', keeping('b', 12e6)), /^-OOM .*lua-memory-limit/)
  assert.equal(stage.say('FUNCTION', 'LOAD', 'REPLACE', keeping('a', 13e6)), '$1\r\na\r\n')
  assert.match(stage.say(...greedy), /^-ERR not enough memory/)
  stage.say('FUNCTION', 'DELETE', 'a')
  assert.equal(stage.say(...greedy), ':25000000\r\n')
  const payload = encodeFunctionDump([keeping('a', 12e6), keeping('b', 12e6)])
  assert.match(stage.say('FUNCTION', 'RESTORE', payload.toString('latin1')), /^-OOM .*lua-memory-limit/)
})

test('a refused library does not increase the memory available to the next one', () => {
  const stage = new NodeStage(LIMITS)
  const load = (name: string): string =>
    stage.say('FUNCTION', 'LOAD', `${keeping(name, 12e6)} --${'x'.repeat(20_000)}`)
  assert.equal(load('a'), '$1\r\na\r\n')
  for (const name of ['b', 'c']) assert.match(load(name), /^-OOM /)
})

test('a node loads only the library whose function is called, and no more than its own limit allows', () => {
  const stages = ['a', 'b', 'c'].map((name) => {
    const stage = new NodeStage(LIMITS)
    stage.say('FUNCTION', 'LOAD', keeping(name, name === 'c' ? 1 : 12e6))
    return stage
  })
  const peer = peerOf(stages)
  assert.match(peer.say('FUNCTION', 'STATS'), /functions_count\r\n:3\r\n/)
  assert.equal(peer.say('FUNCTION', 'LIST', 'LIBRARYNAME', 'a'), stages[0]!.say('FUNCTION', 'LIST'))
  assert.equal(peer.say('FCALL', 'c', '0'), ':1\r\n')
  assert.equal(keptMegabytesAt(peer), 0)
  for (const name of ['a', 'b', 'a']) assert.equal(peer.say('FCALL', name, '0'), ':12000000\r\n')
  assert.equal(keptMegabytesAt(peer), 10)

  const small = peerOf(stages, { 'lua-memory-limit': '8mb' })
  assert.match(small.say('FCALL', 'a', '0'), /^-OOM .*lua-memory-limit/)
  assert.equal(small.say('FCALL', 'c', '0'), ':1\r\n')
  small.say('CONFIG', 'SET', 'lua-memory-limit', '32mb')
  assert.equal(small.say('FCALL', 'a', '0'), ':12000000\r\n')
})

test('values that functions add to their library cannot fill the heap', () => {
  const stage = new NodeStage(LIMITS)
  const add = "function() t[#t + 1] = ('x'):rep(5e6) return #t end"
  stage.say('FUNCTION', 'LOAD', `#!lua name=l\nlocal t = {} redis.register_function('add', ${add})`)
  const counts = Array.from({ length: 40 }, () => Number(stage.say('FCALL', 'add', '0').slice(1)))
  assert.deepEqual(counts.slice(0, 2), [1, 2])
  assert.ok(Math.max(...counts) < 25, counts.join())
})

test('all libraries in FUNCTION RESTORE share one deadline', () => {
  const stage = new NodeStage()
  const { ports } = stage.node.state
  const engine = ports.lua.engine()
  const loadLibrary: typeof engine.loadLibrary = (body, host) => {
    stage.monotonicUs += 900_000
    return engine.loadLibrary(body, host)
  }
  Object.assign(ports.lua, { engine: () => ({ ...engine, loadLibrary }) })
  const payload = encodeFunctionDump(Array.from({ length: 150 }, (_, i) => keeping(`l${i}`, 1)))
  assert.match(stage.say('FUNCTION', 'RESTORE', payload.toString('latin1')), /^-ERR FUNCTION RESTORE timeout/)
  assert.ok(stage.monotonicUs < 3e6)
  assert.equal(stage.say('FUNCTION', 'LIST'), '*0\r\n')
})
