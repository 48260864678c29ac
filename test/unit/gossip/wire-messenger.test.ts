import assert from 'node:assert/strict'
import test from 'node:test'
import type { Message } from '../../../gossip/messages.ts'
import { AmplificationLimiter } from '../../../gossip/wire/messenger.ts'
import { MAGIC, packetLabel } from '../../../gossip/wire/packet-header.ts'
import {
  DATAGRAM_BYTES_ACCEPTED_MAX,
  DATAGRAM_BYTES_MAX,
  STREAM_BYTES_MAX,
} from '../../../gossip/wire/wire-ports.ts'
import { codec, droppedCount, dropsOf, keyOf, LIST, NOTE, QUERY, SAY, WireHarness } from './wire-harness.ts'

function say(bytes: number): Message {
  return [SAY, new Uint8Array(bytes).fill(7)]
}

/** A message whose encoding has this many bytes. */
function sized(bytes: number): Message {
  for (let length = bytes; length >= 0; length--) if (codec.sizeOf(say(length)) <= bytes) return say(length)
  throw new Error(`no message has ${bytes} bytes`)
}

test('a message arrives with its sender id, source address and path', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  a.messenger.send(b.address, [QUERY, 1, 'b'])
  a.messenger.sendReliably(b.address, [QUERY, 2, 'b'])
  for (const packet of a.sent()) b.deliver('10.0.0.9:5', packet)
  assert.deepEqual(b.received, [
    { sender: { id: 'a', address: '10.0.0.9:5', isStream: false }, message: [QUERY, 1, 'b'] },
    { sender: { id: 'a', address: '10.0.0.9:5', isStream: true }, message: [QUERY, 2, 'b'] },
  ])
})

test('a plaintext header takes 22 bytes plus the id', () => {
  assert.equal(
    new WireHarness('abc').packetOf([QUERY, 1, 'b']).bytes.length,
    22 + 3 + 1 + codec.sizeOf([QUERY, 1, 'b']),
  )
})

for (const keys of [[], [keyOf(1)]]) {
  const mode = keys.length === 0 ? 'plain' : 'sealed'

  test(`a ${mode} message is sent by datagram if the packet fits in 1400 bytes, otherwise by stream`, () => {
    const [a, b] = [new WireHarness('a', { keys }), new WireHarness('b', { keys })]
    const fitting = sized(a.messenger.messageBytesMax)
    const packet = a.packetOf(fitting)
    assert.equal(packet.isStream, false)
    assert.equal(packet.bytes.length, DATAGRAM_BYTES_MAX - 2)
    const larger = a.packetOf(sized(a.messenger.messageBytesMax + 1))
    assert.equal(larger.isStream, true)
    b.deliver('a:1', packet)
    b.deliver('a:1', larger)
    assert.equal(b.received.length, 2)
  })

  test(`free space in a ${mode} datagram is filled with broadcasts`, () => {
    const [a, b] = [new WireHarness('a', { keys }), new WireHarness('b', { keys })]
    a.broadcasts = Array.from({ length: 40 }, (_, at): Message => [NOTE, `note-${at}`, 10 ** 12 + at])
    let rounds = 0
    while (a.broadcasts.length > 0) {
      rounds++
      const packet = a.packetOf(say(800))
      assert.ok(packet.bytes.length <= DATAGRAM_BYTES_MAX)
      assert.ok(packet.bytes.length > DATAGRAM_BYTES_MAX - 25 || a.broadcasts.length === 0)
      b.deliver('a:1', packet)
    }
    assert.equal(rounds, 2)
    assert.equal(b.messages().length, 42)
    assert.equal(a.messenger.counters.broadcastsSent, 40)
    assert.equal(a.messenger.counters.messagesSent, 42)
  })

  test(`messages are packed in order into as few ${mode} datagrams as possible`, () => {
    const [a, b] = [new WireHarness('a', { keys }), new WireHarness('b', { keys })]
    a.broadcasts = [[NOTE, 'not-asked-for', 0]]
    const notes = Array.from({ length: 200 }, (_, at): Message => [NOTE, `note-${at}`, 10 ** 12 + at])
    a.messenger.sendPacked(b.address, notes)
    const packets = a.sent()
    const messageBytes = notes.reduce((sum, note) => sum + codec.sizeOf(note), 0)
    assert.equal(packets.length, Math.ceil(messageBytes / (a.messenger.messageBytesMax - 25)))
    for (const packet of packets) {
      assert.ok(packet.bytes.length <= DATAGRAM_BYTES_MAX)
      b.deliver('a:1', packet)
    }
    assert.deepEqual(b.messages(), notes)
    assert.equal(a.broadcasts.length, 1)
  })
}

