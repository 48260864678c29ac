/*
 * Keeps `npm run bench -- --commands` complete and valid, without measuring anything.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { WRITE } from '../../../../src/redis/commands/command.ts'
import { ReplyCounter } from '../../../perf/bench/commands/counting-client.ts'
import { Calls, SIZES, setupOf } from '../../../perf/bench/commands/inputs.ts'
import { formatResults } from '../../../perf/bench/commands/results.ts'
import {
  DATA_COMMANDS,
  selectWorkloads,
  UNMEASURED,
  WORKLOADS,
} from '../../../perf/bench/commands/workloads.ts'
import { NodeHarness } from './node-harness.ts'

test('every data command has a workload in test/perf/bench/commands/workloads.ts', () => {
  const measured = new Set(WORKLOADS.flatMap(({ commands }) => commands))
  const missing = DATA_COMMANDS.filter((spec) => !measured.has(spec)).map(({ fullName }) => fullName)
  assert.deepEqual(missing.sort(), Object.keys(UNMEASURED).sort())
})

test('repeated calls of a workload find their data, and writes keep changing it', () => {
  const harness = new NodeHarness()
  const { space } = harness.node
  const size = SIZES[0]!
  for (const { commands, template } of WORKLOADS.filter(({ mode }) => mode === 'pipelined')) {
    const setupReplies = [['FLUSHALL'], ...setupOf(template, size)].map((request) => harness.runList(request))
    const calls = new Calls(template, size, setupReplies.at(-1)!.replace(/^\$\d+\r\n|\r\n$/g, ''))
    for (const call of [0, 1, 0]) {
      for (const request of calls.preparationOf(call)) harness.runList(request)
      const { changes } = space
      for (const request of calls.requestsOf(call))
        assert.doesNotMatch(harness.runList(request), /^(?:-|[$*]-1|\*0)/, template)
      if (commands.some(({ flags }) => (flags & WRITE) !== 0)) assert.ok(space.changes > changes, template)
    }
  }
})

test('--only selects commands and groups, and rejects other names', () => {
  const names = selectWorkloads(['HLEN', '@hyperloglog']).map(({ commands }) => commands[0]!.name)
  assert.deepEqual(names, ['hlen', 'pfadd', 'pfcount', 'pfmerge'])
  assert.throws(() => selectWorkloads(['hlen', 'typo']), /no workload matches "typo"/)
})

test('the benchmark client counts replies and finds nested errors, however the bytes are split', () => {
  const bytes = Buffer.from('$5\r\n-a\r\nb\r\n*0\r\n$-1\r\n%1\r\n:-1\r\n*2\r\n-ERR x\r\n$0\r\n\r\n')
  for (let split = 0; split < bytes.length; split++) {
    const counter = new ReplyCounter()
    counter.feed(bytes.subarray(0, split))
    assert.ok(counter.count < 4)
    counter.feed(bytes.subarray(split))
    assert.deepEqual([counter.count, counter.error], [4, 'ERR x'])
  }
})

test('results are sorted by ratio, and the mean leaves out commands that Valkey lacks', () => {
  const cost = (us: number) => ({ elapsedUs: us, cpuUs: us })
  const text = formatResults([
    { name: 'alone', ours: cost(50), theirs: undefined },
    { name: 'equal', ours: cost(9), theirs: cost(9) },
    { name: 'slow', ours: cost(4), theirs: cost(1) },
  ])
  assert.match(text, /\*\*2\.00x\*\*.*1 of 2.*slow \| \*\*4\.00x.*equal \| 1\.00x.*alone \| not in Valkey/s)
})
