/*
 * Tests the encoding of the consensus messages (src/mesh/replication/wire), with valid and with damaged input.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { ALL_SLOTS } from '../../../src/mesh/replication/shard-map.ts'
import { EMPTY_BATCH } from '../../../src/mesh/replication/store/batch-layout.ts'
import { PayloadSpan } from '../../../src/mesh/replication/store/payload-span.ts'
import { DescriptorDeltas } from '../../../src/mesh/replication/wire/descriptor-deltas.ts'
import { Fragments } from '../../../src/mesh/replication/wire/fragments.ts'
import { encodeMessage, MessageDecoder } from '../../../src/mesh/replication/wire/message-codec.ts'
import type { Configuration } from '../../../src/raft/descriptor.ts'
import { memberOf } from '../../../src/raft/member.ts'
import type { Append, Body, Header, Message, SyncFrame } from '../../../src/raft/messages.ts'
import { ByteReader, ByteWriter } from '../../../src/store/byte-writer.ts'
import { Prng } from '../../support/prng.ts'

const [A, B, C] = [memberOf('a', '1'), memberOf('b', 'ff'), memberOf('c', '2')]
const SHARD_ID = '0123456789abcdef'
const configuration: Configuration = {
  term: 3,
  version: 2,
  voters: [A, C],
  replacement: { outgoing: A, incoming: C },
  learners: [B],
  primary: A,
  isCommitted: true,
  committedTerm: 3,
  awaitsSecondCopy: false,
  allowsUnconfirmedWrites: true,
}
const position = { term: 3, index: 2 ** 40 }
const header: Header = { shardId: SHARD_ID, term: 3, configuration, commit: position }
const entries = [
  { kind: 'start', term: 3, index: 7 },
  { kind: 'batch', bytes: EMPTY_BATCH, term: 3, index: 8 },
] as const
const history = {
  terms: [
    { term: 1, index: 1 },
    { term: 3, index: 7 },
  ],
  lastIndex: 8,
}
const range = { start: 5, end: 2 ** 33 }
const keys = ['\0key', '\x0f\xff']

const FRAMES: SyncFrame[] = [
  { kind: 'begin', base: { history, seal: null }, history },
  { kind: 'entries', entries },
  { kind: 'digests', digests: [{ range, digest: 2 ** 50 }] },
  { kind: 'versions', versions: [{ key: keys[0]!, version: { term: 2, timestamp: 2 ** 52 } }], range },
  { kind: 'images', images: [] },
  { kind: 'chunk', chunk: { bytes: EMPTY_BATCH, keyCount: 0 } },
  { kind: 'end', digests: [] },
  { kind: 'slices', key: keys[0]!, batches: [EMPTY_BATCH, EMPTY_BATCH], isLast: true },
]

const BODIES: Body[] = [
  { type: 'append', sequence: 9, previous: position, replicatedIndex: 4, isClaim: true, entries },
  { type: 'ack', sequence: 9, position, isAccepted: true, isWhole: false },
  { type: 'withdraw' },
  { type: 'take-over' },
  { type: 'outdated' },
  {
    type: 'vote-request',
    kind: 'forced',
    isPreVote: true,
    round: 2,
    credentials: { position, keyCount: 5 },
    electorate: [A],
    gone: [B],
  },
  { type: 'vote-reply', round: 2, isGranted: true, isProvisional: true, copy: 'syncing', position },
  { type: 'catch-up', previous: position, entries },
  ...FRAMES.map((frame): Body => ({ type: 'sync', session: 1, number: 2, answered: 1, frame })),
  { type: 'sync-reply', session: 1, number: 2, result: 'aborted' },
  {
    type: 'sync-reply',
    session: 1,
    number: 2,
    result: { missingKeys: keys, differingRanges: [range], emptyRanges: [], commonIndex: 6 },
  },
  { type: 'check', round: 1, position, keys: null },
  { type: 'check-reply', round: 1, checksum: 17 },
]

const descriptor = {
  id: SHARD_ID,
  slots: ALL_SLOTS,
  epoch: 2,
  origin: { kind: 'forced', parentId: SHARD_ID, winner: A, term: 2 },
  databaseOrder: 5,
  configuration,
} as const
const ALL_DESCRIPTORS = {
  type: 'descriptors',
  descriptors: [descriptor],
  isReplyWanted: false,
  elections: [
    { id: SHARD_ID, slots: descriptor.slots, epoch: 2, position: { term: 1, index: 7 }, hasForgotten: true },
  ],
  isConflicting: false,
  forgotten: [],
} as const
const CHANGED_DESCRIPTORS = { type: 'changed-descriptors', isReplyWanted: true, historyId: SHARD_ID } as const
const MESSAGES: Message[] = [
  { ...ALL_DESCRIPTORS, isReplyWanted: true, isConflicting: true, forgotten: [B] },
  { ...CHANGED_DESCRIPTORS, descriptors: [descriptor] },
  ...BODIES.map((body): Message => ({ type: 'shard', header, body })),
]

function encode(message: Message, known?: Configuration, deltas = new DescriptorDeltas()): Buffer {
  const out = new ByteWriter()
  encodeMessage(message, known, deltas, out)
  return out.copy()
}

function decode(bytes: Buffer, own?: Configuration, deltas = new DescriptorDeltas()): Message | undefined {
  return new MessageDecoder(() => own).decode(new ByteReader(bytes, 0, bytes.length), deltas)
}

/** A decoded batch refers to the input, so batches are compared by their contents. */
function plain(message: Message | undefined): unknown {
  const replace = (_name: string, value: unknown) =>
    value instanceof PayloadSpan ? value.bytes.toString('hex', value.start, value.end) : value
  return JSON.parse(JSON.stringify(message, replace))
}

