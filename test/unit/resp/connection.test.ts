// Tests a connection without a socket, by injecting events and recording port calls: ordering, blocking, fairness,
// backpressure and limits.

import assert from 'node:assert/strict'
import test from 'node:test'
import { createHarness } from './connection-harness.ts'

test('replies to a chunk of requests are sent in order in one write', () => {
  const { sink, say } = createHarness().join()
  say('PING\r\nECHO a\r\n*1\r\n$4\r\nPING\r\nPI')
  say('NG\r\n')
  assert.deepEqual(sink.sent, ['+PONG\r\n$1\r\na\r\n+PONG\r\n', '+PONG\r\n'])
})

test('the only active client gets its replies at once, and alternating clients at the end of the iteration', () => {
  const { join, runTurns, wakeCount } = createHarness()
  const [first, second] = [join(), join()]
  for (const client of [first, second, first]) client.read('PING\r\n')
  assert.deepEqual([first.sink.sent, second.sink.sent], [[], []])
  runTurns()
  first.read('ECHO a\r\nECHO b\r\n')
  assert.deepEqual(first.sink.sent, ['+PONG\r\n+PONG\r\n', '$1\r\na\r\n$1\r\nb\r\n'])
  assert.equal(wakeCount(), 0)
})

test('the only active client gets pending replies as soon as the last is known, but later messages in batches', () => {
  const { join, runTurns, wakeCount } = createHarness()
  const { connection, places, read, sink } = join()
  read('LATE\r\n')
  read('LATE\r\nPING\r\n')
  connection.fillReply(places[1]!, Buffer.from(':2\r\n'))
  assert.deepEqual(sink.sent, [])
  connection.fillReply(places[0]!, Buffer.from(':1\r\n'))
  assert.deepEqual(sink.sent, [':1\r\n:2\r\n+PONG\r\n'])
  assert.equal(wakeCount(), 0)
  for (const message of ['+a\r\n', '+b\r\n'])
    connection.fillReply(connection.reserveReply(), Buffer.from(message))
  runTurns()
  assert.deepEqual(sink.sent.slice(1), ['+a\r\n+b\r\n'])
})

test('the replies of the only active client do not overtake work that waits for the end of the iteration', () => {
  const { join, runTurns } = createHarness({ hasDeferredWork: true })
  const { read, sink } = join()
  read('PING\r\n')
  read('PING\r\n')
  assert.deepEqual(sink.sent, [])
  runTurns()
  assert.deepEqual(sink.sent, ['+PONG\r\n+PONG\r\n'])
})

test('only a turn with several requests is scanned, from its first request on', () => {
  const { handler, say } = createHarness().join()
  const scannedCounts: number[] = []
  let askedCount = 0
  Object.assign(handler, {
    shouldScan: () => ++askedCount === 1,
    onLookAhead: ({ count }: { count: number }) => void scannedCounts.push(count),
  })
  const request = '*2\r\n$4\r\nECHO\r\n$1\r\na\r\n'
  for (const count of [1, 40, 40]) say(request.repeat(count))
  assert.deepEqual(scannedCounts, [32, 8])
  assert.equal(askedCount, 2)
})

test('a protocol error is sent after earlier replies and closes the connection', () => {
  const { stats, join } = createHarness()
  const { sink, say, received, connection, closed } = join()
  say('PING\r\n*1\r\n$x\r\nPING\r\n')
  assert.equal(received(), '+PONG\r\n-ERR Protocol error: invalid bulk length\r\n')
  assert.equal(sink.end, 'closed')
  assert.equal(stats.protocolErrors, 1)
  say('PING\r\n')
  assert.equal(sink.sent.length, 1)
  connection.onClosed('client')
  assert.deepEqual(closed, ['error'])
})

test('no request after QUIT is run', () => {
  const { sink, say, received } = createHarness().join()
  say('QUIT\r\nPING\r\n')
  assert.equal(received(), '+OK\r\n')
  assert.equal(sink.end, 'closed')
})

