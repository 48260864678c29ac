import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import { FrameReader, framed } from '../../../gossip/wire/frame-reader.ts'
import { GenerationalCache } from '../../../gossip/wire/generational-cache.ts'
import { HOST_NAME_LIMITS, HostNames } from '../../../gossip/wire/host-names.ts'
import { RATE_LIMITS, RateLimit } from '../../../gossip/wire/rate-limit.ts'
import { isLiteral, joinAddress, replyAddress, splitAddress } from '../../../gossip/wire/socket-address.ts'
import { decodeHello, encodeHello, HELLO_BYTES_MAX } from '../../../gossip/wire/tcp-hello.ts'

test('the cache keeps accessed entries and expires those idle for their TTL', () => {
  const memory = new GenerationalCache<number>(1000, 100)
  memory.set('kept', 1, 0)
  memory.set('left', 2, 0)
  for (let nowMs = 0; nowMs <= 10_000; nowMs += 500) assert.equal(memory.get('kept', nowMs), 1)
  assert.equal(memory.get('left', 10_000), undefined)
  assert.equal(memory.count, 1)
  assert.equal(memory.get('kept', 60_000), undefined)
})

test('below capacity, no entry is evicted before its TTL', () => {
  for (const offsetMs of [0, 1, 999, 1000, 1001]) {
    const memory = new GenerationalCache<number>(1000, 100)
    memory.set('early', 0, 0)
    memory.set('entry', 1, offsetMs)
    memory.get('other', offsetMs + 600)
    assert.equal(memory.get('entry', offsetMs + 999), 1, `set at ${offsetMs}`)
  }
})

test('a full cache evicts and counts the less recently used half', () => {
  const memory = new GenerationalCache<number>(1e9, 10)
  for (let at = 0; at < 8; at++) memory.set(`${at}`, at, 0)
  assert.equal(memory.get('0', 0), 0)
  for (let at = 8; at < 12; at++) memory.set(`${at}`, at, 0)
  assert.equal(memory.get('0', 0), 0)
  assert.equal(memory.get('1', 0), undefined)
  assert.ok(memory.count <= 10)
  assert.ok(memory.forgottenEarlyCount > 0)
  assert.throws(() => new GenerationalCache(1, 1), /needs capacity/)
})

test('a source gets one burst and then its steady rate, however long it was idle', () => {
  const limit = new RateLimit(RATE_LIMITS, 0)
  const admitted = (nowMs: number, count: number) =>
    Array.from({ length: count }, () => limit.admit('a:1', true, nowMs)).filter(Boolean).length
  assert.equal(admitted(0, 1000), 400)
  assert.equal(admitted(500, 1000), 100)
  assert.equal(admitted(1_000_000, 1000), 400)
  assert.equal(limit.counters.refusedSource, 600 + 900 + 600)
})

test('the global rate limit holds across all sources', () => {
  const limit = new RateLimit(RATE_LIMITS, 0)
  let admittedCount = 0
  for (let at = 0; at < 50_000; at++) if (limit.admit(`m:${at % 5000}`, true, 0)) admittedCount++
  assert.equal(admittedCount, RATE_LIMITS.perSecond)
  assert.equal(limit.counters.refusedAll, 30_000)
  assert.ok(limit.admit('new:1', true, 1))
})

test('the table of sources is bounded', () => {
  const limit = new RateLimit({ ...RATE_LIMITS, sourcesCountMax: 64 }, 0)
  for (let at = 0; at < 10_000; at++) limit.admit(`s:${at}`, false, 0)
  assert.ok(limit.sourcesCount <= 64)
  assert.ok(limit.sourcesForgottenEarlyCount > 9000)
})

test('idle sources use no memory', () => {
  const limit = new RateLimit(RATE_LIMITS, 0)
  for (let at = 0; at < 5000; at++) limit.admit(`s:${at}`, true, 0)
  limit.admit('last:1', true, 10_000)
  assert.equal(limit.sourcesCount, 1)
})

