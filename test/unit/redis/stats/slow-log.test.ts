import assert from 'node:assert/strict'
import test from 'node:test'
import { Args } from '../../../../resp/index.ts'
import { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { families } from '../../../../src/redis/commands/families.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import { SlowLog } from '../../../../src/redis/stats/slow-log.ts'

const session = createInternalSession()
const table = new CommandTable(families)
const NOW_MS = 1_700_000_000_500

function logOf(thresholdUs: number, entriesMax = 128): SlowLog {
  const log = new SlowLog()
  log.thresholdUs = thresholdUs
  log.entriesMax = entriesMax
  return log
}

test('only requests that reach the threshold are logged, and none if it is negative', () => {
  const log = logOf(100)
  log.recordIfSlow(99.9, session, {}, Args.from('GET', 'k'), NOW_MS)
  assert.equal(log.length, 0)
  log.recordIfSlow(100, session, {}, Args.from('GET', 'k'), NOW_MS)
  assert.equal(log.length, 1)
  log.thresholdUs = -1
  log.recordIfSlow(1e9, session, {}, Args.from('GET', 'k'), NOW_MS)
  assert.equal(log.length, 1)
})

test('the newest entries come first, the oldest are dropped, and ids continue after a reset', () => {
  const log = logOf(0, 3)
  for (let i = 0; i < 5; i++) log.recordIfSlow(10.7, session, {}, Args.from('GET', `k${i}`), NOW_MS)
  assert.deepEqual(
    log.latest(2).map(({ id, args }) => [id, args[1]]),
    [
      [4, 'k4'],
      [3, 'k3'],
    ],
  )
  assert.equal(log.latest(Number.POSITIVE_INFINITY).length, 3)
  assert.equal(log.latest(1)[0]!.unixSeconds, 1_700_000_000)
  assert.equal(log.latest(1)[0]!.elapsedUs, 10)
  log.reset()
  assert.deepEqual(log.latest(10), [])
  log.recordIfSlow(1, session, {}, Args.from('PING'), NOW_MS)
  assert.equal(log.latest(10)[0]!.id, 5)
})

test('a log with length 0 keeps no entries', () => {
  const log = logOf(0, 0)
  log.recordIfSlow(5, session, {}, Args.from('PING'), NOW_MS)
  assert.equal(log.length, 0)
})

test('a smaller limit applies with the next entry', () => {
  const log = logOf(0, 10)
  for (let i = 0; i < 10; i++) log.recordIfSlow(1, session, {}, Args.from('PING'), NOW_MS)
  log.entriesMax = 2
  log.recordIfSlow(1, session, {}, Args.from('PING'), NOW_MS)
  assert.deepEqual(
    log.latest(10).map(({ id }) => id),
    [10, 9],
  )
})

test('long requests are shortened: only 31 arguments and 128 bytes of each are kept, and the rest is counted', () => {
  const log = logOf(0)
  log.recordIfSlow(
    1,
    session,
    {},
    Args.from('MSET', ...Array.from({ length: 40 }, (_, i) => `w${i}`)),
    NOW_MS,
  )
  const args = log.latest(1)[0]!.args
  assert.equal(args.length, 32)
  assert.equal(args[31], '... (10 more arguments)')
  log.recordIfSlow(1, session, {}, Args.from('SET', 'k', 'x'.repeat(300)), NOW_MS)
  assert.equal(log.latest(1)[0]!.args[2], `${'x'.repeat(128)}... (172 more bytes)`)
  log.recordIfSlow(
    1,
    session,
    {},
    Args.from('MSET', ...Array.from({ length: 31 }, (_, i) => `w${i}`)),
    NOW_MS,
  )
  assert.equal(log.latest(1)[0]!.args[31], 'w30')
})

test('the slow log never contains passwords', () => {
  const log = logOf(0)
  const requests = [
    ['AUTH', 'hush'],
    ['AUTH', 'default', 'hush'],
    ['HELLO', '3', 'AUTH', 'default', 'hush'],
    ['CONFIG', 'SET', 'requirepass', 'hush'],
    ['config', 'set', 'hz', '10', 'mesh-secret', 'hush'],
  ]
  for (const request of requests) {
    log.recordIfSlow(1, session, table.specOf(Args.from(...request)) ?? {}, Args.from(...request), NOW_MS)
    const args = log.latest(1)[0]!.args.join(' ')
    assert.ok(!args.includes('hush') && args.includes('(redacted)'), args)
  }
})

test('with a low threshold cheap commands are timed one by one', () => {
  assert.equal(logOf(10_000).wantsCheapCommands, false)
  assert.equal(logOf(-1).wantsCheapCommands, false)
  assert.equal(logOf(0).wantsCheapCommands, true)
})