test('a blocked connection runs no request until it is unblocked, then continues in a later turn', () => {
  const { join, runTurns } = createHarness()
  const { connection, say, received } = join()
  say('PING\r\nBLOCK\r\nECHO b\r\n')
  say('ECHO c\r\n')
  assert.equal(received(), '+PONG\r\n')
  assert.ok(connection.isBlocked)
  connection.writer.nilArray()
  connection.markDirty()
  connection.unblock()
  assert.equal(received(), '+PONG\r\n')
  runTurns()
  assert.equal(received(), '+PONG\r\n*-1\r\n$1\r\nb\r\n$1\r\nc\r\n')
})

test('a blocked connection that keeps sending is no longer read after a megabyte', () => {
  const { join, runTurns } = createHarness()
  const { connection, sink, say } = join()
  say('BLOCK\r\n')
  const chunk = 'ECHO aaaaaaaaaaaaaaaaaaaaa\r\n'.repeat(2000)
  for (let i = 0; i < 18; i++) say(chunk)
  assert.equal(sink.isPaused, false)
  for (let i = 0; i < 2; i++) say(chunk)
  assert.equal(sink.isPaused, true)
  connection.unblock()
  runTurns()
  assert.equal(sink.isPaused, false)
  assert.equal(connection.pendingBytes, 0)
  assert.equal(connection.requests, 1 + 20 * 2000)
})

test('a pipeline of 100,000 requests does not starve other connections', () => {
  const { join, runTurns } = createHarness()
  const greedy = join()
  const modest = join()
  greedy.say('PING\r\n'.repeat(100000))
  assert.equal(greedy.connection.requests, 1024)
  assert.ok(greedy.sink.isPaused)
  modest.say('PING\r\n'.repeat(2000))
  assert.equal(modest.connection.requests, 1024)
  const served = runTurns()
  assert.deepEqual(served.slice(0, 3), [1, 2, 1])
  assert.equal(greedy.connection.requests, 100000)
  assert.equal(greedy.received().length, 700000)
  assert.equal(modest.connection.requests, 2000)
  assert.equal(greedy.sink.isPaused, false)
})

test('a connection with slow requests yields after a few milliseconds, regardless of the request count', () => {
  const { join, runTurns } = createHarness()
  const [greedy, modest] = [join(), join()]
  greedy.say('SLOW\r\n'.repeat(100))
  assert.ok(greedy.connection.requests < 40)
  modest.say('PING\r\n')
  assert.equal(modest.received(), '+PONG\r\n')
  assert.ok(runTurns().length > 1)
  assert.equal(greedy.connection.requests, 100)
})

test('a pipeline that ends exactly with a turn needs no further turn', () => {
  const { join, runTurns } = createHarness()
  const { say, sink } = join()
  say('PING\r\n'.repeat(1024))
  assert.deepEqual(runTurns(), [])
  assert.equal(sink.isPaused, false)
})

test('replies wait for earlier pending replies and are sent in order', () => {
  const { join, turns } = createHarness()
  const { connection, places, say, received } = join()
  say('PING\r\nLATE\r\nECHO a\r\nLATE\r\nLATE\r\nECHO b\r\n')
  assert.equal(received(), '+PONG\r\n')
  connection.fillReply(places[1]!, Buffer.from('+2\r\n'))
  turns.flush()
  assert.equal(received(), '+PONG\r\n')
  connection.fillReply(places[0]!, Buffer.from('+1\r\n'))
  turns.flush()
  assert.equal(received(), '+PONG\r\n+1\r\n$1\r\na\r\n+2\r\n')
  say('ECHO c\r\n')
  connection.fillReply(places[2]!, Buffer.from('+3\r\n'))
  turns.flush()
  assert.equal(received(), '+PONG\r\n+1\r\n$1\r\na\r\n+2\r\n+3\r\n$1\r\nb\r\n$1\r\nc\r\n')
  say('PING\r\n')
  assert.ok(received().endsWith('c\r\n+PONG\r\n'))
  assert.throws(() => connection.fillReply(places[0]!, Buffer.from('x')), /not open/)
})

