import assert from 'node:assert/strict'
import test from 'node:test'
import type { Message } from '../../../gossip/messages.ts'
import { RATE_LIMITS } from '../../../gossip/wire/rate-limit.ts'
import { MESSENGER_LIMITS } from '../../../gossip/wire/wire-ports.ts'
import { sized } from '../../support/thorough.ts'
import { droppedCount, dropsOf, keyOf, LIST, NOTE, QUERY, rngOf, SAY, WireHarness } from './wire-harness.ts'

/** Limits high enough that no packet is dropped before it is parsed. */
const UNRATED = {
  ...MESSENGER_LIMITS,
  rates: {
    ...RATE_LIMITS,
    perSourcePerSecond: 1e9,
    perSourceBurst: 1e9,
    perSecond: 1e9,
    unknownPeerPacketsPerSecond: 1e9,
  },
}

const seed = Number(process.env.SEED ?? Date.now() % 2 ** 31)

type Rng = () => number

/** Every way to corrupt a packet, each on a copy. */
const CORRUPTIONS: readonly ((good: Uint8Array, rng: Rng) => Uint8Array)[] = [
  (_good, rng) => junk(rng() % 200, rng),
  (_good, rng) => junk(rng() % 1600, rng),
  (good, rng) => junkBehind(good, 2, rng),
  (good, rng) => junkBehind(good, 12, rng),
  (good, rng) => junkBehind(good, 14, rng),
  (good, rng) => good.slice(0, rng() % good.length),
  (good, rng) => Uint8Array.from([...good, ...junk((rng() % 8) + 1, rng)]),
  (good, rng) => flipped(good, 1, rng),
  (good, rng) => flipped(good, (rng() % 16) + 1, rng),
  (good, rng) => spliced(good, rng),
]

function junk(length: number, rng: Rng): Uint8Array {
  const bytes = new Uint8Array(length)
  for (let at = 0; at < length; at++) bytes[at] = rng() >>> 11
  return bytes
}

function junkBehind(good: Uint8Array, keptBytes: number, rng: Rng): Uint8Array {
  const bytes = junk(keptBytes + (rng() % 80), rng)
  bytes.set(good.subarray(0, Math.min(keptBytes, bytes.length)))
  return bytes
}

function flipped(good: Uint8Array, count: number, rng: Rng): Uint8Array {
  const bytes = good.slice()
  for (let flip = 0; flip < count; flip++) bytes[rng() % bytes.length]! ^= 1 << (rng() & 7)
  return isSame(bytes, good) ? junk(40, rng) : bytes
}

/** Copies some of its bytes to another position. */
function spliced(good: Uint8Array, rng: Rng): Uint8Array {
  const bytes = good.slice()
  const from = rng() % bytes.length
  bytes.copyWithin(rng() % bytes.length, from, from + (rng() % 20))
  return isSame(bytes, good) ? junk(40, rng) : bytes
}

function isSame(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at])
}

function anyMessage(rng: Rng): Message {
  switch (rng() % 4) {
    case 0:
      return [QUERY, rng() >>> 0, 'b']
    case 1:
      return [SAY, junk(rng() % 60, rng)]
    case 2:
      return [NOTE, 'name', rng() * 1024]
    default:
      return [LIST, [rng() >>> 0, rng() & 0xff, 0]]
  }
}

test('junk, truncated, altered, replayed and wrong-key packets are all dropped and counted', (t) => {
  t.diagnostic(`SEED=${seed}`)
  const rng = rngOf(seed)
  const receiver = new WireHarness('b', { keys: [keyOf(1), keyOf(2)], limits: UNRATED })
  const honest = new WireHarness('a', { keys: [keyOf(1)] })
  const foreign = ['a', 'x', 'y'].map((id, at) => new WireHarness(id, { keys: [keyOf(50 + at)] }))
  const plain = new WireHarness('a')
  const replays: Uint8Array[] = []
  let [fedCount, honestCount] = [0, 0]
  const feed = (bytes: Uint8Array) => {
    fedCount++
    receiver.messenger.onDatagram('10.0.0.1:7946', bytes)
  }

  // The first packet and its handshake.
  receiver.deliver('10.0.0.1:7946', honest.packetOf(anyMessage(rng)))
  receiver.messages()
  ;[fedCount, honestCount] = [2, 1]

  while (fedCount < sized(100_000, 1_000_000)) {
    receiver.nowMs += 1
    honest.nowMs += 1
    const message = anyMessage(rng)
    const good = honest.packetOf(message).bytes
    for (let count = 0; count < 60; count++) feed(CORRUPTIONS[rng() % CORRUPTIONS.length]!(good, rng))
    feed(foreign[rng() % foreign.length]!.packetOf(message).bytes)
    feed(plain.packetOf(message).bytes)
    if (replays.length > 0) for (let count = 0; count < 4; count++) feed(replays[rng() % replays.length]!)
    assert.equal(receiver.received.length, 0, `SEED=${seed}: something was heard that nobody said`)

    feed(good)
    assert.deepEqual(receiver.messages(), [message])
    honestCount++
    if (replays.length < 3000) replays.push(good)
    else replays[rng() % replays.length] = good
  }

  const { counters } = receiver.messenger
  assert.equal(counters.datagramsReceived, fedCount)
  assert.equal(counters.packetsOpened, honestCount)
  assert.equal(droppedCount(counters) + counters.packetsOpened + counters.handshakesReceived, fedCount)
  for (const reason of ['oversize', 'magic', 'label', 'header', 'unencrypted', 'undecryptable', 'replayed'])
    assert.ok((dropsOf(receiver)[reason] ?? 0) > 0, reason)
  assert.deepEqual(receiver.sent(), [])
  t.diagnostic(JSON.stringify(dropsOf(receiver)))
})

test('corrupted plaintext packets and frames never throw, and only registered messages are delivered', (t) => {
  t.diagnostic(`SEED=${seed}`)
  const rng = rngOf(seed ^ 0x5bd1e995)
  const receiver = new WireHarness('b', { limits: UNRATED })
  const honest = new WireHarness('a')
  let fedCount = 0
  while (fedCount < 300_000) {
    honest.messenger.sendPacked('b:1', [anyMessage(rng), anyMessage(rng)])
    const { bytes } = honest.sent()[0]!
    for (let count = 0; count < 50; count++) {
      const spoiled = CORRUPTIONS[rng() % CORRUPTIONS.length]!(bytes, rng)
      fedCount++
      if (count % 5 > 0) {
        receiver.messenger.onDatagram('10.0.0.1:1', spoiled)
      } else {
        if (spoiled.length > 2) spoiled[2] = 2
        receiver.messenger.onStream('10.0.0.1:1', spoiled)
      }
    }
    for (const message of receiver.messages())
      assert.ok(message.length === (message[0] >= SAY && message[0] !== NOTE ? 2 : 3))
  }
  const { counters } = receiver.messenger
  assert.equal(counters.datagramsReceived + counters.streamsReceived, fedCount)
  assert.equal(droppedCount(counters) + counters.packetsOpened, fedCount)
  assert.ok(counters.dropped.decode > 10_000)
  t.diagnostic(JSON.stringify(dropsOf(receiver)))
})
