/*
 * Regression tests for bugs in the predecessor (peers-and-rules 1.1.8). Each test checks the correct behavior, then
 * shows that the buggy rule fails on the same history, which proves that the history can detect the bug.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { decide, type Incoming, type LocalState } from '../../../src/store/conflict-rule.ts'
import { type Owner, ReplicaHarness, slotOfKey } from './replica-harness.ts'

type Rule = (incoming: Incoming, version: number, here: LocalState, hereVersion: number) => boolean

interface Write {
  incoming: 'put' | 'remove'
  value: string
  version: number
}

const OURS: Rule = (incoming, version, here, hereVersion) =>
  decide(incoming, 0, 0, version, 1, here, hereVersion, hereVersion === 0 ? 0 : 1) === 'apply'

/** Returns the final state of a single-key replica that applies `rule`. `keepsRemovals` models tombstones. */
function finalState(writes: readonly Write[], rule: Rule, keepsRemovals: boolean): string {
  let here: LocalState = 'nothing'
  let version = 0
  let value = ''
  for (const write of writes) {
    if (!rule(write.incoming, write.version, here, version)) continue
    const isGone = write.incoming === 'remove'
    here = isGone ? (keepsRemovals ? 'tombstone' : 'nothing') : 'entry'
    version = isGone && !keepsRemovals ? 0 : write.version
    value = isGone ? '' : write.value
  }
  return value
}

const put = (value: string, version: number): Write => ({ incoming: 'put', value, version })
const remove = (version: number): Write => ({ incoming: 'remove', value: '', version })

test('a hint, repair or handoff older than the local entry changes nothing', () => {
  const storesWhateverArrives: Rule = () => true
  const history = [put('new', 20), put('hinted long ago', 10)]
  assert.equal(finalState(history, OURS, true), 'new')
  assert.equal(finalState(history, storesWhateverArrives, true), 'hinted long ago')
  const { owners, nowMs } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  primary.effectsOf('SET k hinted')
  const hint = primary.entryOf('k')
  replica.applyEffects({ bytes: primary.effectsOf('SET k new') })
  replica.replica.onTransfer(hint, nowMs)
  assert.equal(replica.run('GET k'), '$3\r\nnew\r\n')
})

test('a SET replayed after a later DEL does not resurrect the key', () => {
  const history = [put('v', 10), remove(20), put('v', 10)]
  assert.equal(finalState(history, OURS, true), '')
  assert.equal(finalState(history, OURS, false), 'v', 'without tombstones it would')
  const { owners, nowMs } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  const set = primary.effectsOf('SET k v')
  const hint = primary.entryOf('k')
  replica.applyEffects({ bytes: set })
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('DEL k') })
  replica.replica.onTransfer(hint, nowMs)
  assert.equal(replica.run('EXISTS k'), ':0\r\n')
  replica.space.tombstones = null
  replica.replica.onTransfer(hint, nowMs)
  assert.equal(replica.run('EXISTS k'), ':1\r\n', 'the defect, injected')
})

test('a new primary issues versions above any it has seen, even if its clock is behind', () => {
  for (const hasBug of [false, true]) {
    const harness = new ReplicaHarness(3)
    const [old, young, third] = harness.owners as [Owner, Owner, Owner]
    young.skewMs = -60_000
    for (const { space } of harness.owners) space.terms.fill(1)
    for (const request of ['SET k first', 'SET gone v', 'DEL gone']) {
      const bytes = old.effectsOf(request)
      for (const replica of [young, third])
        replica.applyEffects({ number: old.space.changes, previous: old.space.changes - 1, bytes })
    }
    // The bug: the version counter is per process and ignores the versions it receives.
    if (hasBug) young.space.hlc.last = 0
    const bytes = young.effectsOf('SET gone back')
    third.applyEffects({ sender: 'owner-1', bytes })
    assert.equal(third.run('EXISTS gone'), hasBug ? ':0\r\n' : ':1\r\n')
  }
})

test('a delete carries its version, so an unreachable replica can apply it later', () => {
  const { owners, nowMs } = new ReplicaHarness(3)
  const [primary, replica, away] = owners as [Owner, Owner, Owner]
  const set = primary.effectsOf('SET k v')
  for (const owner of [replica, away]) owner.applyEffects({ bytes: set })
  replica.applyEffects({ number: 2, previous: 1, bytes: primary.effectsOf('DEL k') })
  const { version, term } = primary.lookup('k')
  assert.deepEqual([replica.lookup('k').version, replica.lookup('k').term], [version, term])
  // A hint stores only the key, so the returning owner gets the current tombstone.
  assert.equal(away.replica.onTransfer(primary.entryOf('k'), nowMs).applied, 1)
  assert.deepEqual([away.lookup('k').presence, away.lookup('k').version], ['tombstone', version])
  // The bug: each replica assigns its own version to a delete, one above its local entry, so the deleted value can win
  // again.
  const invented = [put('v', 10), remove(11)]
  const rewritten = [put('v', 10), put('written again before the removal', 12)]
  assert.notEqual(
    finalState([...invented, ...rewritten], OURS, true),
    finalState([remove(20), ...rewritten], OURS, true),
  )
})

test('a replica that never had the key still records the delete', () => {
  const { owners, nowMs } = new ReplicaHarness(3)
  const [primary, replica, late] = owners as [Owner, Owner, Owner]
  late.applyEffects({ bytes: primary.effectsOf('SET k v') })
  replica.applyEffects({ bytes: primary.effectsOf('DEL k') })
  // Repair from the replica that missed the removal.
  replica.replica.onTransfer(late.entryOf('k'), nowMs)
  assert.equal(replica.run('EXISTS k'), ':0\r\n')
  late.pullNewerFrom(replica)
  assert.equal(late.run('EXISTS k'), ':0\r\n')
})

test('an acknowledgment reports whether each effect is applied, refused or pending', () => {
  const { owners } = new ReplicaHarness(2)
  const [primary, replica] = owners as [Owner, Owner]
  primary.effectsOf('RPUSH l a')
  const requests = ['SET k v', 'RPUSH l b', 'SET outranked v', 'SET last v']
  const bytes = Buffer.concat(requests.map((request) => primary.effectsOf(request)))
  const outranked = slotOfKey('outranked')
  const result = replica.applyEffects({ number: 5, bytes }, (slot) => slot !== outranked)
  assert.deepEqual([result.applied, result.waiting, result.refusals.length], [2, 1, 1])
  const ack = replica.replica.acknowledgementFor('owner-0')
  assert.deepEqual([ack.upTo, ack.waiting, ack.refusals[0]!.index], [5, [5], 2])
  // The bug: the reply is a single number, which implies that all four effects were applied.
  const plainly = ack.upTo >= 5
  const honestly = plainly && !ack.waiting.includes(5) && !ack.refusals.some(({ batch }) => batch === 5)
  assert.deepEqual([plainly, honestly], [true, false])
  replica.onPulled(null)
  assert.equal(replica.replica.acknowledgementFor('owner-0').refusals.length, 2)
})
