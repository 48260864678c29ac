/*
 * Tests whether a slot has enough replies for recovery to proceed. The result for one slot is reused for its neighbor
 * only if all inputs are identical.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { DigestQuery } from '../../../src/replication/owner-queries/digest-query.ts'
import { DigestReply } from '../../../src/replication/owner-queries/digest-query-codec.ts'
import type { ExchangeDeps } from '../../../src/replication/owner-queries/key-pull.ts'
import { AWAITS_PAST_OWNERS, COMPLETE, OWNED } from '../../../src/replication/owner-queries/slot-summary.ts'
import { PastOwners } from '../../../src/replication/ownership/past-owners.ts'
import { SlotRoles } from '../../../src/replication/ownership/slot-roles.ts'
import { PendingSlots } from '../../../src/replication/rebalance/pending-slots.ts'
import { RECOVERY_LIMITS } from '../../../src/replication/recovery/recovery-limits.ts'
import { RecoveryQuorum } from '../../../src/replication/recovery/recovery-quorum.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'

const ATTEMPTS_MAX = RECOVERY_LIMITS.formerAttemptsMax
const NO_EVENTS = { onReply() {}, onEnd() {}, onRecovering() {}, onLost() {} }

/** Node a with responsive peers b, c, d and e. All slots belong to a, b and c, and the test sets each node's replies. */
class Harness {
  readonly pending = new PendingSlots()
  readonly past = new PastOwners()
  readonly query = new DigestQuery({} as ExchangeDeps, NO_EVENTS, 8)
  readonly withdrawn = new Set<string>()
  readonly whole = new Set<number>()
  readonly recoveryQuorum: RecoveryQuorum

  constructor(slots: readonly number[], isClaim: boolean) {
    const isWithdrawn = (id: string) => this.withdrawn.has(id)
    const belief = { mayBePrimary: () => true, mayHold: () => true, isWithdrawn, lastSeenMs: () => 0 }
    const roles = new SlotRoles('a', belief, NO_EVENTS, () => 1000)
    const owners = Uint16Array.from({ length: 3 * SLOT_COUNT }, (_, at) => at % 3)
    roles.update({ members: ['a', 'b', 'c', 'd', 'e'], copies: 3, owners }, 0)
    const { past, pending } = this
    const isComplete = (slot: number) => this.whole.has(slot)
    this.recoveryQuorum = new RecoveryQuorum({
      ...{ selfId: 'a', roles, past, pending, isComplete },
      isPeerAlive: () => true,
      isMember: () => true,
    })
    for (const slot of slots) {
      this.pending.begin(slot, isClaim, '', 1)
      this.pending.markQueried(slot, this.query, this.query.add(slot, 0, this.recoveryQuorum.of(slot)))
      this.whole.add(slot)
    }
  }

  /** Gives these slots former owners, by node index (default: d, e and b). */
  setPastOwners(first: number, last = SLOT_COUNT - 1, owners = [3, 4, 1]): void {
    const members = ['a', 'b', 'c', 'd', 'e']
    const now = Uint16Array.from({ length: 3 * SLOT_COUNT }, (_, at) => at % 3)
    const before = now.slice()
    for (let slot = first; slot <= last; slot++) before.set(owners, 3 * slot)
    this.past.onOwners({ members, copies: 3, owners: before }, { members, copies: 3, owners: now })
  }

  reply(peerId: string, flags: readonly number[]): void {
    const reply = new DigestReply(peerId, flags.length)
    reply.flags.set(flags)
    this.query.replies.push(reply)
  }

  mayGoOn(slots: readonly number[]): boolean[] {
    return slots.map((slot) => this.recoveryQuorum.canProceed(slot, RECOVERY_LIMITS))
  }
}

test('among adjacent slots, only those with enough replies proceed', () => {
  const harness = new Harness([1, 2, 3, 4, 5], false)
  harness.reply('b', [OWNED | COMPLETE, OWNED | COMPLETE, OWNED, 0, OWNED | COMPLETE])
  assert.deepEqual(harness.mayGoOn([1, 2, 3, 4, 5]), [true, true, false, false, true])
})

test('later replies are counted', () => {
  const harness = new Harness([1, 2], false)
  harness.reply('b', [OWNED, OWNED])
  assert.deepEqual(harness.mayGoOn([1, 2]), [false, false])
  harness.recoveryQuorum.clearCache()
  harness.reply('c', [OWNED, OWNED | COMPLETE])
  assert.deepEqual(harness.mayGoOn([1, 2]), [true, true], 'all owners have answered')
})