test('forwarded replies of a pipeline are sent in one write with the replies before them', () => {
  const { turns, join, moments } = createHarness({ keeps: true })
  const { sink, say, places, connection } = join()
  say('PING\r\nLATE\r\nPING\r\nLATE\r\n')
  assert.deepEqual(sink.sent, [])
  connection.fillReply(places[0]!, Buffer.from(':1\r\n'))
  turns.flush()
  assert.deepEqual(sink.sent, [])
  connection.fillReply(places[1]!, Buffer.from(':2\r\n'))
  turns.flush()
  assert.deepEqual(sink.sent, ['+PONG\r\n:1\r\n+PONG\r\n:2\r\n'])
  moments.pass()
  assert.equal(sink.sent.length, 1)
})

test('a client that keeps sending gets each reply without waiting for those to its later requests', () => {
  const { turns, join, moments } = createHarness({ keeps: true })
  const { sink, say, places, connection } = join()
  say('LATE\r\n')
  say('LATE\r\n')
  connection.fillReply(places[0]!, Buffer.from(':1\r\n'))
  turns.flush()
  assert.deepEqual([sink.sent, moments.requests], [[':1\r\n'], 0])
  connection.fillReply(places[1]!, Buffer.from(':2\r\n'))
  turns.flush()
  say('PING\r\nLATE\r\n')
  assert.deepEqual(
    [sink.sent.length, moments.requests],
    [2, 1],
    'a pipeline that follows a pause is corked again',
  )
})

test('output that waits for missing replies is sent after a short delay, with one timer only', () => {
  const { turns, join, moments } = createHarness({ keeps: true })
  const guests = [join(), join()]
  for (const { say } of guests) say('PING\r\nLATE\r\nPING\r\nLATE\r\n')
  assert.equal(moments.requests, 1)
  guests[0]!.connection.fillReply(guests[0]!.places[0]!, Buffer.from(':1\r\n'))
  turns.flush()
  guests[1]!.connection.destroy('killed')
  moments.pass()
  assert.equal(guests[0]!.received(), '+PONG\r\n:1\r\n+PONG\r\n')
  assert.equal(guests[1]!.received(), '')
  const { connection, places, received, say } = join()
  say('LATE\r\nPING\r\nLATE\r\n')
  assert.equal(moments.requests, 0, 'all of it stands behind a reply that is owed')
  connection.fillReply(places[0]!, Buffer.from(':2\r\n'))
  turns.flush()
  assert.equal(moments.requests, 1, 'the next wait is a new one')
  connection.fillReply(places[1]!, Buffer.from(':3\r\n'))
  turns.flush()
  assert.equal(received(), ':2\r\n+PONG\r\n:3\r\n')
})

test('pending replies that are filled in any order, with replies of any size between them, keep the order', () => {
  let seed = 3
  const random = (below: number) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0
    return (seed >>> 8) % below
  }
  const { join, turns, runTurns } = createHarness()
  const { connection, sink, places, say, received } = join()
  let expected = ''
  const unfilled: [place: number, reply: string][] = []
  for (let i = 0; i < 3000; i++) {
    if (random(3) === 0) {
      say('LATE\r\n')
      const reply = `+late ${i}\r\n`
      unfilled.push([places.at(-1)!, reply])
      expected += reply
    } else {
      const text = `${i}`.repeat(1 + random(200))
      say(`ECHO ${text}\r\n`)
      expected += `$${text.length}\r\n${text}\r\n`
    }
    sink.isTaking = random(10) > 0
    if (sink.isTaking && sink.queued > 0) {
      sink.queued = 0
      connection.onDrain()
    }
    while (unfilled.length > random(40)) {
      const [[place, reply]] = unfilled.splice(random(unfilled.length), 1) as [[number, string]]
      connection.fillReply(place, Buffer.from(reply))
      if (random(2) === 0) turns.flush()
    }
  }
  for (const [place, reply] of unfilled) connection.fillReply(place, Buffer.from(reply))
  sink.isTaking = true
  sink.queued = 0
  runTurns()
  connection.onDrain()
  assert.equal(connection.queuedBytes, 0)
  assert.ok(received() === expected)
})

