import assert from 'node:assert/strict'
import test from 'node:test'
import { chaosCommandsOf, cutOf, type NetworkState } from './network.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e']

function commandsAt(name: string, state: NetworkState): string[] {
  return chaosCommandsOf(name, state).map((command) => command.slice(2).join(' '))
}

test('a cut separates one node, two halves or the ends of one link', () => {
  const sidesOf = (kind: Parameters<typeof cutOf>[0]) => cutOf(kind, NAMES).map((side) => side.join(''))
  assert.deepEqual(sidesOf('isolate'), ['a', 'bcde'])
  assert.deepEqual(sidesOf('halves'), ['ab', 'cde'])
  assert.deepEqual(sidesOf('cut-link'), ['a', 'b'])
})

test('both ends enforce a cut, and other nodes keep their links', () => {
  const state = { cut: cutOf('cut-link', NAMES), delayMs: 0 }
  assert.deepEqual(commandsAt('a', state), ['CLEAR', 'PARTITION b'])
  assert.deepEqual(commandsAt('b', state), ['CLEAR', 'PARTITION a'])
  assert.deepEqual(commandsAt('c', state), ['CLEAR'])
})

test('the delay is set before the cut, because a node copies it into the settings of each named peer', () => {
  const state = { cut: cutOf('halves', NAMES), delayMs: 50 }
  assert.deepEqual(commandsAt('e', state), ['CLEAR', 'DELAY 25 50', 'PARTITION a', 'PARTITION b'])
})
