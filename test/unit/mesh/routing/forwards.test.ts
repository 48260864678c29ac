// Forwarded requests are limited, and a client above the limit gets an error before anything was run.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args, emptyLargePool } from '../../../../resp/index.ts'
import type { SlotRoles } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { RefusedClients } from '../../../../src/mesh/routing/forwarding/client-order.ts'
import { writeReplies } from '../../../../src/mesh/routing/forwarding/forward-codec.ts'
import { Frame, newItem } from '../../../../src/mesh/routing/forwarding/forward-frame.ts'
import { type ForwardPorts, Forwards } from '../../../../src/mesh/routing/forwarding/forwards.ts'
import type { ForwardOutcome } from '../../../../src/mesh/routing/forwarding/reply-fetcher.ts'
import { Resolution } from '../../../../src/mesh/routing/forwarding/resolver.ts'
import { ByteWriter } from '../../../../src/store/byte-writer.ts'
import { recordAllocations } from '../../../support/buffer-allocations.ts'
import { COORDINATOR_PORTS, resolverWith } from './forward-ports.ts'

const SHED: ForwardOutcome = { kind: 'failed', mayHaveRun: false, isOverloaded: true }

function harness(ports: Partial<ForwardPorts> = {}) {
  const requests: {
    peerId: string
    previous: number
    bytes: number
    values: string
    callback: (outcome: ForwardOutcome) => void
  }[] = []
  const replies: string[] = []
  const primary = { id: 'p' }
  const rooms: number[] = []
  const due: { delayMs: number; run: () => void }[] = []
  let waitedMs = 0
  const forwards: Forwards = new Forwards({
    ...COORDINATOR_PORTS,
    request: (peerId, previous, body, bytes, callback) => {
      const values = [...body.toString('latin1', 0, bytes).matchAll(/\nv(\d)\r/g)]
        .map((found) => found[1])
        .join('')
      requests.push({ peerId, previous, bytes, values, callback })
    },
    fetchReplies: () => {},
    distanceMs: () => 0,
    linkSerial: () => 1,
    connectionOf: () => undefined,
    primaryId: () => primary.id,
    clock: {
      monotonicMs: () => 0,
      wallMs: () => 0,
      after: (delayMs, run) => void due.push({ delayMs, run }),
    },
    pausableMs: () => waitedMs,
    wake: () => {},
    withScript: () => undefined,
    onCapacity: () => void rooms.push(forwards.count),
    ...ports,
  })
  const receiver = {
    fillReply: (_place: number, reply: Buffer) => void replies.push(reply.toString('latin1')),
  }
  const send = (words: string, isWrite = true): void => {
    const args = Args.from(...words.split(' '))
    forwards.forward(
      'p',
      args,
      newItem({ receiver, slot: 1, isFullyLogged: true, isWrite, clientFlags: 1 << 8 }),
    )
  }
  const wait = (): number => {
    let longestMs = 0
    for (let next = due.shift(); next !== undefined; next = due.shift()) {
      longestMs = Math.max(longestMs, next.delayMs)
      waitedMs += next.delayMs
      next.run()
    }
    return longestMs
  }
  return { primary, forwards, requests, replies, due, send, wait }
}

test('forwarded requests count against the limit until their replies arrive', () => {
  const { requests, forwards, send } = harness()
  forwards.limits.countMax = 2
  assert.equal(forwards.hasCapacity(1), true)
  send('SET a 1')
  send('SET b 2')
  assert.deepEqual([forwards.count, forwards.hasCapacity(1), forwards.counters.delayed], [2, false, 1])
  forwards.flush()
  requests[0]!.callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false })
  assert.deepEqual([forwards.count, forwards.bytes, forwards.hasCapacity(1)], [0, 0, true])
})

test('the bytes of forwarded requests are also counted, including while they await a retry', () => {
  const { requests, forwards, send, wait } = harness()
  forwards.limits.bytesMax = 100
  send(`SET a ${'x'.repeat(100)}`)
  assert.equal(forwards.hasCapacity(1), false)
  const { bytes } = forwards
  forwards.flush()
  requests[0]!.callback({ kind: 'failed', mayHaveRun: false, isOverloaded: false })
  assert.deepEqual([forwards.count, forwards.bytes], [1, bytes])
  wait()
  assert.deepEqual([forwards.count, forwards.bytes], [1, bytes])
  forwards.flush()
  requests[1]!.callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false })
  assert.deepEqual([forwards.count, forwards.bytes], [0, 0])
})

