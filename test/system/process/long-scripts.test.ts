/*
 * Checks that a node stays responsive during a long script, and that long scripts are as atomic as short ones.
 */
// runner: mostly-waits

import assert from 'node:assert/strict'
import test, { after, before, beforeEach } from 'node:test'
import type { ChildServer } from '../../support/child-server.ts'
import { startOurNode } from '../../support/our-node.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { ENDLESS, plain, TEST_TIMEOUT, text, untilBusy, untilBusyReplies } from './long-scripts.ts'

let server: ChildServer
let runner: RespSocket
let other: RespSocket

before(async () => {
  server = await startOurNode([
    '--lua-time-limit',
    '10',
    '--lua-memory-limit',
    '32mb',
    '--proto-max-reply-len',
    '16mb',
    '--enable-debug-command',
    'yes',
  ])
  runner = await server.connect()
  other = await server.connect()
  await runner.call('MSET', 'kept', 'value', 'also', 'kept')
})
beforeEach(() => other.call('CONFIG', 'RESETSTAT'))
after(() => server.kill())

const ENDLESS_SCRIPTS = {
  'a loop': ENDLESS,
  'a loop inside pcall': `while true do pcall(function() ${ENDLESS} end) end`,
  'a loop inside a coroutine': `while true do coroutine.resume(coroutine.create(function() ${ENDLESS} end)) end`,
  'a loop of commands': "while true do redis.pcall('get', 'kept') end",
  'a pattern': "while true do pcall(string.find, ('a'):rep(2000), ('a*'):rep(4) .. 'b') end",
  'recursion inside pcall': 'local function f() return 1 + f() end while true do pcall(f) end',
}

for (const [name, script] of Object.entries(ENDLESS_SCRIPTS)) {
  test(`SCRIPT KILL from a new connection aborts ${name}`, TEST_TIMEOUT, async () => {
    const digest = await text(other, 'DEBUG', 'DIGEST')
    runner.command('EVAL', script, '0')
    runner.command('ECHO', 'behind')
    assert.match(await untilBusy(other), /only call SCRIPT KILL/)
    const killer = await server.connect()
    assert.match(await text(killer, 'FUNCTION', 'KILL'), /^BUSY /)
    assert.equal(await text(killer, 'SCRIPT', 'KILL'), 'OK')
    assert.equal(await text(killer, 'DEBUG', 'DIGEST'), digest)
    assert.match(
      String((await runner.next()).value),
      /^ERR Script killed by user with SCRIPT KILL\.\.\. script: \w{40}, on @user_script:1\.$/,
    )
    assert.equal((await runner.next()).value, 'behind')
    killer.destroy()
  })
}

const BOMBS: Readonly<Record<string, readonly [script: string, error: RegExp]>> = {
  'a table that grows': ["local t = {} for i = 1, 1e12 do t['k' .. i] = {i} end", /not enough memory/],
  'a table that grows inside pcall': [
    'local t = {} while true do pcall(function() while true do t = {t} end end) end',
    /not enough memory/,
  ],
  'a string that doubles': ["local s = 'x' while true do s = s .. s end", /not enough memory/],
  'a reply that doubles': [
    "local t = {('x'):rep(1000)} for i = 1, 100 do t = {t, t} end return t",
    /proto-max-reply-len/,
  ],
  'a command with huge arguments': [
    "local s, t = ('x'):rep(1e7), {} for i = 1, 5000 do t[i] = s end redis.call('rpush', 'l', unpack(t))",
    /not enough memory/,
  ],
  'kept replies': [
    "local s, t = ('x'):rep(1e6), {} while true do t[#t + 1] = redis.call('echo', s) end",
    /not enough memory/,
  ],
}

for (const [name, [script, error]] of Object.entries(BOMBS)) {
  test(`${name} ends in an error and changes nothing`, TEST_TIMEOUT, async () => {
    const digest = await text(runner, 'DEBUG', 'DIGEST')
    assert.match(await text(runner, 'EVAL', script, '0'), error)
    assert.equal(await text(runner, 'DEBUG', 'DIGEST'), digest)
  })
}

test('a script of 10 MB runs', TEST_TIMEOUT, async () => {
  assert.equal(await text(runner, 'EVAL', `return #'${'x'.repeat(1e7)}'`, '0'), '10000000')
})

test(
  'a script that has written cannot be killed, and none of its commands runs twice',
  TEST_TIMEOUT,
  async () => {
    const script = `
    local random = math.random(1e9)
    redis.call('rpush', 'log', random) redis.call('set', 'short', 'lives', 'px', 1)
    ${untilBusyReplies(2)}
    redis.call('rpush', 'log', random)
    return {redis.call('get', 'short'), #redis.call('echo', ('x'):rep(1e6)) == 1e6, redis.call('lrange', 'log', 0, -1)}`
    runner.command('EVAL', script, '0')
    await untilBusy(other)
    assert.match(await text(other, 'SCRIPT', 'KILL'), /^UNKILLABLE /)
    await untilBusy(other)
    assert.match(String(plain(await runner.next())), /^lives,1,(\d+),\1$/)
  },
)

