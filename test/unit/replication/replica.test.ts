import assert from 'node:assert/strict'
import test from 'node:test'
import { isPossibleVersion } from '../../../src/store/hybrid-logical-clock.ts'
import { Prng } from '../../support/prng.ts'
import { dump } from '../commands/effect-pair.ts'
import { type Owner, ReplicaHarness, removalOf, slotOfKey } from './replica-harness.ts'

const NOWHERE = (): boolean => false

/** A primary, and a replica that has missed the first write to the list. */
function behind(): { harness: ReplicaHarness; primary: Owner; replica: Owner } {
  const harness = new ReplicaHarness(2)
  const [primary, replica] = harness.owners as [Owner, Owner]
  primary.effectsOf('RPUSH l a')
  return { harness, primary, replica }
}

test('effects of the primary are applied, and acknowledged up to their batch', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const first = replica.applyEffects({ number: 4, bytes: primary.effectsOf('SET k v') })
  const second = replica.applyEffects({ number: 9, previous: 4, bytes: primary.effectsOf('APPEND k w') })
  assert.deepEqual([first.applied, second.applied], [1, 1])
  assert.deepEqual(dump(replica.space), dump(primary.space))
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0'), {
    upTo: 9,
    waiting: [],
    refusals: [],
    lost: [],
  })
  assert.equal(replica.replica.acknowledgementFor('owner-5').upTo, 0)
})

test('a gap fetches the full entry once, and its batch waits for it', () => {
  const { primary, replica } = behind()
  const result = replica.applyEffects({ number: 1, bytes: primary.effectsOf('RPUSH l b') })
  assert.deepEqual([result.applied, result.waiting, result.refusals], [0, 1, []])
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('RPUSH l c') })
  replica.applyEffects({ number: 3, previous: 2, bytes: primary.effectsOf('SET other v') })
  assert.equal(replica.requests.length, 1)
  assert.deepEqual([replica.requests[0]!.owner, replica.requests[0]!.slot], ['owner-0', slotOfKey('l')])
  const before = replica.replica.acknowledgementFor('owner-0')
  assert.deepEqual([before.upTo, before.waiting], [3, [1, 2]])
  assert.deepEqual(replica.acknowledged, [])
  replica.onPulled(primary.entryOf('l'))
  assert.deepEqual(replica.acknowledged, ['owner-0'])
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').waiting, [])
  assert.deepEqual(dump(replica.space), dump(primary.space))
  assert.deepEqual([replica.replica.pulls.size, replica.replica.counters.pulls], [0, 1])
})

test('a batch is acknowledged once it has arrived and no effect up to it is pending or refused', () => {
  const { primary, replica } = behind()
  const has = (batch: number): boolean => replica.replica.hasApplied('owner-0', batch)
  assert.equal(has(1), false, 'nothing has come')
  replica.applyEffects({ number: 1, bytes: primary.effectsOf('RPUSH l b') })
  assert.equal(has(1), false, 'it waits for the whole entry')
  replica.onPulled(primary.entryOf('l'))
  assert.deepEqual([has(1), has(2)], [true, false])
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('SET k v') }, NOWHERE)
  assert.equal(has(2), false, 'it was refused')
  replica.applyEffects({ number: 3, previous: 2, floor: 3, bytes: primary.effectsOf('SET k w') })
  assert.equal(has(3), true)
  replica.applyEffects({ number: 5, previous: 4, floor: 3, bytes: primary.effectsOf('SET k x') })
  assert.equal(has(5), false, 'one between was lost')
})

test('a fetched entry older than waiting effects fills the part it covers, and the rest is fetched again', () => {
  const { primary, replica } = behind()
  replica.applyEffects({ number: 1, bytes: primary.effectsOf('RPUSH l b') })
  const reply = primary.entryOf('l')
  // This effect overtakes the reply.
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('RPUSH l c') })
  replica.onPulled(reply)
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').waiting, [2])
  assert.equal(replica.requests.length, 1)
  replica.onPulled(primary.entryOf('l'))
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').waiting, [])
  assert.deepEqual(dump(replica.space), dump(primary.space))
})

