import assert from 'node:assert/strict'
import test from 'node:test'
import { KEYS_COUNT_MAX, Keyring, type KeyringResult } from '../../../gossip/wire/keyring.ts'
import { HELD_COUNT_MAX } from '../../../gossip/wire/messenger.ts'
import { FLAG_RECEIVER_BOUND } from '../../../gossip/wire/packet-header.ts'
import {
  ReplayGuard,
  ReplayWindow,
  SESSION_TTL_MS,
  STALE_MS,
  WINDOW_COUNT,
} from '../../../gossip/wire/replay-guard.ts'
import { dropsOf, keyOf, NOTE, QUERY, WireHarness } from './wire-harness.ts'

const quiet = { onKeyExhausted: () => undefined }

function idOf(reply: KeyringResult): string {
  assert.ok(reply.isDone, reply.isDone ? '' : reply.why)
  return reply.id
}

function whyNot(reply: KeyringResult): string {
  assert.equal(reply.isDone, false)
  return reply.isDone ? '' : reply.why
}

test('the first installed key encrypts, later keys only decrypt, and use() switches the primary', () => {
  const keyring = new Keyring(quiet)
  const first = idOf(keyring.install(keyOf(1)))
  const second = idOf(keyring.install(keyOf(2)))
  assert.equal(keyring.primary?.id, first)
  idOf(keyring.use(second))
  assert.deepEqual(
    keyring.list().map(({ id, isPrimary }) => [id, isPrimary]),
    [
      [second, true],
      [first, false],
    ],
  )
})

test('keys have 16, 24 or 32 bytes', () => {
  const keyring = new Keyring(quiet)
  for (const length of [16, 24, 32]) idOf(keyring.install(keyOf(length, length)))
  for (const length of [0, 15, 31, 33, 64])
    assert.match(whyNot(keyring.install(keyOf(1, length))), new RegExp(`not ${length}$`))
})

test('a keyring holds at most eight keys and reports the limit', () => {
  const keyring = new Keyring(quiet)
  for (let at = 0; at < KEYS_COUNT_MAX; at++) idOf(keyring.install(keyOf(at)))
  assert.match(whyNot(keyring.install(keyOf(99))), /holds 8 keys already/)
  idOf(keyring.install(keyOf(3)))
  assert.equal(keyring.list().length, KEYS_COUNT_MAX)
})

test('the primary key cannot be removed, and unknown keys cannot be used or removed', () => {
  const keyring = new Keyring(quiet)
  const first = idOf(keyring.install(keyOf(1)))
  const second = idOf(keyring.install(keyOf(2)))
  assert.match(whyNot(keyring.remove(first)), /primary key cannot be removed/)
  idOf(keyring.remove(second))
  assert.match(whyNot(keyring.remove(second)), /no key with the id/)
  assert.match(whyNot(keyring.use(second)), /no key with the id/)
})

test('listing keys returns names and stats but no key material', () => {
  const keyring = new Keyring(quiet)
  keyring.install(keyOf(0xab))
  const shown = JSON.stringify(keyring.list())
  assert.deepEqual(Object.keys(keyring.list()[0]!), [
    'id',
    'isPrimary',
    'sealedCount',
    'openedCount',
    'needsRotation',
  ])
  assert.match(keyring.list()[0]!.id, /^[0-9a-f]{16}$/)
  assert.doesNotMatch(shown, /abab/)
})

test('the keyring copies the key it is given', () => {
  const bytes = keyOf(5)
  const harness = new WireHarness('a')
  harness.keyring.install(bytes)
  bytes.fill(9)
  const other = new WireHarness('b', { keys: [keyOf(5)] })
  other.deliver('a:1', harness.packetOf([NOTE, 'hello', 1]))
  assert.deepEqual(other.messages(), [[NOTE, 'hello', 1]])
})

test('a key that reaches its safe encryption limit is reported as exhausted once', () => {
  const harness = new WireHarness('a', { keys: [keyOf(1)], packetsPerKeyMax: 3 })
  for (let count = 0; count < 2; count++) harness.packetOf([NOTE, 'x', count])
  assert.equal(harness.keyring.list()[0]!.needsRotation, false)
  for (let count = 0; count < 5; count++) harness.packetOf([NOTE, 'x', count])
  assert.deepEqual(harness.exhaustedKeys, [harness.keyring.primary!.id])
  assert.equal(harness.keyring.list()[0]!.needsRotation, true)
  assert.equal(harness.keyring.list()[0]!.sealedCount, 7)
})