test('broadcasts that exceed the offered space are a programming error', () => {
  const a = new WireHarness('a')
  a.broadcasts = [[NOTE, 'x', 1]]
  Object.assign(a.broadcasts, { filter: () => [say(1300)] })
  assert.throws(() => a.messenger.send('b:1', say(500)), /packed an oversized datagram of 1\d\d\d bytes/)
})

test('in a batch, only the message too large for a datagram is sent by stream', () => {
  const a = new WireHarness('a')
  a.messenger.sendPacked('b:1', [[NOTE, 'x', 1], say(5000), [NOTE, 'y', 2]])
  assert.deepEqual(
    a.sent().map(({ isStream }) => isStream),
    [true, false],
  )
  a.messenger.sendPacked('b:1', [])
  assert.deepEqual(a.sent(), [])
})

test('a message too large for a stream is dropped and counted', () => {
  const a = new WireHarness('a')
  a.messenger.sendReliably('b:1', say(STREAM_BYTES_MAX))
  assert.deepEqual(a.sent(), [])
  assert.equal(a.messenger.counters.messagesTooLong, 1)
  const b = new WireHarness('b', { keys: [keyOf(1)] })
  const c = new WireHarness('c', { keys: [keyOf(1)] })
  b.messenger.send('c:1', sized(STREAM_BYTES_MAX - 70))
  const [packet] = b.sent()
  assert.ok(packet!.isStream && packet!.bytes.length === STREAM_BYTES_MAX - 2)
  c.deliver('b:1', packet!)
  assert.equal(c.received.length, 1)
})

test('decoded messages survive reuse of the packet buffer', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  const packet = a.packetOf(say(100))
  b.deliver('a:1', packet)
  packet.bytes.fill(0)
  assert.deepEqual(b.messages(), [say(100)])
})

test('each kind of invalid packet is dropped with its own reason and never delivered', () => {
  const a = new WireHarness('a')
  const b = new WireHarness('b')
  const good = a.packetOf([QUERY, 1, 'b']).bytes
  const altered = (change: (bytes: Uint8Array) => void) => {
    const bytes = good.slice()
    change(bytes)
    return bytes
  }
  const cases: [reason: string, bytes: Uint8Array][] = [
    ['oversize', new Uint8Array(DATAGRAM_BYTES_ACCEPTED_MAX + 1).fill(MAGIC)],
    ['magic', new Uint8Array(0)],
    ['magic', altered((bytes) => void (bytes[0] = 0))],
    ['magic', altered((bytes) => void (bytes[1] = 2))],
    ['magic', good.slice(0, 23)],
    ['label', new WireHarness('a', { label: 'another' }).packetOf([QUERY, 1, 'b']).bytes],
    ['header', altered((bytes) => void (bytes[2] = 4))],
    ['header', altered((bytes) => void (bytes[2] = 2))],
    ['header', altered((bytes) => void (bytes[3] = 1))],
    ['header', altered((bytes) => void (bytes[21] = 0))],
    ['header', altered((bytes) => void (bytes[21] = 65))],
    ['header', altered((bytes) => void (bytes[22] = 0x20))],
    ['header', altered((bytes) => void (bytes[22] = 0xff))],
    ['self', new WireHarness('b').packetOf([QUERY, 1, 'b']).bytes],
    ['undecryptable', new WireHarness('a', { keys: [keyOf(1)] }).packetOf([QUERY, 1, 'b']).bytes],
    ['undecryptable', altered((bytes) => void (bytes[2] = 1))],
    ['decode', good.slice(0, -1)],
    ['decode', altered((bytes) => void (bytes[25] = 99))],
  ]
  const expected: Record<string, number> = {}
  for (const [reason, bytes] of cases) {
    b.messenger.onDatagram('a:1', bytes)
    expected[reason] = (expected[reason] ?? 0) + 1
    assert.deepEqual(dropsOf(b), expected, reason)
  }
  assert.deepEqual(b.received, [])
  assert.equal(droppedCount(b.messenger.counters), cases.length)
  b.messenger.onDatagram('a:1', good)
  assert.deepEqual(b.messages(), [[QUERY, 1, 'b']])
})