test('a pull that fails or always returns an older entry ends as a refused gap, never as an acknowledgement', () => {
  const { primary, replica } = behind()
  replica.applyEffects({ number: 1, bytes: primary.effectsOf('RPUSH l b') })
  replica.onPulled(null)
  const old = primary.entryOf('l')
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('RPUSH other a') })
  primary.effectsOf('RPUSH l x')
  replica.applyEffects({ number: 3, previous: 2, bytes: primary.effectsOf('RPUSH l c') })
  let tries = 0
  for (; replica.requests.length > 0; tries++) replica.onPulled(old)
  assert.equal(tries, replica.replica.pulls.limits.attemptsMax)
  const { waiting, refusals } = replica.replica.acknowledgementFor('owner-0')
  assert.deepEqual(waiting, [])
  assert.deepEqual(
    refusals.map(({ batch, index, reason, key }) => [batch, index, reason, key.toString()]),
    [
      [1, 0, 'gap', 'l'],
      [3, 0, 'gap', 'l'],
    ],
  )
  assert.equal(replica.replica.pulls.waitCount, 0)
})

test('a full entry that arrives by another path also closes the gap', () => {
  const { primary, replica } = behind()
  replica.applyEffects({ number: 1, bytes: primary.effectsOf('RPUSH l b') })
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('SET l now-a-string') })
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').waiting, [])
  replica.onPulled(primary.entryOf('l'))
  assert.deepEqual(dump(replica.space), dump(primary.space))
  const again = behind()
  again.replica.applyEffects({ number: 1, bytes: again.primary.effectsOf('RPUSH l b') })
  again.replica.replica.onTransfer(again.primary.entryOf('l'), again.harness.nowMs)
  assert.deepEqual(again.replica.acknowledged, ['owner-0'])
  assert.deepEqual(again.replica.replica.acknowledgementFor('owner-0').waiting, [])
})

test('if a key has expired on the primary, the replica drops its older value too', () => {
  const { harness, primary, replica } = behind()
  replica.replica.onTransfer(primary.entryOf('l'), harness.nowMs)
  primary.effectsOf('RPUSH l missed')
  const bytes = primary.effectsOf('RPUSH l b')
  primary.effectsOf('PEXPIRE l 5')
  replica.applyEffects({ number: 1, bytes })
  harness.nowMs += 5
  assert.equal(primary.entryOf('l').length, 0)
  replica.onPulled(primary.entryOf('l'))
  assert.equal(replica.lookup('l').presence, 'tombstone')
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').waiting, [])
})

test('an expiry is recorded with or without an older local value, and purged when the primary purges it', () => {
  const harness = new ReplicaHarness(3)
  const [notifier, holder, newcomer] = harness.owners as [Owner, Owner, Owner]
  for (const { tombstones } of harness.owners) tombstones.keepsExpired = true
  holder.applyEffects({ bytes: notifier.effectsOf('SET k old') })
  notifier.run('SET k new PX 1000')
  harness.nowMs += 2000
  const end = notifier.entryOf('k')
  harness.nowMs += 40_000
  for (const owner of [holder, newcomer]) {
    assert.equal(owner.replica.onTransfer(end, owner.nowMs).applied, 1)
    assert.equal(owner.lookup('k').presence, 'tombstone')
    assert.equal(owner.lookup('k').version, notifier.lookup('k').version)
    assert.equal(
      owner.tombstones.collect(owner.nowMs, 4 * 3_600_000, 1e6, () => true),
      1,
    )
  }
})

test('after a primary change, the new primary is queried if the former one does not reply', () => {
  const harness = new ReplicaHarness(3)
  const [old, young, replica] = harness.owners as [Owner, Owner, Owner]
  old.effectsOf('RPUSH l a')
  young.replica.onTransfer(old.entryOf('l'), harness.nowMs)
  replica.applyEffects({ bytes: old.effectsOf('RPUSH l b') })
  young.replica.onTransfer(old.entryOf('l'), harness.nowMs)
  replica.applyEffects({ sender: 'owner-1', bytes: young.effectsOf('RPUSH l c') })
  assert.deepEqual(
    replica.requests.map(({ owner }) => owner),
    ['owner-0'],
  )
  replica.onPulled(null)
  assert.deepEqual(
    replica.requests.map(({ owner }) => owner),
    ['owner-1'],
  )
  replica.onPulled(young.entryOf('l'))
  assert.deepEqual(replica.acknowledged.sort(), ['owner-0', 'owner-1'])
  assert.deepEqual(dump(replica.space), dump(young.space))
})