test('encrypts and decrypts with every key length and id length', () => {
  for (const length of [16, 24, 32]) {
    for (const idLength of [1, 64]) {
      const sender = new WireHarness('a'.repeat(idLength), { keys: [keyOf(1, length)] })
      const receiver = new WireHarness('b', { keys: [keyOf(2), keyOf(1, length)] })
      const packet = sender.packetOf([QUERY, 1, 'b'])
      assert.equal(packet.bytes.length, 22 + idLength + 12 + 16 + 6 + 16)
      receiver.deliver('a:1', packet)
      assert.deepEqual(receiver.received[0]!.sender, { id: sender.id, address: 'a:1', isStream: false })
      assert.deepEqual(receiver.messages(), [[QUERY, 1, 'b']])
    }
  }
})

test('an encrypted message exposes no plaintext on the wire', () => {
  const harness = new WireHarness('a', { keys: [keyOf(1)] })
  const { bytes } = harness.packetOf([NOTE, 'very-secret', 1])
  assert.equal(new TextDecoder('latin1').decode(bytes).includes('very-secret'), false)
})

test('keys are rotated among three messengers without losing a packet between any two', () => {
  const desks = ['a', 'b', 'c'].map((id) => new WireHarness(id, { keys: [keyOf(1)] }))
  let exchanged = 0
  const exchange = () => {
    for (const from of desks) {
      for (const to of desks.filter((other) => other !== from)) {
        to.deliver(from.address, from.packetOf([NOTE, from.id, ++exchanged]))
        assert.deepEqual(to.messages(), [[NOTE, from.id, exchanged]])
      }
    }
  }
  const steps: ((keyring: Keyring, oldId: string, newId: string) => KeyringResult)[] = [
    (keyring) => keyring.install(keyOf(2)),
    (keyring, _oldId, newId) => keyring.use(newId),
    (keyring, oldId) => keyring.remove(oldId),
  ]
  const oldId = desks[0]!.keyring.primary!.id
  const newId = idOf(new Keyring(quiet).install(keyOf(2)))
  exchange()
  for (const step of steps) {
    for (const harness of desks) {
      idOf(step(harness.keyring, oldId, newId))
      exchange()
    }
  }
  for (const harness of desks) assert.deepEqual(dropsOf(harness), {})
  assert.equal(exchanged, 60)
  const straggler = new WireHarness('d', { keys: [keyOf(1)] })
  desks[0]!.deliver('d:1', straggler.packetOf([NOTE, 'd', 0]))
  assert.deepEqual(dropsOf(desks[0]!), { undecryptable: 1 })
})

test('encryption can be enabled on a running mesh in two rolling steps', () => {
  const desks = ['a', 'b', 'c'].map((id) => new WireHarness(id))
  let exchanged = 0
  const exchange = () => {
    for (const from of desks) {
      for (const to of desks.filter((other) => other !== from)) {
        to.deliver(from.address, from.packetOf([NOTE, from.id, ++exchanged]))
        assert.deepEqual(to.messages(), [[NOTE, from.id, exchanged]])
      }
    }
  }
  const changes = [
    { verifyIncoming: false, verifyOutgoing: false },
    { verifyIncoming: false, verifyOutgoing: true },
    { verifyIncoming: true, verifyOutgoing: true },
  ]
  exchange()
  for (const verification of changes) {
    for (const harness of desks) {
      harness.messenger.verify(verification)
      harness.keyring.install(keyOf(7))
      exchange()
    }
  }
  for (const harness of desks) assert.deepEqual(dropsOf(harness), {})
  desks[0]!.deliver('x:1', new WireHarness('x').packetOf([NOTE, 'x', 0]))
  assert.deepEqual(dropsOf(desks[0]!), { unencrypted: 1 })
  assert.deepEqual(desks[0]!.messenger.verification, changes[2])
})

test('decryption fails for a different key, mesh, sender or path', () => {
  const receiver = new WireHarness('b', { keys: [keyOf(1)] })
  const sender = new WireHarness('a', { keys: [keyOf(1)] })
  receiver.deliver('x:1', new WireHarness('x', { keys: [keyOf(3)] }).packetOf([NOTE, 'x', 1]))
  assert.deepEqual(dropsOf(receiver), { undecryptable: 1 })

  const otherMesh = new WireHarness('a', { keys: [keyOf(1)], label: 'other' })
  const strayed = otherMesh.packetOf([NOTE, 'x', 1])
  receiver.deliver('a:1', strayed)
  assert.deepEqual(dropsOf(receiver), { undecryptable: 1, label: 1 })
  const relabelled = strayed.bytes.slice()
  relabelled.set(sender.packetOf([NOTE, 'x', 1]).bytes.subarray(4, 12), 4)
  receiver.deliver('a:1', { ...strayed, bytes: relabelled })
  assert.deepEqual(dropsOf(receiver), { undecryptable: 2, label: 1 })

  const spoofed = sender.packetOf([NOTE, 'x', 1])
  spoofed.bytes[22] = 'c'.charCodeAt(0)
  receiver.deliver('c:1', spoofed)
  assert.deepEqual(dropsOf(receiver), { undecryptable: 3, label: 1 })

  const captured = sender.packetOf([NOTE, 'x', 1])
  captured.bytes[2]! |= 2
  receiver.deliver('a:1', { ...captured, isStream: true })
  assert.deepEqual(dropsOf(receiver), { undecryptable: 4, label: 1 })
  assert.deepEqual(receiver.received, [])
})