test('a stalled or backward clock neither adds nor removes tokens', () => {
  const limit = new RateLimit(RATE_LIMITS, 1000)
  for (let at = 0; at < 400; at++) assert.ok(limit.admit('a:1', true, 1000 - at))
  assert.equal(limit.admit('a:1', true, 0), false)
})

function namesWith(limits: Partial<typeof HOST_NAME_LIMITS> = {}): { names: HostNames; lookups: string[] } {
  const lookups: string[] = []
  return { names: new HostNames((name) => lookups.push(name), { ...HOST_NAME_LIMITS, ...limits }), lookups }
}

const datagram = { port: 1, bytes: new Uint8Array([1, 2]) }

test('a hostname is resolved once, and queued datagrams are then sent', () => {
  const { names, lookups } = namesWith()
  const bytes = new Uint8Array([1, 2])
  assert.equal(names.hostFor('n', { port: 1, bytes }, 0), undefined)
  bytes.fill(9)
  assert.equal(names.hostFor('n', { port: 2, bytes }, 0), undefined)
  assert.deepEqual(names.onResolved('n', '10.0.0.1', 5), [
    { port: 1, bytes: new Uint8Array([1, 2]) },
    { port: 2, bytes: new Uint8Array([9, 9]) },
  ])
  assert.equal(names.hostFor('n', datagram, 6), '10.0.0.1')
  assert.deepEqual(lookups, ['n'])
})

test('a resolved hostname keeps its address during a refresh, even if the refresh fails', () => {
  const { names, lookups } = namesWith()
  names.hostFor('n', datagram, 0)
  names.onResolved('n', '10.0.0.1', 0)
  assert.equal(names.hostFor('n', datagram, 30_000), '10.0.0.1')
  assert.deepEqual(lookups, ['n', 'n'])
  assert.deepEqual(names.onResolved('n', undefined, 30_001), [])
  assert.equal(names.hostFor('n', datagram, 30_002), '10.0.0.1')
  names.hostFor('n', datagram, 32_001)
  names.onResolved('n', '10.0.0.2', 32_002)
  assert.equal(names.hostFor('n', datagram, 32_003), '10.0.0.2')
})

test('a failed lookup drops queued datagrams and is not retried immediately', () => {
  const { names, lookups } = namesWith()
  names.hostFor('n', datagram, 0)
  assert.deepEqual(names.onResolved('n', undefined, 1), [])
  assert.equal(names.hostFor('n', datagram, 2), undefined)
  assert.deepEqual(names.counters, { lookups: 1, notFound: 1, datagramsLost: 2 })
  names.hostFor('n', datagram, 2001)
  assert.deepEqual(lookups, ['n', 'n'])
})

test('cached hostnames and queued datagrams are bounded', () => {
  const { names } = namesWith({ namesCountMax: 4, waitingCountMax: 2 })
  for (let at = 0; at < 5; at++) names.hostFor('a', datagram, 0)
  assert.equal(names.counters.datagramsLost, 3)
  for (let at = 0; at < 20; at++) names.hostFor(`n${at}`, datagram, 0)
  assert.equal(names.namesCount, 4)
  assert.equal(names.counters.datagramsLost, 3 + 2 + 16)
  assert.deepEqual(names.onResolved('a', '10.0.0.1', 1), [])
})

test('addresses are normalized', () => {
  assert.equal(joinAddress('10.0.0.1', 7), '10.0.0.1:7')
  assert.equal(joinAddress('::1', 7), '[::1]:7')
  assert.equal(joinAddress('::ffff:10.0.0.1', 7), '10.0.0.1:7')
  assert.deepEqual(splitAddress('[fe80::1]:70'), { host: 'fe80::1', port: 70 })
  assert.deepEqual(splitAddress('node-1.example:70'), { host: 'node-1.example', port: 70 })
  assert.ok(isLiteral('10.0.0.1') && isLiteral('::1') && !isLiteral('node-1'))
})