test('effects of a node that is not the primary of a slot are refused for that slot only', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const bytes = primary.effectsOf('MSET a 1 b 2')
  const result = replica.applyEffects({ bytes }, (slot) => slot === slotOfKey('b'))
  assert.equal(result.applied, 1)
  assert.deepEqual(
    result.refusals.map(({ index, slot, key, reason }) => [index, slot, key.toString(), reason]),
    [[0, slotOfKey('a'), 'a', 'outranked']],
  )
  assert.deepEqual([replica.lookup('a').presence, replica.lookup('b').presence], ['nothing', 'entry'])
})

test('an effect older than the local entry or tombstone is refused as behind', () => {
  const { owners } = new ReplicaHarness(3)
  const [primary, other, replica] = owners as [Owner, Owner, Owner]
  const old = [
    primary.effectsOf('SET k old'),
    primary.effectsOf('APPEND k er'),
    primary.effectsOf('SET gone v'),
  ]
  other.space.hlc.observe(primary.space.hlc.last)
  replica.applyEffects({ sender: 'owner-1', bytes: other.effectsOf('SET k new') })
  other.effectsOf('SET gone x')
  replica.applyEffects({ sender: 'owner-1', number: 2, previous: 1, bytes: other.effectsOf('DEL gone') })
  const result = replica.applyEffects({ bytes: Buffer.concat(old) })
  assert.deepEqual(
    result.refusals.map(({ reason, key }) => `${reason} ${key.toString()}`),
    ['ahead k', 'ahead k', 'ahead gone'],
  )
  assert.equal(replica.run('GET k'), '$3\r\nnew\r\n')
  assert.equal(replica.run('EXISTS gone'), ':0\r\n')
})

test('a malformed effect is refused with all effects after it, and does no harm', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const good = primary.effectsOf('SET k v')
  const result = replica.applyEffects({ bytes: Buffer.concat([good, Buffer.from([9, 9, 9]), good]) })
  assert.equal(result.applied, 1)
  assert.deepEqual(
    result.refusals.map(({ index, slot, reason }) => [index, slot, reason]),
    [[1, -1, 'broken']],
  )
  const random = new Prng(3)
  const bytes = Buffer.concat([good, primary.effectsOf('RPUSH l a b'), primary.effectsOf('DEL k')])
  for (let round = 0; round < 500; round++) {
    const changed = Buffer.from(bytes)
    changed[random.below(changed.length)]! ^= 1 << random.below(8)
    replica.applyEffects({ number: round + 2, previous: round + 1, bytes: changed })
    replica.replica.onTransfer(changed.subarray(0, random.below(changed.length)), primary.nowMs)
    while (replica.requests.length > 0) replica.onPulled(random.bytes(random.below(60)))
  }
  assert.equal(replica.replica.pulls.waitCount, 0)
  assert.ok(isPossibleVersion(replica.space.hlc.last))
})

test('effects with a base version are never mistaken for full entries', () => {
  const { harness, primary, replica } = behind()
  const { refusals } = replica.replica.onTransfer(primary.effectsOf('RPUSH l b'), harness.nowMs)
  assert.deepEqual(
    refusals.map(({ reason }) => reason),
    ['broken'],
  )
})

test('a version is accepted regardless of the replica clock, unless no clock could have produced it', () => {
  const harness = new ReplicaHarness(2)
  const [primary, replica] = harness.owners as [Owner, Owner]
  const impossible = Number.MAX_SAFE_INTEGER
  const result = replica.applyEffects({ bytes: removalOf('k', impossible, 1) })
  assert.deepEqual(
    result.refusals.map(({ reason }) => reason),
    ['skewed'],
  )
  assert.ok(!replica.replica.onFlush(-1, impossible, harness.nowMs))
  assert.deepEqual([replica.space.hlc.last, replica.lookup('k').presence], [0, 'nothing'])
  primary.skewMs = 200 * 365 * 86_400_000
  assert.equal(replica.applyEffects({ number: 2, bytes: primary.effectsOf('SET k v') }).applied, 1)
  assert.ok(replica.replica.onFlush(-1, primary.space.hlc.last, harness.nowMs))
})