test(
  'a transaction continues after its long scripts, and blocked clients wait until it completes',
  TEST_TIMEOUT,
  async () => {
    const blocked = await server.connect()
    blocked.command('BLPOP', 'queue', '0')
    while (!(await text(other, 'INFO', 'clients')).includes('blocked_clients:1'));
    const pop = (count: number): string[] => [
      'EVAL',
      `${untilBusyReplies(count)} return redis.call('lpop', 'queue')`,
      '0',
    ]
    for (const request of [
      ['MULTI'],
      ['RPUSH', 'queue', 'a', 'b', 'c'],
      pop(1),
      pop(2000),
      ['LLEN', 'queue'],
    ])
      await runner.call(...request)
    runner.command('EXEC')
    while (runner.replies.length === 0) await other.call('PING')
    assert.deepEqual(plain(await runner.next()), ['3', 'a', 'b', '1'])
    assert.deepEqual(plain(await blocked.next()), ['queue', 'c'])
    blocked.destroy()
  },
)

test('a transaction sent during a busy script is discarded', TEST_TIMEOUT, async () => {
  runner.command('EVAL', ENDLESS, '0')
  await untilBusy(other)
  assert.equal(await text(other, 'MULTI'), 'OK')
  assert.match(await text(other, 'INCR', 'n'), /^BUSY /)
  assert.match(await text(other, 'EXEC'), /^EXECABORT .*BUSY /)
  await other.call('SCRIPT', 'KILL')
  await runner.next()
})

test('a script runs to completion after its client disconnects', TEST_TIMEOUT, async () => {
  const leaving = await server.connect()
  leaving.command('EVAL', `redis.call('incr', 'left') ${untilBusyReplies(3)} redis.call('incr', 'left')`, '0')
  await untilBusy(other)
  leaving.destroy()
  while ((await other.call('PING')).type === 'error');
  assert.equal(await text(other, 'GET', 'left'), '2')
})

test('FUNCTION STATS describes a long function, and FUNCTION KILL ends it', TEST_TIMEOUT, async () => {
  await runner.call(
    'FUNCTION',
    'LOAD',
    `#!lua name=slow\nredis.register_function('spin', function() ${ENDLESS} end)`,
  )
  runner.command('FCALL', 'spin', '0', 'word')
  assert.match(await untilBusy(other), /only call FUNCTION KILL/)
  assert.match(
    await text(other, 'FUNCTION', 'STATS'),
    /^running_script,name,spin,command,FCALL,spin,0,word,duration_ms,\d+,/,
  )
  assert.match(await text(other, 'SCRIPT', 'KILL'), /^BUSY /)
  assert.equal(await text(other, 'FUNCTION', 'KILL'), 'OK')
  assert.match(String((await runner.next()).value), /killed by user.* spin, on @user_function:2/)
})

test('a long function whose commands depend on library state ends in an error', TEST_TIMEOUT, async () => {
  const body = `n = n + 1 redis.call('get', 'key' .. n) if n > 1 then ${ENDLESS} end`
  await runner.call(
    'FUNCTION',
    'LOAD',
    `#!lua name=state\nlocal n = 0 redis.register_function('count', function() ${body} end)`,
  )
  await runner.call('FCALL', 'count', '0')
  assert.match(await text(runner, 'FCALL', 'count', '0'), /called different commands when it was rerun/)
})

test(
  "below the busy threshold, other clients wait and never see a script's partial writes",
  TEST_TIMEOUT,
  async () => {
    await runner.call('CONFIG', 'SET', 'lua-time-limit', '0')
    await runner.call('SET', 'sum', '0')
    // More replies than the journal holds: the script moves to the thread, however fast the machine is.
    const moving = "local s = ('x'):rep(1e6) for i = 1, 50 do redis.call('echo', s) end"
    runner.command('EVAL', `redis.call('incr', 'sum') ${moving} return redis.call('decr', 'sum')`, '0')
    while (runner.replies.length === 0) assert.equal(await text(other, 'GET', 'sum'), '0')
    assert.equal((await runner.next()).value, '0')
    await runner.call('CONFIG', 'SET', 'lua-time-limit', '10')
  },
)

test('SHUTDOWN NOSAVE stops a node whose script cannot be killed', TEST_TIMEOUT, async () => {
  runner.command('EVAL', `redis.call('set', 'k', 'v') ${ENDLESS}`, '0')
  await untilBusy(other)
  other.command('SHUTDOWN', 'NOSAVE')
  assert.equal(await server.waitForExit(), 0)
  assert.match(server.output, /slow script.*exiting in the middle of a script/s)
})
