/* Tests the components of the reply cache in isolation. test/system/simulation/edge/cached-reads.test.ts tests them in a mesh. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Args, ReplyWriter, SlabPool } from '../../../../resp/index.ts'
import {
  endTrailer,
  lifetimeAt,
  NO_EXPIRY,
  trailerStartOf,
  writeLifetime,
} from '../../../../src/mesh/routing/reply-cache/fill-trailer.ts'
import { ReplyTable } from '../../../../src/mesh/routing/reply-cache/reply-table.ts'
import { Subscription } from '../../../../src/mesh/routing/reply-cache/subscription.ts'
import { TrackedKeys } from '../../../../src/mesh/routing/reply-cache/tracked-keys.ts'
import { ANY_PROOF } from '../../../../src/redis/session/sync-tokens.ts'
import { TRUSTED, type User } from '../../../../src/redis/users/user.ts'
import { instantOf } from '../../../../src/runtime/scheduling/instant.ts'
import { hashOf } from '../../../../src/store/index/hash-slot.ts'
import { type Callback, EMPTY_BODY, PeerReply } from '../../../../src/transport/link-ports.ts'

const SECRET = { key0: 1, key1: 2 }
const BOUND_MS = 900

function spanOf(text: string): [Buffer, number, number] {
  return [Buffer.from(text), 0, text.length]
}

function createSubscription() {
  const time = { monotonicMs: 1, wallMs: 1 }
  const timers: (() => void)[] = []
  const requests: Callback[] = []
  const clock = {
    monotonicMs: () => time.monotonicMs,
    wallMs: () => time.wallMs,
    after: (_delayMs: number, run: () => void) => void timers.push(run),
  }
  const subscription = new Subscription('primary', {
    clock,
    pool: {
      isUp: () => true,
      request: (_id, _verb, _fields, _body, _deadlineMs, callback) =>
        void requests.push(callback as Callback),
    },
    random32: () => 0,
    cache: { maxStalenessMs: BOUND_MS, proofStart: (requested) => requested },
  })
  const grant = (): void => {
    const reply = new PeerReply()
    reply.set(1, [false], EMPTY_BODY, 0, 0)
    requests.shift()!(reply)
  }
  const isFresh = (afterMs = ANY_PROOF): boolean => subscription.isFresh(instantOf(clock), afterMs)
  return { grant, isFresh, requests, subscription, time, timers }
}

function createTable(bytesMax = 2 ** 20) {
  const { subscription } = createSubscription()
  const table = new ReplyTable(SECRET)
  table.limits.bytesMax = bytesMax
  const reserve = (args: string[], variant = 0) =>
    table.reserve(subscription, variant, Args.from('READ', ...args), 1, args.length)
  const find = (args: string[], variant = 0) =>
    table.find(variant, Args.from('READ', ...args), 1, args.length)
  const put = (args: string[], reply: string, variant = 0) =>
    table.fill(reserve(args, variant), ...spanOf(reply), null)
  const get = (args: string[], variant = 0) => find(args, variant)?.copyReply().toString()
  return { find, get, put, reserve, table }
}

function createTrackedKeys(bytesMax = 2 ** 20) {
  const sent: string[] = []
  const keys = new TrackedKeys<{ id: string; hasEnded: boolean; user: User }>(SECRET, ({ id }, { name }) =>
    sent.push(`${id} ${name}`),
  )
  keys.limits.bytesMax = bytesMax
  return {
    keys,
    sent,
    a: { id: 'a', hasEnded: false, user: TRUSTED },
    b: { id: 'b', hasEnded: false, user: TRUSTED },
  }
}

function findCollision(): [string, string] {
  const names = new Map<number, string>()
  for (let number = 1_000_000; ; number++) {
    const name = String(number)
    const hash = hashOf(SECRET, ...spanOf(name))
    if (names.has(hash)) return [names.get(hash)!, name]
    names.set(hash, name)
  }
}

test('an invalidation removes all entries of its key and frees their memory', () => {
  const { find, get, put, table } = createTable()
  put([''], 'empty key')
  const { bytes } = table
  put(['k'], 'first')
  put(['k'], 'second', 1)
  put(['k', 'field'], 'x'.repeat(40_000))
  assert.deepEqual([get(['k']), get(['k'], 1), get(['k', 'field'])?.length], ['first', 'second', 40_000])
  assert.equal(get(['k\r\n$5\r\nfield']), undefined)
  table.remove(find(['k'], 1)!)
  table.invalidateKey(...spanOf('k'))
  assert.deepEqual([table.bytes, table.filledCount, get([''])], [bytes, 1, 'empty key'])
})

test('the invalidation of a field removes only the replies that have read it', () => {
  const { subscription } = createSubscription()
  const { get, put, table } = createTable()
  const reads = [
    ['h', 'a'],
    ['h', 'a', 'b', 'a'],
    ['h', 'b'],
    ['other', 'a'],
  ]
  for (const args of reads)
    table.fill(
      table.reserve(subscription, 0, Args.from('READ', ...args), 1, args.length, true),
      ...spanOf('v'),
      null,
    )
  put(['h'], 'whole')
  const cached = (): string[] => [...reads, ['h']].filter((args) => get(args)).map((args) => args.join(' '))
  table.invalidateField(Buffer.from('ha'), 0, 1, 1, 2)
  assert.deepEqual(cached(), ['h b', 'other a', 'h'])
  table.invalidateKey(...spanOf('h'))
  assert.deepEqual(cached(), ['h b', 'other a'])
  for (const key of ['h', 'other']) table.invalidateAllFields(...spanOf(key))
  assert.deepEqual([cached(), table.bytes], [[], 0])
})

test('a reply is dropped if its placeholder was removed, even if a new one exists', () => {
  const { find, reserve, table } = createTable()
  for (const remove of [
    () => table.invalidateKey(...spanOf('k')),
    () => table.clear(),
    () => table.release(),
  ]) {
    const overtaken = reserve(['k'])
    remove()
    reserve(['k'])
    table.fill(overtaken, ...spanOf('old'), null)
    assert.equal(find(['k'])!.isFilled, false)
  }
})

test('entries and placeholders stay within the limit, and a scan does not evict a hot entry', () => {
  const { find, get, put, reserve, table } = createTable(65_536)
  put(['hot'], 'value')
  for (let number = 0; number < 3000; number++) {
    find(['hot'])!.wasHit = true
    reserve([`unfilled:${number}`])
    put([`key:${number}`], 'x'.repeat(number + 1))
    assert.ok(table.bytes <= table.limits.bytesMax)
  }
  put(['too large'], 'x'.repeat(65_536))
  assert.equal(get(['hot']), 'value')
})

test("keys with the same hash never get each other's replies or invalidations", () => {
  const [first, second] = findCollision()
  const { get, put } = createTable()
  put([first], 'first')
  assert.equal(get([second]), undefined)
  put([second], 'second')
  assert.deepEqual([get([first]), get([second])], [undefined, 'second'])

  const { a, b, keys, sent } = createTrackedKeys()
  keys.add(a, ...spanOf(first))
  keys.add(b, ...spanOf(second))
  keys.onChanged(0, ...spanOf(first), null)
  assert.deepEqual(sent, [`a ${first}`, `b ${second}`])
})

test('a tracked key is invalidated once for each reader', () => {
  const { a, b, keys, sent } = createTrackedKeys()
  for (const reader of [a, b, a, { id: 'ended', hasEnded: true, user: TRUSTED }])
    keys.add(reader, ...spanOf('k'))
  keys.onChanged(0, ...spanOf('k'), null)
  keys.onChanged(0, ...spanOf('k'), null)
  assert.deepEqual([sent, keys.bytes], [['a k', 'b k'], 0])
})

test('a full tracking table invalidates the keys that it drops', () => {
  const { a, keys, sent } = createTrackedKeys(4096)
  for (let number = 0; number < 1000; number++) keys.add(a, ...spanOf(`key:${number}`))
  assert.ok(keys.bytes <= 4096)
  assert.deepEqual([sent[0], sent.length + keys.count], ['a key:0', 1000])
})

test('a trailer carries the lifetime of each key, and a missing or malformed one is ignored', () => {
  const writer = new ReplyWriter(new SlabPool())
  writer.bulkText('\0\0\0')
  const replyEnd = writer.length
  assert.equal(trailerStartOf(writer.bytes, 0, replyEnd), replyEnd)
  writeLifetime(7, writer)
  writeLifetime(NO_EXPIRY, writer)
  endTrailer(2, writer)
  const { bytes, length } = writer
  assert.equal(trailerStartOf(bytes, 0, length), replyEnd)
  assert.deepEqual(
    [0, 1, 2].map((index) => lifetimeAt(bytes, replyEnd, length, index)),
    [7, NO_EXPIRY, 0],
  )
  assert.equal(trailerStartOf(bytes, replyEnd + 1, length), length)
})

for (const clock of ['monotonicMs', 'wallMs'] as const) {
  test(`a proof ages from its request, even if only ${clock} advances`, () => {
    const { grant, isFresh, subscription, time } = createSubscription()
    subscription.demandProof(ANY_PROOF)
    time[clock] += BOUND_MS / 2
    grant()
    assert.equal(isFresh(), true)
    time[clock] += BOUND_MS / 2
    assert.equal(isFresh(), false)
  })
}

test('a proof that was requested before a suspension does not end it', () => {
  const { grant, isFresh, subscription } = createSubscription()
  subscription.demandProof(ANY_PROOF)
  subscription.suspend()
  subscription.demandProof(ANY_PROOF)
  grant()
  assert.equal(isFresh(), false)
  grant()
  assert.equal(isFresh(), true)
})

test('any number of demands cost one proof per round trip', () => {
  const { grant, isFresh, requests, subscription, time } = createSubscription()
  for (let count = 0; count < 100; count++) subscription.demandProof(time.monotonicMs++)
  assert.equal(requests.length, 1)
  grant()
  assert.equal(isFresh(100), false)
  grant()
  assert.deepEqual([isFresh(100), requests.length], [true, 0])
})

test('requests to a silent primary do not pile up, and renewals end without reads', () => {
  const { requests, subscription, time, timers } = createSubscription()
  subscription.mayHaveEntries = true
  subscription.onRead()
  for (let second = 0; second < 70; second++) {
    time.monotonicMs += 1000
    timers.shift()?.()
  }
  assert.deepEqual([requests.length, timers.length, subscription.isActive], [4, 0, false])
})