test('missing batches are reported as lost until the sender no longer waits for them', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  replica.applyEffects({ number: 2, bytes: primary.effectsOf('SET a 1') })
  primary.effectsOf('SET b 1')
  primary.effectsOf('SET c 1')
  replica.applyEffects({ number: 9, previous: 7, bytes: primary.effectsOf('SET d 1') })
  const { upTo, lost } = replica.replica.acknowledgementFor('owner-0')
  assert.deepEqual([upTo, lost], [9, [{ after: 2, upTo: 7 }]])
  replica.applyEffects({ number: 12, previous: 9, bytes: primary.effectsOf('SET e 1') })
  assert.equal(replica.replica.acknowledgementFor('owner-0').lost.length, 1)
  replica.applyEffects({ number: 15, previous: 12, floor: 8, bytes: primary.effectsOf('SET f 1') })
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').lost, [])
  // A new link starts a new sequence: the sender knows which batches it sent over the old one.
  replica.applyEffects({ number: 30, previous: 0, bytes: primary.effectsOf('SET g 1') })
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0').lost, [])
  assert.equal(replica.replica.counters.lostBatches, 1)
})

test('a duplicate batch changes nothing and is never acknowledged beyond what was applied', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const first = Buffer.concat([primary.effectsOf('SET k v'), primary.effectsOf('RPUSH l a')])
  const second = primary.effectsOf('RPUSH l b')
  for (let i = 0; i < 2; i++) assert.equal(replica.applyEffects({ number: 1, bytes: first }).applied, 2)
  replica.applyEffects({ number: 2, previous: 1, bytes: second })
  const before = dump(replica.space)
  // The local entry builds on the effect, so the primary is not told that it was deposed.
  assert.deepEqual(replica.applyEffects({ number: 1, previous: 0, bytes: first }).refusals, [])
  assert.deepEqual(dump(replica.space), before)
})

test('an effect overtaken by a repair is acknowledged, because the local entry includes it', () => {
  const { owners, nowMs } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const effects = ['SADD s a', 'SADD s b', 'DEL s'].map((request) => primary.effectsOf(request))
  replica.replica.onTransfer(primary.entryOf('s'), nowMs)
  for (const [at, bytes] of effects.entries())
    assert.deepEqual(replica.applyEffects({ number: at + 1, previous: at, bytes }).refusals, [])
  assert.equal(replica.lookup('s').presence, 'tombstone')
})

test('a restarted owner acknowledges nothing until it has recovered its promises', () => {
  for (const promisedTerm of [0, 9]) {
    const { owners } = new ReplicaHarness(2)
    const [primary, replica] = owners as [Owner, Owner]
    replica.isInformed = false
    const bytes = primary.effectsOf('SET k v')
    replica.applyEffects({ number: 1, bytes })
    replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('SET k w') })
    assert.equal(replica.run('GET k'), '$1\r\nw\r\n', 'it holds the effects')
    assert.equal(replica.replica.acknowledgementFor('owner-0').upTo, 0)
    replica.replica.onInformed(slotOfKey('k'), promisedTerm)
    const later = replica.replica.acknowledgementFor('owner-0')
    assert.deepEqual([later.upTo, later.lost], [2, promisedTerm === 0 ? [] : [{ after: 0, upTo: 2 }]])
  }
})

test('above its limits the replica refuses effects, or reports whole batches as lost', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const { pulls, limits } = replica.replica
  pulls.limits.pullsMax = 2
  pulls.limits.waitsMax = 3
  limits.exceptionsMax = 2
  for (const key of ['a', 'b', 'c']) primary.effectsOf(`RPUSH ${key} x`)
  let number = 0
  const push = (key: string): string[] => {
    const bytes = primary.effectsOf(`RPUSH ${key} y`)
    const { refusals } = replica.applyEffects({ number: number + 1, previous: number, bytes })
    number++
    return refusals.map(({ reason }) => reason)
  }
  assert.deepEqual([push('a'), push('b')], [[], []])
  assert.deepEqual(push('c'), ['gap'], 'a third key to ask for')
  assert.deepEqual(push('a'), [])
  assert.deepEqual(push('a'), ['gap'], 'a fourth effect to wait')
  for (let i = 0; i < 3; i++) push('c')
  const { refusals, lost } = replica.replica.acknowledgementFor('owner-0')
  assert.equal(refusals.length, 2)
  assert.deepEqual(lost, [{ after: 5, upTo: 8 }])
})