test('a batch of requests too large for one frame is sent in several, in order', () => {
  const { requests, forwards, send } = harness()
  forwards.limits.frameBytes = 200
  for (let i = 0; i < 5; i++) send(`SET key:${i} ${'x'.repeat(60)}`)
  forwards.flush()
  assert.equal(requests.length, 3)
  assert.ok(requests.every(({ bytes }) => bytes < 300))
})

test('retries continue while a busy node pauses the clock, up to a limit', () => {
  const attemptsWith = (ports: Partial<ForwardPorts>): number => {
    const { requests, forwards, replies, send, wait } = harness(ports)
    send('SET a 1')
    while (replies.length === 0 && requests.length < 100) {
      forwards.flush()
      requests.at(-1)!.callback({ kind: 'failed', mayHaveRun: false, isOverloaded: false })
      wait()
    }
    assert.match(replies.join(), /^-CLUSTERDOWN/)
    return requests.length
  }
  assert.equal(attemptsWith({}), 10)
  assert.equal(attemptsWith({ pausableMs: () => 0 }), 65)
})

test('a request to an overloaded node is retried for three seconds, and then the client gets -TRYAGAIN', () => {
  for (const isWrite of [true, false]) {
    const { requests, forwards, replies, send, wait } = harness()
    send('GET a', isWrite)
    const delaysMs: number[] = []
    while (replies.length === 0 && requests.length < 100) {
      forwards.flush()
      requests.at(-1)!.callback(SHED)
      delaysMs.push(wait())
    }
    assert.deepEqual(delaysMs.slice(0, -1), [40, 40, 80, 160, 320, 640, 640, 640, 640])
    assert.deepEqual(replies, [
      '-TRYAGAIN too many requests are waiting for the primary of the slot: nothing was run\r\n',
    ])
    assert.equal(forwards.count, 0)
  }
})

test('a frame refused for lack of capacity does not block the next one', () => {
  const { requests, forwards, send } = harness()
  send('SET a 1')
  forwards.flush()
  requests[0]!.callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false })
  send('SET a 2')
  forwards.flush()
  requests[1]!.callback(SHED)
  send('SET a 3')
  forwards.flush()
  assert.deepEqual(
    requests.map(({ previous }) => previous),
    [0, 1, 1],
  )
})

test('a refused frame is sent again to a peer whose last frame was billions of frames ago', () => {
  const { requests, forwards, send } = harness()
  forwards.lastFrameNumber = 3_000_000_000
  send('SET a v1')
  forwards.flush()
  requests[0]!.callback({ kind: 'out-of-order', lastAccepted: 7 })
  assert.deepEqual(
    requests.slice(1).map(({ previous, values }) => [previous, values]),
    [[7, '1']],
  )
})

test('a fetch permits no write of an abandoned frame, even if the previous one was abandoned billions of frames ago', () => {
  const abandonedFrames: number[] = []
  const { requests, forwards, send } = harness({
    fetchReplies: (_peerId, _client, _bytes, _lengthMax, _callback, _permit, abandonedFrame) =>
      void abandonedFrames.push(abandonedFrame),
  })
  const sendWith = (outcome: ForwardOutcome): void => {
    send('SET a v1')
    forwards.flush()
    requests.at(-1)!.callback(outcome)
  }
  const lost: ForwardOutcome = { kind: 'failed', mayHaveRun: true, isOverloaded: false }
  sendWith(lost)
  forwards.lastFrameNumber = 3_000_000_000
  sendWith(lost)
  const deferred = new ByteWriter()
  writeReplies(Buffer.alloc(0), [0], [0], deferred)
  sendWith({ kind: 'reply', bytes: deferred.copy(), start: 0, end: deferred.length })
  assert.deepEqual(abandonedFrames, [3_000_000_001])
})

test('frames sent after a refused frame do not overtake its requests', () => {
  for (const hasLeft of [true, false]) {
    const { requests, forwards, send, wait } = harness()
    send('SET a v1')
    forwards.flush()
    send('SET a v2')
    if (hasLeft) forwards.flush()
    requests[0]!.callback(SHED)
    forwards.flush()
    assert.equal(requests[1]!.previous, 1, 'the peer must not run it')
    wait()
    requests[1]!.callback({ kind: 'out-of-order', lastAccepted: 0 })
    wait()
    forwards.flush()
    assert.deepEqual(
      requests
        .slice(2)
        .map(({ values }) => values)
        .join(''),
      '12',
    )
  }
})