test('bad frames of a stream are dropped and counted like datagrams', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  b.messenger.onStream('a:1', new Uint8Array(STREAM_BYTES_MAX + 1))
  b.messenger.onStream('a:1', new Uint8Array(100))
  b.messenger.onStream('a:1', a.packetOf([QUERY, 1, 'b']).bytes)
  assert.deepEqual(dropsOf(b), { oversize: 1, magic: 1, header: 1 })
  assert.equal(b.messenger.counters.streamsReceived, 3)
})

test('rejects an id that cannot be encoded in a packet', () => {
  for (const id of ['', 'a b', 'é', 'x'.repeat(65)])
    assert.throws(() => new WireHarness(id), /is not a valid member id/)
})

test('a label has one to 255 bytes', () => {
  assert.throws(() => packetLabel(''), /1 to 255 bytes, not 0/)
  assert.throws(() => packetLabel('é'.repeat(128)), /not 256/)
  packetLabel('é'.repeat(127))
})

test('rate-limiting one source does not affect others', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  const packet = a.packetOf([QUERY, 1, 'b'])
  for (let count = 0; count < 1000; count++) b.deliver('10.0.0.1:1', packet)
  assert.equal(b.received.length, 400)
  b.deliver('10.0.0.2:1', packet)
  assert.equal(b.received.length, 401)
  b.nowMs += 1000
  for (let count = 0; count < 1000; count++) b.deliver('10.0.0.1:1', packet)
  assert.equal(b.received.length, 601)
  assert.deepEqual(dropsOf(b), { rate: 1400 })
})

test("a flood from ever-changing addresses does not consume the members' share of the rate limit", () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  b.knownAddresses = new Set(['member:1'])
  const packet = a.packetOf([QUERY, 1, 'b'])
  for (let count = 0; count < 30_000; count++) b.deliver(`stranger:${count}`, packet)
  assert.equal(b.received.length, 15_000)
  b.deliver('member:1', packet)
  assert.equal(b.received.length, 15_001)
  assert.ok(b.messenger.rateLimit.sourcesCount <= 16_384)
})

test('streams from unknown peers are rate-limited, but streams from members are not', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  b.knownAddresses = new Set(['member:1'])
  a.messenger.sendReliably('b:1', [QUERY, 1, 'b'])
  const [frame] = a.sent()
  for (let count = 0; count < 1000; count++) b.deliver('member:1', frame!)
  for (let count = 0; count < 1000; count++) b.deliver('stranger:1', frame!)
  assert.equal(b.received.length, 1400)
})

test('after 2 ms of work in one event loop turn, remaining packets are dropped until the next turn', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b', { limits: { turnDatagramsMin: 0 } })]
  const packet = a.packetOf([QUERY, 1, 'b'])
  b.onMessage = () => {
    b.nowMs += 0.5
  }
  for (let turn = 0; turn < 3; turn++) {
    b.messenger.onTurn()
    for (let count = 0; count < 20; count++) b.deliver('a:1', packet)
    assert.equal(b.received.length, 5 * (turn + 1))
  }
  assert.deepEqual(dropsOf(b), { budget: 45 })
})

test('a slow machine loses no heartbeat: the first 16 datagrams of a turn are read however long that takes', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  const packet = a.packetOf([QUERY, 1, 'b'])
  b.onMessage = () => {
    b.nowMs += 5
  }
  b.messenger.onTurn()
  for (let count = 0; count < 32; count++) b.deliver('a:1', packet)
  assert.deepEqual([b.received.length, dropsOf(b)], [16, { budget: 16 }])
})

test('the messenger keeps working after a receiver throws', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  b.knownAddresses = new Set()
  const packet = a.packetOf([QUERY, 1, 'b'])
  b.onMessage = () => assert.fail('on purpose')
  assert.throws(() => b.deliver('a:1', packet), /on purpose/)
  b.messenger.sendReliably('a:1', say(3000))
  assert.equal(b.sent().length, 1)
})