test('acknowledgment exceptions over the limit are merged into larger ranges, never omitted', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  replica.replica.limits.exceptionsMax = 3
  const bytes = primary.effectsOf('SET k v')
  const refused: number[] = []
  const random = new Prng(8)
  for (let number = 1; number <= 200; number++) {
    const isRefused = random.chance(0.3)
    if (isRefused) refused.push(number)
    replica.applyEffects({ number, previous: number - 1, bytes }, () => !isRefused)
  }
  const { upTo, refusals, lost } = replica.replica.acknowledgementFor('owner-0')
  assert.equal(upTo, 200)
  assert.ok(refusals.length <= 3 && lost.length <= 3)
  for (const number of refused) {
    const isNotified =
      refusals.some(({ batch }) => batch === number) ||
      lost.some((range) => number > range.after && number <= range.upTo)
    assert.ok(isNotified, `batch ${number} counts as applied`)
  }
})

test('a flush reported by another node removes what it covers and keeps newer entries', () => {
  const harness = new ReplicaHarness(2)
  const [primary, replica] = harness.owners as [Owner, Owner]
  const put = primary.effectsOf('SET old v')
  replica.applyEffects({ bytes: put })
  primary.run('FLUSHALL')
  const version = primary.tombstones.flushVersion[0]!
  harness.nowMs += 10
  replica.run('SET new v')
  assert.ok(replica.replica.onFlush(-1, version, harness.nowMs))
  assert.deepEqual([replica.run('EXISTS old'), replica.run('EXISTS new')], [':0\r\n', ':1\r\n'])
  assert.equal(replica.tombstones.count, 0)
  // Entries covered by the flush stay removed, even if another owner still has them.
  assert.equal(replica.applyEffects({ number: 2, bytes: put }).refusals[0]!.reason, 'flushed')
  primary.run('SET k v')
  replica.run('FLUSHALL')
  assert.ok(primary.replica.onFlush(-1, replica.tombstones.flushVersion[0]!, harness.nowMs))
  assert.equal(primary.run('DBSIZE'), ':0\r\n')
  primary.run('SET k v')
  assert.ok(primary.space.newVersion > replica.tombstones.flushVersion[0]!)
})

test('a replayed effect wakes no blocked client, but touches watched keys', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  replica.run('WATCH l')
  replica.space.watcherCount++
  let isWoken = false
  const { observer } = replica.space
  observer!.onChanged = () => {
    isWoken = true
  }
  replica.applyEffects({ bytes: primary.effectsOf('RPUSH l a') })
  assert.ok(!isWoken)
  assert.equal(replica.space.observer, observer)
  replica.run('MULTI')
  replica.run('LLEN l')
  assert.equal(replica.run('EXEC'), '*-1\r\n')
})

test('a collection can be replaced whatever the names of adjacent keys are', () => {
  const { harness, primary, replica } = behind()
  replica.replica.onTransfer(primary.entryOf('l'), harness.nowMs)
  replica.run('SET l\0staging v')
  primary.effectsOf('RPUSH l b')
  assert.equal(replica.replica.onTransfer(primary.entryOf('l'), harness.nowMs).applied, 1)
  assert.equal(replica.run('LLEN l'), ':2\r\n')
  assert.equal(replica.run('DBSIZE'), ':2\r\n')
  assert.equal(replica.tombstones.count, 0)
})

test('a removed sender gets no acknowledgments', () => {
  const { primary, replica } = behind()
  replica.applyEffects({ number: 7, bytes: primary.effectsOf('RPUSH l b') }, NOWHERE)
  replica.replica.forget('owner-0')
  assert.deepEqual(replica.replica.acknowledgementFor('owner-0'), {
    upTo: 0,
    waiting: [],
    refusals: [],
    lost: [],
  })
})