test('a connection with too many pending replies is not read until half of them are sent', () => {
  const { join, limits, turns, runTurns } = createHarness()
  limits.pendingMax = 10
  const { connection, sink, places, say } = join()
  say('LATE\r\n'.repeat(30))
  assert.equal(places.length, 10)
  assert.ok(sink.isPaused)
  for (let i = 0; i < 5; i++) connection.fillReply(places[i]!, Buffer.from('+x\r\n'))
  turns.flush()
  runTurns()
  assert.equal(places.length, 15)
  for (let i = 5; i < places.length; i++) {
    connection.fillReply(places[i]!, Buffer.from('+x\r\n'))
    turns.flush()
    runTurns()
  }
  assert.equal(places.length, 30)
  assert.equal(sink.sent.join('').length, 30 * 4)
  assert.equal(sink.isPaused, false)
})

test('by default, a pipeline whose replies are pending stays in its socket after a few thousand requests', () => {
  const { join, runTurns } = createHarness()
  const { connection, sink, say } = join()
  for (let chunks = 0; chunks < 200 && !sink.isPaused; chunks++) {
    say('LATE\r\n'.repeat(1000))
    runTurns()
  }
  assert.equal(connection.requests, 8192)
  assert.ok(sink.isPaused)
})

test('closing waits for pending replies', () => {
  const { join, turns } = createHarness()
  const { connection, sink, places, say, received } = join()
  say('LATE\r\nQUIT\r\n')
  assert.equal(sink.end, 'open')
  connection.fillReply(places[0]!, Buffer.from('+late\r\n'))
  turns.flush()
  assert.equal(received(), '+late\r\n+OK\r\n')
  assert.equal(sink.end, 'closed')
})

test('a client that has closed its sending side still gets its replies', () => {
  const { join, runTurns } = createHarness()
  const { connection, sink, say } = join()
  say('PING\r\n'.repeat(3000))
  connection.onEnd()
  assert.equal(sink.end, 'open')
  runTurns()
  assert.equal(connection.requests, 3000)
  assert.equal(sink.end, 'closed')
  const blocked = join()
  blocked.say('BLOCK\r\n')
  blocked.connection.onEnd()
  assert.equal(blocked.sink.end, 'destroyed')
})

test('a connection whose output is not read stops, and continues when the output drains', () => {
  const { join, limits, runTurns } = createHarness()
  limits.outputPauseBytes = 1000000
  limits.outputResumeBytes = 1000
  const { connection, sink, say } = join()
  sink.isTaking = false
  say('BIG 300000\r\n'.repeat(20))
  assert.ok(connection.requests < 6, `${connection.requests}`)
  assert.ok(sink.isPaused)
  assert.ok(connection.queuedBytes < 2000000)
  runTurns()
  assert.ok(connection.requests < 6)
  sink.isTaking = true
  sink.queued = 0
  connection.onDrain()
  runTurns()
  assert.equal(connection.requests, 20)
  assert.equal(sink.isPaused, false)
})

test('a held client is neither read nor closed until every hold is released', () => {
  const { connection, received, sink, say } = createHarness().join()
  connection.hold()
  connection.hold()
  say('PING\r\n')
  connection.onEnd()
  connection.release()
  assert.deepEqual([received(), sink.isPaused, sink.end], ['', true, 'open'])
  connection.release()
  connection.onTurn(1000)
  assert.deepEqual([received(), sink.end], ['+PONG\r\n', 'closed'])
})