test('replies to unknown peers carry no broadcasts and no more bytes than they sent', () => {
  const a = new WireHarness('asker')
  const b = new WireHarness('b')
  b.knownAddresses = new Set()
  b.broadcasts = [[NOTE, 'gossip', 1]]
  const question = a.packetOf([QUERY, 1, 'b'])
  b.onMessage = (sender) => {
    b.messenger.send(sender.address, [QUERY, 2, 'b'])
    b.messenger.send(sender.address, [QUERY, 3, 'b'])
    b.messenger.sendPacked(sender.address, [
      [QUERY, 4, 'b'],
      [QUERY, 5, 'b'],
    ])
    b.messenger.send(sender.address, say(5000))
    b.messenger.sendReliably(sender.address, [QUERY, 6, 'b'])
    b.messenger.send('other:1', [QUERY, 7, 'b'])
  }
  b.deliver('forged:1', question)
  const replies = b.sent()
  assert.deepEqual(
    replies.map(({ to }) => to),
    ['forged:1', 'other:1'],
  )
  assert.ok(replies[0]!.bytes.length <= question.bytes.length)
  assert.equal(b.messenger.counters.repliesWithheld, 5)
  assert.equal(b.broadcasts.length, 1)

  b.onMessage = undefined
  b.messenger.send('forged:1', [QUERY, 8, 'b'])
  assert.deepEqual(b.sent(), [])
  b.nowMs += 60_000
  b.messenger.send('forged:1', [QUERY, 9, 'b'])
  assert.equal(b.sent().length, 1)
})

test('no request from an unknown peer causes traffic amplification', () => {
  const a = new WireHarness('asker')
  const b = new WireHarness('b')
  b.knownAddresses = new Set()
  let [requestBytes, repliedBytes] = [0, 0]
  b.onMessage = (sender) => {
    b.messenger.send(sender.address, say((b.received.length * 37) % 200))
    if (b.received.length % 3 === 0) b.messenger.send(sender.address, [QUERY, 1, 'b'])
  }
  for (let count = 0; count < 2000; count++) {
    b.nowMs += 10
    const packet = a.packetOf(say((count * 53) % 150))
    requestBytes += packet.bytes.length
    b.deliver('forged:1', packet)
    for (const reply of b.sent()) repliedBytes += reply.bytes.length
    assert.ok(repliedBytes <= requestBytes)
  }
  assert.equal(b.received.length, 2000)
  assert.ok(repliedBytes > requestBytes / 2)
})

test('members, streams and key holders get full replies', () => {
  const replies = (requester: WireHarness, answerer: WireHarness, isReliable: boolean) => {
    answerer.broadcasts = [[NOTE, 'gossip', 1]]
    answerer.onMessage = (sender) => answerer.messenger.send(sender.address, say(1000))
    if (isReliable) requester.messenger.sendReliably('b:1', [QUERY, 1, 'b'])
    else requester.messenger.send('b:1', [QUERY, 1, 'b'])
    for (const packet of requester.sent()) answerer.deliver('a:1', packet)
    return answerer.sent().length
  }
  const member = new WireHarness('b')
  member.knownAddresses = new Set(['a:1'])
  assert.equal(replies(new WireHarness('a'), member, false), 1)
  assert.deepEqual(member.broadcasts, [])
  const unknownPeer = new WireHarness('b')
  unknownPeer.knownAddresses = new Set()
  assert.equal(replies(new WireHarness('a'), unknownPeer, true), 1)
  const keyed = new WireHarness('b', { keys: [keyOf(1)] })
  keyed.knownAddresses = new Set()
  assert.equal(replies(new WireHarness('a', { keys: [keyOf(1)] }), keyed, false), 1)
  assert.deepEqual(keyed.broadcasts, [])
})

test('the unknown peer table is bounded', () => {
  const credit = new AmplificationLimiter(100)
  for (let count = 0; count < 1000; count++) credit.addCredit(`s:${count}`, 50, 0)
  assert.ok(credit.addressCount <= 100)
  assert.equal(credit.creditFor('s:999', 0), 50)
  assert.equal(credit.creditFor('s:0', 0), undefined)
})

test('send and receive stats match', () => {
  const [a, b] = [new WireHarness('a'), new WireHarness('b')]
  a.messenger.send('b:1', [QUERY, 1, 'b'])
  a.messenger.send('b:1', [LIST, new Array(3000).fill(70_000)])
  a.messenger.sendPacked('b:1', [
    [QUERY, 2, 'b'],
    [QUERY, 3, 'b'],
  ])
  for (const packet of a.sent()) b.deliver('a:1', packet)
  const [out, into] = [a.messenger.counters, b.messenger.counters]
  assert.equal(out.datagramsSent, 2)
  assert.equal(out.streamsSent, 1)
  assert.equal(out.messagesSent, 4)
  assert.equal(into.datagramsReceived, out.datagramsSent)
  assert.equal(into.datagramBytesReceived, out.datagramBytesSent)
  assert.equal(into.streamsReceived, out.streamsSent)
  assert.equal(into.streamBytesReceived, out.streamBytesSent)
  assert.equal(into.messagesReceived, out.messagesSent)
  assert.equal(into.packetsOpened, 3)
})