test('every message is decoded as it was sent', () => {
  for (const message of MESSAGES) assert.deepEqual(plain(decode(encode(message))), plain(message))
})

test('a decoder reuses its objects for appends and acks, and keeps nothing of an earlier message', () => {
  const decoder = new MessageDecoder(() => configuration)
  const [append, ack] = BODIES as [Append, Body]
  const results = [append, ack, { ...append, entries: [] }, append].map((body) => {
    const message: Message = { type: 'shard', header, body }
    const bytes = encode(message, configuration)
    const result = decoder.decode(new ByteReader(bytes, 0, bytes.length), new DescriptorDeltas())
    assert.deepEqual(plain(result), plain(message))
    decoder.release()
    return result
  })
  assert.equal(new Set(results).size, 1)
})

test('a configuration is left out if the receiver has it, and such a message is ignored if it does not', () => {
  const message = MESSAGES[2]!
  const short = encode(message, configuration)
  assert.ok(short.length < encode(message).length)
  assert.deepEqual(plain(decode(short, configuration)), plain(message))
  assert.equal(decode(short, { ...configuration, version: 1 }), undefined)
})

test('descriptors are sent as differences, and a receiver notices if it has missed one', () => {
  const changed = { ...descriptor, configuration: { ...configuration, version: 3 } }
  const messages = [descriptor, descriptor, changed].map(
    (only): Message => ({ ...ALL_DESCRIPTORS, descriptors: [only] }),
  )
  const [sender, receiver, restarted] = [0, 1, 2].map(() => new DescriptorDeltas())
  const [whole, unchanged, reconfigured] = messages.map((message) => encode(message, undefined, sender))
  assert.ok(unchanged!.length < 26 && reconfigured!.length < whole!.length)
  assert.deepEqual(
    [whole, unchanged, reconfigured].map((bytes) => plain(decode(bytes!, undefined, receiver))),
    messages.map(plain),
  )
  assert.equal(decode(unchanged!, undefined, restarted), undefined)
  assert.deepEqual([receiver!.isOutOfStep, restarted!.isOutOfStep], [false, true])
})

test('a message that is cut short or too long is rejected', () => {
  for (const bytes of MESSAGES.map((message) => encode(message))) {
    for (let length = 0; length < bytes.length; length++)
      assert.equal(decode(bytes.subarray(0, length)), undefined)
    assert.equal(decode(Buffer.concat([bytes, Buffer.alloc(1)])), undefined)
  }
})

test('a message whose entries or configuration are from a later term than its header is rejected', () => {
  const [append, ack] = BODIES as [Body, Body]
  assert.equal(decode(encode({ type: 'shard', header: { ...header, term: 2 }, body: ack })), undefined)
  const older = { ...header, term: 2, configuration: { ...configuration, term: 2 } }
  assert.equal(decode(encode({ type: 'shard', header: older, body: append })), undefined)
})

test('a message with changes needs descriptors, and they must not overlap', () => {
  for (const descriptors of [[], [descriptor, { ...descriptor, id: 'f'.repeat(16) }]]) {
    const message: Message = { ...CHANGED_DESCRIPTORS, descriptors }
    assert.equal(decode(encode(message)), undefined)
  }
})

test('a replacement is rejected unless it names two voters', () => {
  for (const incoming of [A, B]) {
    const replacement = { outgoing: A, incoming }
    const descriptors = [{ ...descriptor, configuration: { ...configuration, replacement } }]
    assert.equal(decode(encode({ ...ALL_DESCRIPTORS, descriptors })), undefined)
  }
})

test('terms that no election can have produced are rejected', () => {
  for (const term of [1, 2 ** 32 - 1]) {
    const descriptors = [{ ...descriptor, configuration: { ...configuration, term } }]
    assert.equal(decode(encode({ ...ALL_DESCRIPTORS, descriptors })), undefined)
  }
  const body: Body = { ...(BODIES[0] as Append), entries: [{ kind: 'start', term: 0, index: 1 }] }
  assert.equal(decode(encode({ type: 'shard', header, body })), undefined)
})

test('damaged bytes never make the decoder throw', () => {
  const prng = new Prng(1)
  for (let round = 0; round < 20_000; round++) {
    const bytes = encode(MESSAGES[round % MESSAGES.length]!)
    for (let count = 1 + prng.below(3); count > 0; count--) bytes[prng.below(bytes.length)] = prng.below(256)
    assert.doesNotThrow(() => decode(bytes, configuration))
  }
})

test('fragments are joined, and a message that has lost one is dropped without harm to the next', () => {
  const fragments = new Fragments()
  const add = (serial: number, remaining: number, isFirst: boolean, text: string): string | undefined =>
    fragments
      .add(serial, remaining, isFirst, new PayloadSpan(Buffer.from(text), 0, text.length))
      ?.bytes.toString()
  assert.deepEqual([add(1, 6, true, 'ab'), add(1, 2, false, 'ef')], [undefined, undefined])
  assert.deepEqual(
    [add(2, 5, true, 'ab'), add(2, 3, false, 'cd'), add(2, 1, false, 'e')],
    [undefined, undefined, 'abcde'],
  )
  assert.deepEqual([add(3, 2, true, 'abc'), add(4, 2 ** 40, true, 'ab')], [undefined, undefined])
})