test("a peer's advertised address is used only if it matches the source or belongs to a member", () => {
  const known = (address: string) => address === 'member.example:7'
  assert.equal(replyAddress('10.0.0.1:7', '10.0.0.1', known), '10.0.0.1:7')
  assert.equal(replyAddress('10.0.0.1:7', '::ffff:10.0.0.1', known), '10.0.0.1:7')
  assert.equal(replyAddress('[::1]:7', '::1', known), '[::1]:7')
  assert.equal(replyAddress('member.example:7', '10.0.0.1', known), 'member.example:7')
  assert.equal(replyAddress('victim.example:7', '10.0.0.1', known), '10.0.0.1:7')
  assert.equal(replyAddress('10.9.9.9:7', '10.0.0.1', known), '10.0.0.1:7')
})

test('frames round-trip at every chunk boundary', () => {
  const frames = [1, 2, 300, 5000, 70_000].map((length, at) => Buffer.alloc(length, at + 1))
  const stream = Buffer.concat(frames.map(framed))
  for (const cut of [1, 2, 3, 5, 7, 1000, 65_536, stream.length]) {
    const reader = new FrameReader(100_000)
    const received: Buffer[] = []
    for (let at = 0; at < stream.length; at += cut)
      assert.ok(
        reader.onBytes(stream.subarray(at, at + cut), (frame) => received.push(Buffer.from(frame)) > 0),
      )
    assert.deepEqual(received, frames)
    assert.equal(reader.hasPartialFrame, false)
    assert.equal(reader.heldBytes, 0)
  }
})

test('an oversized frame ends the stream before any buffer is allocated', () => {
  const reader = new FrameReader(1000)
  assert.equal(
    reader.onBytes(Buffer.from([0xff, 0xff, 0xff, 0xff, 1]), () => true),
    false,
  )
  assert.equal(reader.heldBytes, 0)
  assert.equal(
    new FrameReader(1000).onBytes(framed(Buffer.alloc(1001)), () => true),
    false,
  )
  assert.equal(
    new FrameReader(1000).onBytes(framed(Buffer.alloc(1000)), () => true),
    true,
  )
  assert.equal(
    new FrameReader(1000).onBytes(framed(Buffer.alloc(0)), () => true),
    false,
  )
})

test('memory is allocated as bytes arrive, not from the declared length', () => {
  const reader = new FrameReader(16_000_000)
  const head = Buffer.alloc(4)
  head.writeUInt32BE(16_000_000)
  reader.onBytes(head, () => true)
  assert.equal(reader.heldBytes, 0)
  assert.ok(reader.hasPartialFrame)
  for (let sent = 0; sent < 1_000_000; sent += 1000) {
    reader.onBytes(Buffer.alloc(1000), () => true)
    assert.ok(reader.heldBytes <= Math.max(4096, 2 * (sent + 1000)))
  }
})

test('reading stops after a rejected frame', () => {
  const reader = new FrameReader(1000)
  let count = 0
  const stream = Buffer.concat([framed(Buffer.alloc(5)), framed(Buffer.alloc(5))])
  assert.equal(
    reader.onBytes(stream, () => ++count > 1),
    false,
  )
  assert.equal(count, 1)
})

test('a hello is valid only if it names the mesh and an address', () => {
  const hello = encodeHello('mesh', '10.0.0.1:7946')
  assert.equal(decodeHello(hello, 'mesh'), '10.0.0.1:7946')
  assert.equal(decodeHello(hello, 'mess'), undefined)
  assert.equal(decodeHello(hello, 'meshes'), undefined)
  assert.equal(decodeHello(Buffer.concat([hello, Buffer.alloc(1)]), 'mesh'), undefined)
  assert.equal(decodeHello(encodeHello('mesh', 'nonsense'), 'mesh'), undefined)
  for (let length = 0; length < hello.length; length++)
    assert.equal(decodeHello(hello.subarray(0, length), 'mesh'), undefined)
  for (let at = 0; at < hello.length - '10.0.0.1:7946'.length; at++) {
    const altered = Buffer.from(hello)
    altered[at]! ^= 0x40
    assert.equal(decodeHello(altered, 'mesh'), undefined)
  }
  const longest = encodeHello('m'.repeat(255), `${'h'.repeat(274)}:65535`)
  assert.ok(longest.length <= HELLO_BYTES_MAX)
  assert.ok(decodeHello(longest, 'm'.repeat(255)))
})
