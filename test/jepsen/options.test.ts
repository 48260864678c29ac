import assert from 'node:assert/strict'
import test from 'node:test'
import { formatOptions, type Options, parseOptions } from './options.ts'

const parse = (line: string): Options => parseOptions(line.split(' ')) as Options

test('the printed flags repeat the run', () => {
  const options = parse('--placement sharded --appendonly --weak --seconds 5 --out here')
  assert.deepEqual(parse(`${formatOptions(options)} --out here`), options)
})

test('invalid flags are refused', () => {
  assert.throws(() => parse('--nodes 2'), /--nodes must be an integer of at least 3/)
  assert.throws(() => parse('--seconds soon'), /--seconds must be/)
  assert.throws(() => parse('--placement auto'), /--placement must be single-primary or sharded/)
  assert.throws(() => parse('--minutes 1'), /Unknown option/)
})