test('a large reply is sent in order without copying', () => {
  const { connection, sink, say, places } = createHarness().join()
  say('PING\r\nLATE\r\nPING\r\nLATE\r\nPING\r\n')
  const reply = Buffer.alloc(300_000, 120)
  connection.fillReply(places[1]!, Buffer.from('+short\r\n'))
  connection.fillReply(places[0]!, reply)
  connection.flush()
  const [before, long, after] = sink.sent.slice(-3)
  assert.deepEqual([before, long!.length, after], ['+PONG\r\n', 300_000, '+PONG\r\n+short\r\n+PONG\r\n'])
  assert.equal(connection.queuedBytes, 0)
})

test('large replies in borrowed buffers are flushed immediately, and no adjacent reply is sent twice', () => {
  const { join, turns } = createHarness()
  const { connection, received, places, say } = join()
  say('PING\r\nLATE\r\nECHO a\r\nLATE\r\nECHO b\r\n')
  const borrowed = Buffer.alloc(100_000)
  let expected = '+PONG\r\n'
  for (const [at, letter] of ['a', 'b'].entries()) {
    assert.ok(connection.pending.canWriteThrough(places[at]!, borrowed.length))
    connection.sendReply(places[at]!, borrowed.fill(letter), 0, borrowed.length)
    expected += `${letter.repeat(borrowed.length)}$1\r\n${letter}\r\n`
    assert.ok(received() === expected, letter)
  }
  turns.flush()
  assert.ok(received() === expected)
})

test('a client that leaves a large backlog unread for a minute is disconnected, but a slow reader is not', () => {
  const { join, stats } = createHarness()
  const clients = [join(), join()] as const
  for (const { sink, say } of clients) {
    sink.isTaking = false
    say('BIG 40000000\r\n')
  }
  const [stuck, slow] = clients
  slow.connection.onTick(60_000)
  slow.connection.onDrain(39_000_000)
  for (const { connection } of clients) connection.onTick(61_001)
  assert.deepEqual([stuck.sink.end, slow.sink.end], ['destroyed', 'open'])
  assert.equal(stats.outputLimitDisconnections, 1)
})

test('a slow client gets its output slab by slab', () => {
  const { sink, connection, say } = createHarness().join()
  sink.isTaking = false
  for (let i = 0; i < 1000; i++) say('PING\r\n')
  assert.equal(sink.sent.length, 1)
  assert.equal(connection.queuedBytes, 7000)
  sink.isTaking = true
  sink.queued = 0
  connection.onDrain()
  assert.equal(sink.sent.length, 2)
  assert.equal(sink.sent.join('').length, 7000)
})

test('the hard output limit closes the connection immediately, the soft limit after its grace period', () => {
  const { join, stats } = createHarness()
  const hard = join()
  hard.sink.isTaking = false
  hard.connection.outputLimits = { hardBytes: 100000, softBytes: 0, softSeconds: 0 }
  hard.say('BIG 99000\r\n')
  assert.equal(hard.sink.end, 'open')
  hard.say('BIG 99000\r\n')
  assert.equal(hard.sink.end, 'destroyed')
  hard.connection.onClosed('client')
  assert.deepEqual(hard.closed, ['output-buffer-limit'])

  const soft = join()
  soft.sink.isTaking = false
  soft.connection.outputLimits = { hardBytes: 0, softBytes: 1000, softSeconds: 10 }
  soft.say('BIG 5000\r\n')
  soft.connection.onTick(11000)
  assert.equal(soft.sink.end, 'open')
  soft.sink.queued = 0
  soft.connection.onDrain()
  soft.say('BIG 5000\r\n', 11000)
  soft.connection.onTick(21000)
  assert.equal(soft.sink.end, 'open')
  soft.connection.onTick(21001)
  assert.equal(soft.sink.end, 'destroyed')
  assert.equal(stats.outputLimitDisconnections, 2)
})