test('a slot without local data needs more replies than its neighbor', () => {
  const harness = new Harness([1, 2, 3], false)
  harness.reply('b', [OWNED | COMPLETE, OWNED | COMPLETE, OWNED | COMPLETE])
  harness.whole.delete(2)
  assert.deepEqual(harness.mayGoOn([1, 2, 3]), [true, false, true])
})

test('a slot waits for its former owner while its neighbor proceeds', () => {
  const harness = new Harness([1, 2, 3], false)
  harness.setPastOwners(2, 2, [0, 1, 3])
  harness.reply('b', [OWNED | COMPLETE, OWNED | COMPLETE, OWNED | COMPLETE])
  assert.deepEqual(harness.mayGoOn([1, 2, 3]), [true, false, true])
  harness.pending.attempts[2] = ATTEMPTS_MAX
  assert.deepEqual(harness.mayGoOn([1, 2, 3]), [true, true, true], 'but not for ever')
})

test('a claim waits for the primary of its own slot, not for that of the adjacent slot', () => {
  const harness = new Harness([1, 2, 3], true)
  harness.reply('b', [OWNED | COMPLETE, OWNED | COMPLETE, OWNED | COMPLETE])
  // The digest query is still in progress: c has not replied yet.
  Object.defineProperty(harness.query, 'isFinished', { value: false })
  harness.pending.oldPrimaries[2] = 'c'
  assert.deepEqual(harness.mayGoOn([1, 2, 3]), [true, false, true])
})

test('a slot that needs former owners waits for them while its neighbor proceeds', () => {
  const harness = new Harness([1, 2, 3], false)
  harness.setPastOwners(2)
  harness.reply('b', [
    OWNED | COMPLETE | AWAITS_PAST_OWNERS,
    OWNED | COMPLETE | AWAITS_PAST_OWNERS,
    OWNED | COMPLETE | AWAITS_PAST_OWNERS,
  ])
  harness.reply('c', [
    OWNED | COMPLETE,
    OWNED | COMPLETE | AWAITS_PAST_OWNERS,
    OWNED | COMPLETE | AWAITS_PAST_OWNERS,
  ])
  assert.deepEqual(harness.mayGoOn([1, 2, 3]), [true, false, false])
  harness.reply('d', [COMPLETE, COMPLETE, COMPLETE])
  assert.deepEqual(harness.mayGoOn([2, 3]), [false, false], 'e may reply yet')
  for (const slot of [2, 3]) harness.pending.attempts[slot] = ATTEMPTS_MAX
  assert.deepEqual(harness.mayGoOn([2, 3]), [true, true], 'two of the three former ones have been heard')
})

test('the result for a recovered slot is not reused for other slots', () => {
  const harness = new Harness([1, 2], false)
  harness.setPastOwners(1)
  // Enough former owners have replied, but the other current owners are still waiting for theirs, so their replies do
  // not count for a slot that needs no former owners.
  harness.reply('b', [OWNED | COMPLETE | AWAITS_PAST_OWNERS, OWNED | COMPLETE | AWAITS_PAST_OWNERS])
  harness.reply('d', [COMPLETE, COMPLETE])
  harness.reply('e', [0, 0])
  assert.deepEqual(harness.mayGoOn([1]), [true])
  harness.pending.drop(1)
  harness.past.forgetSlot(1)
  harness.past.forgetSlot(2)
  assert.deepEqual(harness.mayGoOn([2]), [false])
})

test('beside a withdrawn owner, a new replica counts only if the primary that it voted for has served', () => {
  const slots = [1, 2, 3, 4, 5]
  const decide = (change: (harness: Harness) => void, isClaim = false): boolean[] => {
    const harness = new Harness(slots, isClaim)
    harness.setPastOwners(0, SLOT_COUNT - 1, [1, 2, 3])
    harness.whole.clear()
    harness.withdrawn.add('c')
    harness.pending.attempts.fill(ATTEMPTS_MAX)
    for (const slot of [1, 2, 3, 5]) harness.past.noteVote(slot, 7)
    harness.reply('b', [...new Array(4).fill(OWNED | COMPLETE), OWNED])
    harness.query.replies[0]!.servedTerms.set([7, 6, 7, 7, 7])
    change(harness)
    return harness.mayGoOn(slots)
  }
  const keep = (): void => {}
  const restartPeer = ({ past }: Harness): void => {
    past.onGeneration('b', 1)
    past.onGeneration('b', 2)
  }
  assert.deepEqual(decide(keep), [true, false, true, false, false])
  assert.ok(!decide(keep, true).includes(true), 'a candidate')
  assert.ok(!decide(restartPeer).includes(true), 'a restart since the vote')
  assert.ok(!decide((harness) => harness.setPastOwners(0)).includes(true), 'new owners since the vote')
  assert.ok(!decide(({ withdrawn }) => withdrawn.clear()).includes(true), 'c may still reply')
})