test('detects every single-bit flip in an encrypted packet', () => {
  const receiver = new WireHarness('b', { keys: [keyOf(1)] })
  const { bytes } = new WireHarness('a', { keys: [keyOf(1)] }).packetOf([QUERY, 7, 'b'])
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const altered = bytes.slice()
    altered[bit >> 3]! ^= 1 << (bit & 7)
    receiver.nowMs += 10
    receiver.messenger.onDatagram('a:1', altered)
  }
  assert.equal(receiver.received.length, 0)
  assert.equal(receiver.messenger.counters.dropped.rate, 0)
  receiver.deliver('a:1', { to: '', bytes, isStream: false })
  assert.equal(receiver.received.length, 1)
})

test('a replayed packet is delivered only once', () => {
  const receiver = new WireHarness('b', { keys: [keyOf(1)] })
  const sender = new WireHarness('a', { keys: [keyOf(1)] })
  const packets = [1, 2, 3].map((count) => sender.packetOf([NOTE, 'x', count]))
  for (const packet of [...packets].reverse()) receiver.deliver('a:1', packet)
  for (const packet of packets) receiver.deliver('a:1', packet)
  assert.equal(receiver.received.length, 3)
  assert.deepEqual(dropsOf(receiver), { replayed: 3 })
})

test('a stream frame is delivered once, using a replay window separate from datagrams', () => {
  const receiver = new WireHarness('b', { keys: [keyOf(1)] })
  const sender = new WireHarness('a', { keys: [keyOf(1)] })
  sender.messenger.sendReliably('b:1', [NOTE, 'slow', 0])
  const [frame] = sender.sent()
  for (let count = 0; count < 3 * WINDOW_COUNT; count++) {
    receiver.nowMs += 5
    sender.nowMs += 5
    receiver.deliver('a:1', sender.packetOf([NOTE, 'x', count]))
  }
  receiver.deliver('a:1', frame!)
  assert.equal(receiver.received.length, 3 * WINDOW_COUNT + 1)
  receiver.deliver('a:1', frame!)
  assert.deepEqual(dropsOf(receiver), { replayed: 1 })
})

function pair(): [sender: WireHarness, receiver: WireHarness] {
  return [new WireHarness('a', { keys: [keyOf(1)] }), new WireHarness('b', { keys: [keyOf(1)] })]
}

test('packets are delivered once regardless of wall clock skew or jumps', () => {
  const [sender, receiver] = pair()
  const recorded = [1e11, -1e11, 0].map((stepMs, count) => {
    sender.wallNowMs += stepMs
    receiver.wallNowMs -= 2 * stepMs
    const packet = sender.packetOf([NOTE, 'x', count])
    receiver.deliver('a:1', packet)
    return packet
  })
  for (const packet of recorded) receiver.deliver('a:1', packet)
  assert.deepEqual([receiver.received.length, dropsOf(receiver)], [3, { replayed: 3 }])
  assert.equal(receiver.messenger.counters.handshakesSent, 1)
  sender.deliver('b:1', receiver.packetOf([NOTE, 'x', 0]))
  assert.deepEqual([sender.received.length, sender.messenger.counters.handshakesSent], [1, 1])
})

test('a packet delayed by 30 s is stale, whether or not the receiver knows the sender', () => {
  for (const isKnown of [true, false]) {
    const [sender, receiver] = pair()
    if (isKnown) receiver.deliver('a:1', sender.packetOf([NOTE, 'x', 0]))
    const withheld = sender.packetOf([NOTE, 'x', 1])
    for (const harness of [sender, receiver]) harness.nowMs += STALE_MS + 1000
    receiver.deliver('a:1', withheld)
    assert.deepEqual([receiver.received.length, dropsOf(receiver)], [Number(isKnown), { stale: 1 }])
  }
})

test('a packet cannot be replayed after the receiver has dropped its session', () => {
  const [sender, receiver] = pair()
  const recorded = sender.packetOf([NOTE, 'x', 1])
  receiver.deliver('a:1', recorded)
  for (const harness of [sender, receiver]) harness.nowMs += 2 * SESSION_TTL_MS
  receiver.deliver('a:1', recorded)
  assert.deepEqual([receiver.received.length, dropsOf(receiver)], [1, { stale: 1 }])
})