test('a partial request must keep making progress', () => {
  const { join, stats } = createHarness()
  const loris = join()
  const upload = join()
  upload.say('*1\r\n$100000000\r\n')
  loris.say('*1\r\n$4\r\n')
  for (let s = 1; s <= 31; s++) {
    upload.say('x'.repeat(10000), 1000 + s * 1000)
    if (s % 10 === 0) loris.say('P', 1000 + s * 1000)
    upload.connection.onTick(1000 + s * 1000)
    loris.connection.onTick(1000 + s * 1000)
    assert.equal(loris.sink.end, s < 31 ? 'open' : 'destroyed')
  }
  assert.equal(upload.sink.end, 'open')
  assert.equal(stats.slowRequestDisconnections, 1)
})

test('a client that neither authenticates nor sends requests is disconnected after ten seconds', () => {
  const { join } = createHarness()
  const silent = join()
  const trusted = join()
  silent.handler.isAuthenticated = false
  for (const client of [silent, trusted]) client.connection.onTick(11001)
  assert.equal(silent.sink.end, 'destroyed')
  assert.equal(trusted.sink.end, 'open')
})

test('a client that sends requests without authenticating is disconnected after a minute, which RESET restarts', () => {
  const { join } = createHarness()
  const { connection, handler, sink, say } = join()
  say('PING\r\n')
  connection.onTick(70_000)
  handler.isAuthenticated = false
  connection.onTick(129_000)
  assert.equal(sink.end, 'open')
  connection.onTick(131_000)
  assert.equal(sink.end, 'destroyed')
})

test('idle connections are closed only with a timeout, and never while blocked or exempt', () => {
  const { join, limits } = createHarness()
  const clients = [join(), join(), join()]
  clients[1]!.say('BLOCK\r\n')
  clients[2]!.connection.isIdleExempt = true
  for (const { connection } of clients) connection.onTick(1e9)
  assert.ok(clients.every(({ sink }) => sink.end === 'open'))
  limits.idleTimeoutMs = 5000
  for (const { connection } of clients) connection.onTick(1e9)
  assert.deepEqual(
    clients.map(({ sink }) => sink.end),
    ['destroyed', 'open', 'open'],
  )
})

test('a closing connection whose output is never read is aborted', () => {
  const { sink, connection, say } = createHarness().join()
  sink.isTaking = false
  say('BIG 100000\r\nQUIT\r\n')
  assert.equal(sink.end, 'closed')
  connection.onTick(5000)
  assert.equal(sink.end, 'closed')
  connection.onTick(6001)
  assert.equal(sink.end, 'destroyed')
})

test('a slow reader of a large reply gets the usual output timeout after QUIT', () => {
  const { join, limits } = createHarness()
  const { sink, connection, say } = join()
  sink.isTaking = false
  say(`BIG ${2 * limits.outputPauseBytes}\r\n`)
  connection.closeAfterFlush()
  connection.onTick(limits.stuckOutputMs)
  assert.equal(sink.end, 'closed')
  connection.onTick(limits.stuckOutputMs + 1001)
  assert.equal(sink.end, 'destroyed')
})

test('closing with the ready replies ends the session at once, and the socket after the linger time', () => {
  const { join, limits } = createHarness()
  const { sink, connection, closed, places, say, received } = join()
  say('LATE\r\nLATE\r\nPING\r\nBLOCK\r\n')
  connection.hold()
  connection.fillReply(places[0]!, Buffer.from(':1\r\n'))
  connection.closeWithReadyReplies()
  assert.deepEqual([received(), closed, sink.end, sink.isPaused], [':1\r\n', ['error'], 'closed', false])

  connection.fillReply(places[1]!, Buffer.from(':2\r\n'))
  say('PING\r\n')
  connection.onTick(1000 + limits.closeLingerMs)
  assert.equal(sink.end, 'closed')
  connection.onTick(1001 + limits.closeLingerMs)
  assert.equal(sink.end, 'destroyed')
  connection.onClosed('client')
  assert.deepEqual([received(), closed], [':1\r\n', ['error']])
})

