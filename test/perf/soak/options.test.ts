import assert from 'node:assert/strict'
import test from 'node:test'
import { formatOptions, parseOptions, type SoakOptions } from './options.ts'

test('the printed flags repeat a soak', () => {
  const flags = '--minutes 4 --fault-interval 30 --placement sharded --disk --tls --seed 7'
  assert.equal(formatOptions(parseOptions(flags.split(' ')) as SoakOptions), flags)
})

test('invalid flags of a soak are refused', () => {
  for (const flag of ['--minutes=0', '--fault-interval=soon', '--placement=auto', '--rate=5'])
    assert.throws(() => parseOptions([flag]), flag)
})