test('a refused request waits for earlier ones, but skips its retry delay once the slot has a new primary', () => {
  const { due, primary, requests, forwards, send } = harness()
  const look = (): void => {
    due
      .splice(
        due.findIndex(({ delayMs }) => delayMs < 40),
        1,
      )[0]!
      .run()
    forwards.flush()
  }
  for (const value of ['v1', 'v2']) {
    send(`SET a ${value}`)
    forwards.flush()
  }
  primary.id = 'q'
  requests[1]!.callback(SHED)
  look()
  assert.equal(requests.length, 2)
  requests[0]!.callback(SHED)
  look()
  assert.deepEqual([requests[2]!.peerId, requests[2]!.values], ['q', '12'])
})

test('a request does not overtake one that was refused before the primary regained its quorum', () => {
  const roles = { isSinglePrimary: false, counters: { primariesGained: 0, quorumsRegained: 0 } }
  const refused = new RefusedClients(roles as SlotRoles, () => 0)
  refused.add('p', 1)
  roles.counters.quorumsRegained++
  assert.equal(refused.checkOvertaking('p', 1, false), true)
})

test('after refusing a request, a node refuses later ones from the same client until one is retried', () => {
  const roles = { isSinglePrimary: false, counters: { primariesGained: 0, quorumsRegained: 0 } }
  let nowMs = 0
  const refused = new RefusedClients(roles as SlotRoles, () => nowMs)
  refused.limits.countMax = 2
  for (const client of [1, 2, 3]) refused.add('p', client)
  assert.equal(refused.checkOvertaking('p', 1, false), false, 'the slot is still elsewhere')
  roles.counters.primariesGained++
  assert.deepEqual(
    [1, 2, 3].map((client) => refused.checkOvertaking('p', client, false)),
    [true, true, false],
  )
  assert.equal(refused.checkOvertaking('q', 1, false), false)
  assert.deepEqual(
    [false, true].map((isFirstRetry) => refused.checkOvertaking('p', 1, isFirstRetry)),
    [true, false],
  )
  assert.equal(refused.checkOvertaking('p', 1, false), false)
  nowMs = refused.limits.keptMs
  refused.onTick()
  assert.equal(refused.count, 0)
})

test('the memory of completed requests is reused', () => {
  const { requests, forwards, replies, send } = harness()
  const bytes = Buffer.from([1, 0, 0, 0, 4, 0, 0, 0, ...Buffer.from(':12\r')])
  const sendAndAnswer = (): void => {
    send('INCR a')
    forwards.flush()
    requests.shift()!.callback({ kind: 'reply', bytes, start: 0, end: bytes.length })
  }
  sendAndAnswer()
  const made = recordAllocations(() => {
    for (let i = 0; i < 100; i++) sendAndAnswer()
  })
  assert.deepEqual([made, replies.length], [[], 101])
})

test('a write that is not in the log is sent again, but not after it was lost with a second primary', () => {
  const { forwards, primary, replies, requests, send, wait } = harness({
    resolver: resolverWith(new Resolution([])),
  })
  send('SET k v1')
  for (const [at, nextId] of ['q', 'r', 's'].entries()) {
    forwards.flush()
    primary.id = nextId
    requests[at]?.callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false })
    wait()
  }
  assert.deepEqual(
    requests.map(({ peerId }) => peerId),
    ['p', 'q'],
  )
  assert.match(replies.join(), /^-TRYAGAIN [^,]*$/)
})

test('a write is not sent again if no primary can tell whether it has run', () => {
  const { forwards, primary, replies, requests, send, wait } = harness()
  send('SET k v1')
  forwards.flush()
  primary.id = 'q'
  requests[0]!.callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false })
  wait()
  forwards.flush()
  assert.equal(requests.length, 1)
  assert.match(replies.join(), /^-TIMEOUT [^,]*$/)
})

test('a finished frame releases its large buffer for the next large frame and keeps its own buffer', () => {
  // Test files share a process, and therefore the pool.
  emptyLargePool()
  const [first, second] = [new Frame(), new Frame()]
  const own = first.body.bytes
  first.body.reserve(40_000)
  const large = first.body.bytes
  first.clear()
  assert.equal(first.body.bytes, own)
  second.body.reserve(40_000)
  assert.equal(second.body.bytes, large)
})

test('a read is retried on the next primary only if it is small, because a large one may have crashed the first', () => {
  const { forwards, primary, replies, requests, send, wait } = harness()
  send('GET short', false)
  send(`GET ${'x'.repeat(2 ** 20)}`, false)
  forwards.flush()
  primary.id = 'next'
  requests[0]!.callback({ kind: 'failed', mayHaveRun: true, isOverloaded: false })
  wait()
  forwards.flush()
  assert.match(replies.join(), /^-TIMEOUT .* it is not retried on another node\r\n$/)
  assert.deepEqual([requests[1]!.peerId, requests[1]!.bytes < 100], ['next', true])
})