test('no packets are lost from a sender whose monotonic clock lags after a suspend', () => {
  const [sender, receiver] = pair()
  receiver.deliver('a:1', sender.packetOf([NOTE, 'x', 1]))
  receiver.nowMs += 10 * STALE_MS
  receiver.deliver('a:1', sender.packetOf([NOTE, 'x', 2]))
  assert.deepEqual([receiver.received.length, dropsOf(receiver)], [2, {}])
})

test('traffic replayed to a restarted receiver with the same wall clock is not delivered, and fills only a bounded queue', () => {
  const [sender, receiver] = pair()
  const packet = sender.packetOf([NOTE, 'x', 1])
  receiver.deliverWithoutHandshake('a:1', packet)
  sender.deliverWithoutHandshake('b:1', receiver.sent()[0]!)
  const [response] = sender.sent()
  receiver.deliverWithoutHandshake('a:1', response!)
  assert.equal(receiver.received.length, 1)
  const restarted = new WireHarness('b', { keys: [keyOf(1)], restarts: 1 })
  for (let count = 0; count < HELD_COUNT_MAX + 10; count++) {
    restarted.nowMs += 20
    restarted.deliverWithoutHandshake('a:1', packet)
    restarted.deliverWithoutHandshake('a:1', response!)
  }
  assert.deepEqual([restarted.received, dropsOf(restarted)], [[], { stale: 10 }])
})

test('a restarted sender is accepted immediately, even with an earlier clock, and its old packets cannot be replayed', () => {
  const [former, receiver] = pair()
  const recorded = former.packetOf([NOTE, 'former', 1])
  receiver.deliver('a:1', recorded)
  const again = new WireHarness('a', { keys: [keyOf(1)], wallMs: former.wallNowMs - 7_200_000, restarts: 1 })
  receiver.received.length = 0
  receiver.deliver('a:1', again.packetOf([NOTE, 'again', 1]))
  receiver.deliverWithoutHandshake('a:1', recorded)
  assert.deepEqual([receiver.messages(), dropsOf(receiver)], [[[NOTE, 'again', 1]], { replayed: 1 }])
})

test('the replay window accepts each of the last 1,024 counters once, in any order, and nothing older', () => {
  const window = new ReplayWindow()
  assert.ok(window.accept(5000))
  for (let count = 5000 - WINDOW_COUNT + 1; count < 5000; count++) assert.ok(window.accept(count))
  for (let count = 5000 - WINDOW_COUNT + 1; count <= 5000; count++) assert.equal(window.accept(count), false)
  assert.equal(window.accept(5000 - WINDOW_COUNT), false)
  assert.ok(window.accept(5001))
  assert.equal(window.accept(5001 - WINDOW_COUNT + 1), false)
  assert.ok(window.accept(9000))
  assert.equal(window.accept(5001), false)
  assert.ok(window.accept(8999))
  assert.ok(window.accept(2 ** 48 - 1))
  assert.ok(window.accept(2 ** 48 - WINDOW_COUNT))
})

test('the session table is bounded, and early evictions are counted', () => {
  const guard = new ReplayGuard(64)
  for (let session = 0; session < 1000; session++) guard.onProven('a', { session, seconds: 0, counter: 0 }, 0)
  assert.ok(guard.sessionsCount <= 64)
  assert.equal(guard.sessionsForgottenEarlyCount, 1000 - guard.sessionsCount)
})

test('only the recipient can decrypt a packet encrypted for it, and older builds get packets any member can decrypt', () => {
  const keys = [keyOf(1)]
  const [a, b, c] = ['a', 'b', 'c'].map((id) => new WireHarness(id, { keys })) as [
    WireHarness,
    WireHarness,
    WireHarness,
  ]
  a.receivers.set('b:1', 'b')
  a.messenger.send('b:1', [QUERY, 1, 'b'])
  a.messenger.sendReliably('b:1', [QUERY, 2, 'b'])
  a.messenger.send('older:1', [QUERY, 3, 'b'])
  const [datagram, stream, forOlder] = a.sent()
  for (const packet of [datagram!, stream!]) c.deliver('x:1', packet)
  assert.deepEqual([c.messages(), dropsOf(c)], [[], { undecryptable: 2 }])
  const unmarked = datagram!.bytes.slice()
  unmarked[2]! &= ~FLAG_RECEIVER_BOUND
  c.messenger.onDatagram('x:1', unmarked)
  assert.deepEqual(dropsOf(c), { undecryptable: 3 })
  for (const packet of [datagram!, stream!, forOlder!]) b.deliver('a:1', packet)
  assert.deepEqual(
    b.messages().map(([, number]) => number),
    [1, 2, 3],
  )
  assert.equal(forOlder!.bytes[2]! & FLAG_RECEIVER_BOUND, 0)
})