test('the query limit closes a connection without a reply', () => {
  const { join, limits, stats } = createHarness()
  limits.parser.queryBytesMax = 1000
  const { sink, say, received } = join()
  say(`*1\r\n$5000\r\n${'x'.repeat(2000)}`)
  assert.equal(received(), '')
  assert.equal(sink.end, 'destroyed')
  assert.equal(stats.queryLimitDisconnections, 1)
})

test('an exception discards the partial reply and closes only this connection', () => {
  const { join, stats } = createHarness()
  const { connection, sink, say, received } = join()
  assert.throws(() => say('PING\r\nTHROW\r\nPING\r\n'), /on purpose/)
  connection.onFault()
  assert.equal(received(), '+PONG\r\n-ERR internal error\r\n')
  assert.equal(sink.end, 'closed')
  assert.equal(stats.internalErrors, 1)
  const other = join()
  other.say('PING\r\n')
  assert.equal(other.received(), '+PONG\r\n')
})

test('a message to thousands of clients is sent in batches, and never in the middle of a reply', () => {
  const { join, turns } = createHarness()
  const listeners = Array.from({ length: 1000 }, () => join())
  let waiting = 0
  for (const { connection, sink } of listeners) {
    connection.writer.status('news')
    connection.markDirty()
    connection.markDirty()
    if (sink.sent.length === 0) waiting++
  }
  assert.ok(waiting > 900)
  assert.ok(listeners.filter(({ sink }) => sink.sent.length === 0).length <= 256)
  turns.flush()
  assert.ok(listeners.every(({ sink }) => sink.sent.join('') === '+news\r\n'))
})

test('replies after several pending replies can be replaced in any order, even by longer errors', () => {
  for (const order of [
    [0, 1],
    [1, 0],
  ]) {
    const { join, turns } = createHarness()
    const { connection, places, say, received } = join()
    say('LATE\r\nPING\r\nECHO a\r\nLATE\r\nPING\r\nECHO b\r\nPING\r\n')
    const distances = [[0], [0, 14]]
    for (const at of order) {
      const error = Buffer.from(`-TIMEOUT ${'x'.repeat(500)}${at}\r\n`)
      connection.pending.replace(
        places[at]!,
        distances[at]!,
        distances[at]!.map(() => error),
      )
    }
    for (const place of places) connection.fillReply(place, Buffer.alloc(0))
    turns.flush()
    const shown = received().replaceAll('x'.repeat(500), '')
    assert.equal(shown, '-TIMEOUT 0\r\n$1\r\na\r\n-TIMEOUT 1\r\n$1\r\nb\r\n-TIMEOUT 1\r\n')
  }
})

test('replies held after a pending reply can be replaced one by one, and later ones keep their order', () => {
  const { join, turns } = createHarness()
  const { connection, places, say, received } = join()
  say('ECHO before\r\nLATE\r\n')
  const distances: number[] = []
  distances.push(connection.pending.distanceFrom(places[0]!))
  say('ECHO first\r\nECHO kept\r\nLATE\r\n')
  distances.push(connection.pending.distanceFrom(places[0]!))
  say('BIG 300\r\nPING\r\nLATE\r\nECHO last\r\n')
  connection.pending.replace(places[0]!, distances, [
    Buffer.from('-TIMEOUT\r\n'),
    Buffer.from('$5\r\nlater\r\n'),
  ])
  places.forEach((place, i) => void connection.fillReply(place, Buffer.from(i === 0 ? '' : `+${i}\r\n`)))
  turns.flush()
  assert.equal(
    received(),
    '$6\r\nbefore\r\n-TIMEOUT\r\n$4\r\nkept\r\n+1\r\n$5\r\nlater\r\n+PONG\r\n+2\r\n$4\r\nlast\r\n',
  )
})
