/*
 * Tests membership agreement on a single node: commands, events and limits.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Agreement } from '../../../gossip/agreement/agreement.ts'
import type { AgreementConfig } from '../../../gossip/agreement/config.ts'
import type { AgreementEvent } from '../../../gossip/agreement/events.ts'
import { REMOVAL_RETENTION_MS } from '../../../gossip/agreement/merge.ts'
import type { MeshState } from '../../../gossip/agreement/mesh-state.ts'
import { STATUS } from '../../../gossip/agreement/messages.ts'
import type { SeenSet } from '../../../gossip/agreement/seen-set.ts'
import { encodeEnvelope } from '../../../gossip/agreement/state-codec.ts'
import { stateDigest } from '../../../gossip/agreement/state-digest.ts'
import type { Message } from '../../../gossip/messages.ts'
import { addressOf, member, recordOf, stateOf } from './agreement-scenarios.ts'

class Harness {
  readonly events: AgreementEvent[] = []
  readonly sent: { to: string; message: Message }[] = []
  readonly silent = new Set<string>()
  readonly withoutStream = new Set<string>()
  readonly agreement: Agreement
  nowMs = 0
  timers: { readonly atMs: number; readonly run: () => void }[] = []
  peers: string[] = []
  onEvent: (event: AgreementEvent) => void = () => {}

  constructor(
    id = 'a1',
    config: Partial<AgreementConfig> = {},
    generation = 1,
    roles: readonly string[] = [],
  ) {
    const ports = {
      monotonicMs: () => this.nowMs,
      wallMs: () => 1000 + this.nowMs,
      after: (delayMs: number, run: () => void) => {
        this.timers.push({ atMs: this.nowMs + delayMs, run })
      },
      random: () => 0.5,
      randomBytes: (count: number) => new Uint8Array(count),
    }
    const send = (to: string, message: Message) => void this.sent.push({ to, message })
    const hooks = {
      emit: (event: AgreementEvent) => {
        this.events.push(event)
        this.onEvent(event)
      },
      isReachable: (peer: string) => !this.silent.has(peer),
      hasStream: (peer: string) => !this.withoutStream.has(peer),
      pickPeer: () => this.peers.map((peer) => ({ id: peer, address: addressOf(peer) }))[0],
      hasAbandoned: () => false,
    }
    const messenger = { send, sendReliably: send }
    this.agreement = new Agreement(recordOf(id, generation, { roles }), config, ports, messenger, hooks)
  }

  tick(count = 1): void {
    for (let at = 0; at < count; at++) {
      this.pass(1000)
      this.agreement.onTick()
    }
  }

  /** Advances time between ticks. */
  pass(ms: number): void {
    for (let passed = 0; passed < ms; passed += 10) {
      this.nowMs += 10
      const due = this.timers.filter((timer) => timer.atMs <= this.nowMs)
      this.timers = this.timers.filter((timer) => timer.atMs > this.nowMs)
      for (const { run } of due) run()
    }
  }

  hear(state: MeshState, from = 'z9'): void {
    const envelope = encodeEnvelope(0, stateDigest(state), state, state.seen as SeenSet)
    this.agreement.onMessage({ id: from, address: addressOf(from), isStream: true }, envelope)
  }

  reported(): string[] {
    return this.events.map((event) => ('member' in event ? `${event.type} ${event.member.id}` : event.type))
  }

  statusOf(id: string): string | undefined {
    return this.agreement.state.members.get(id)?.status
  }
}

const up = (id: string, upNumber: number, more: object = {}) => member(id, 'up', { upNumber, ...more })

test('a node that bootstraps a mesh is immediately up, converged and the leader', () => {
  const harness = new Harness()
  assert.equal(harness.agreement.isMember, false)
  assert.equal(harness.agreement.form(), true)
  assert.equal(harness.agreement.status, 'up')
  assert.equal(harness.agreement.leaderId, 'a1')
  assert.equal(harness.agreement.isConverged, true)
  assert.deepEqual(harness.reported(), ['member_joined a1', 'member_up a1', 'leader_changed', 'convergence'])
  assert.equal(harness.agreement.form(), false)
})

test('a new member learns of all others', () => {
  const harness = new Harness('b1')
  harness.hear(stateOf([up('a1', 1), member('b1', 'joining')], { clock: { a1: 2 }, seen: ['a1'] }))
  harness.tick()
  assert.deepEqual(harness.reported(), [
    'member_joined a1',
    'member_up a1',
    'member_joined b1',
    'leader_changed',
    'convergence',
  ])
  assert.deepEqual([...harness.agreement.state.seen], ['a1', 'b1'])
  assert.equal(harness.agreement.leaderId, 'a1')
})

test('a node that is not a member yet has no influence', () => {
  const harness = new Harness('b1')
  harness.hear(stateOf([up('a1', 1)], { clock: { a1: 2 } }))
  harness.silent.add('a1')
  harness.agreement.onAlive(recordOf('c1'))
  harness.tick(10)
  assert.equal(harness.agreement.leave(), false)
  assert.equal(harness.agreement.down(['a1']), 0)
  assert.equal(harness.agreement.counters.changesMade, 0)
})

test('the leader admits a node that is alive, and moves it up when all members have seen it', () => {
  const harness = new Harness()
  harness.agreement.form()
  harness.agreement.onAlive(recordOf('b1', 7))
  assert.equal(harness.statusOf('b1'), undefined)
  harness.tick()
  assert.equal(harness.statusOf('b1'), 'joining')
  harness.tick()
  assert.deepEqual(harness.agreement.state.members.get('b1'), up('b1', 2, { generation: 7 }))
})

test('a node that becomes unresponsive before admission causes no delay', () => {
  const harness = new Harness()
  harness.agreement.form()
  harness.agreement.onAlive(recordOf('b1'))
  harness.agreement.onUnreachable('b1')
  harness.tick(3)
  assert.equal(harness.statusOf('b1'), undefined)
})

test('a leaving member becomes exiting, then removed, and is notified once', () => {
  const harness = new Harness()
  harness.agreement.form()
  assert.equal(harness.agreement.leave(), true)
  assert.equal(harness.agreement.leave(), false)
  harness.tick(5)
  assert.equal(harness.agreement.isMember, false)
  assert.deepEqual(harness.reported().slice(4), [
    'member_left a1',
    'member_exited a1',
    'member_removed a1',
    'self_removed',
    'leader_changed',
    'convergence',
  ])
  assert.equal(harness.agreement.form(), false)
})

test('a downed member is notified once and has no more influence', () => {
  const harness = new Harness('b1')
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  harness.hear(stateOf([up('a1', 1), member('b1', 'down', { upNumber: 2 })], { clock: { a1: 3 } }))
  harness.tick(3)
  assert.equal(harness.reported().filter((one) => one === 'self_downed').length, 1)
  assert.equal(harness.agreement.leave(), false)
  harness.hear(
    stateOf([up('a1', 1)], {
      clock: { a1: 4 },
      removals: { b1: { generation: 1, removedWallMs: 1000, address: 'gone:1', hasLeft: false } },
    }),
  )
  assert.equal(harness.reported().filter((one) => one === 'self_removed').length, 1)
})

test('a member that downs itself keeps gossiping its status', () => {
  const harness = new Harness()
  harness.agreement.form()
  harness.peers = ['b1']
  assert.equal(harness.agreement.down([harness.agreement.leaderId!]), 1)
  assert.equal(harness.agreement.status, 'down')
  harness.sent.length = 0
  harness.tick()
  assert.equal(harness.sent[0]?.message[0], STATUS)
  assert.equal(harness.agreement.status, 'down')
})

test('downing or removing an earlier generation does not affect the new one', () => {
  const harness = new Harness('b1', {}, 9)
  harness.hear(stateOf([up('a1', 1), member('b1', 'down', { generation: 5 })], { clock: { a1: 2 } }))
  harness.hear(
    stateOf([up('a1', 1)], {
      clock: { a1: 3 },
      removals: { b1: { generation: 5, removedWallMs: 1000, address: 'gone:1', hasLeft: false } },
    }),
  )
  assert.equal(
    harness.reported().some((one) => one.startsWith('self_')),
    false,
  )
})

test('a later generation with the same id terminates this one', () => {
  const harness = new Harness('b1', {}, 5)
  harness.hear(stateOf([up('a1', 1), member('b1', 'joining', { generation: 6 })], { clock: { a1: 2 } }))
  assert.equal(harness.reported().includes('self_removed'), true)
})

test('an observer records a silent member as unreachable, and withdraws that later', () => {
  const harness = new Harness()
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  harness.silent.add('b1')
  harness.agreement.onUnreachable('b1')
  harness.tick()
  const [, silent] = harness.agreement.snapshot().members
  assert.deepEqual([silent?.reachability, silent?.observedBy], ['unreachable', ['a1']])
  assert.equal(harness.agreement.isConverged, false)
  harness.silent.delete('b1')
  harness.tick()
  assert.equal(harness.agreement.snapshot().unreachableCount, 0)
  assert.deepEqual(
    harness.reported().filter((one) => one.startsWith('member_un') || one.startsWith('member_re')),
    ['member_unreachable b1', 'member_reachable b1'],
  )
})

test('a restarted leader is removed and admitted again by the next leader', () => {
  const harness = new Harness('b1')
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  assert.equal(harness.agreement.leaderId, 'a1')
  harness.agreement.onAlive(recordOf('a1', 2))
  harness.tick(6)
  assert.deepEqual(harness.agreement.state.members.get('a1'), up('a1', 3, { generation: 2 }))
  assert.equal(harness.agreement.state.removals.get('a1')?.generation, 1)
})

test('if all members have restarted, the first live one resumes the mesh', () => {
  const ghosts = stateOf([up('a1', 1), member('b1', 'down'), up('c1', 2)], { clock: { a1: 2 } })
  for (const id of ['a1', 'c1']) {
    const harness = new Harness(id, {}, 9)
    harness.hear(ghosts)
    harness.agreement.onAlive(recordOf(id === 'a1' ? 'c1' : 'a1', 9))
    harness.tick(5)
    assert.equal(harness.agreement.status, id === 'a1' ? 'up' : undefined)
  }
})

test('an unresponsive member may still be alive, so resuming without it requires an operator', () => {
  const harness = new Harness('a1', {}, 9)
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  harness.silent.add('b1')
  harness.tick(20)
  assert.equal(harness.agreement.isMember, false)
  assert.equal(harness.agreement.takeOver(), true)
  assert.equal(harness.agreement.takeOver(), false)
  harness.agreement.down(['b1'])
  harness.tick(4)
  assert.deepEqual([...harness.agreement.state.members.values()], [up('a1', 3, { generation: 9 })])
})

test('a process resumes only from a state that includes it', () => {
  const state = stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 }, seen: ['b1'] })
  const harness = new Harness('a1')
  assert.equal(new Harness('a1', {}, 2).agreement.resume(state), false)
  assert.equal(harness.agreement.resume(state), true)
  assert.equal(harness.agreement.status, 'up')
  assert.equal(harness.agreement.isConverged, true)
  assert.equal(harness.agreement.resume(state), false)
})

test('joining members become weakly up after prolonged non-convergence, and up on convergence', () => {
  const harness = new Harness('a1', { weaklyUpAfterMs: 7000 })
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 }, seen: [] }))
  harness.agreement.onAlive(recordOf('c1'))
  harness.tick(7)
  assert.equal(harness.statusOf('c1'), 'joining')
  harness.tick()
  assert.equal(harness.statusOf('c1'), 'weakly-up')
  assert.equal(harness.agreement.state.members.get('c1')?.upNumber, 0)
  harness.hear({
    ...harness.agreement.state,
    seen: stateOf([...harness.agreement.state.members.values()]).seen,
  })
  harness.tick()
  assert.equal(harness.statusOf('c1'), 'up')
})

test('weakly up can be turned off', () => {
  const harness = new Harness('a1', { weaklyUpAfterMs: Number.POSITIVE_INFINITY })
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 }, seen: [] }))
  harness.agreement.onAlive(recordOf('c1'))
  harness.tick(30)
  assert.equal(harness.statusOf('c1'), 'joining')
})

test('commands about unknown members, and repeated commands, change nothing', () => {
  const harness = new Harness()
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  assert.equal(harness.agreement.leaveOf('x1'), false)
  assert.equal(harness.agreement.down(['x1']), 0)
  assert.equal(harness.agreement.leaveOf('b1'), true)
  assert.equal(harness.agreement.leaveOf('b1'), false)
  assert.equal(harness.agreement.down(['b1', 'b1', 'x1']), 1)
  assert.equal(harness.agreement.down(['b1']), 0)
  assert.equal(harness.agreement.counters.changesMade, 2)
})

test('events are delivered sequentially, even if a listener issues another command', () => {
  const harness = new Harness()
  harness.onEvent = (event) => {
    if (event.type === 'member_joined' && event.member.id === 'b1') harness.agreement.down(['b1'])
  }
  harness.hear(stateOf([up('a1', 1), up('b1', 2), up('c1', 3)], { clock: { a1: 2 } }))
  assert.deepEqual(harness.reported(), [
    ...[
      'member_joined a1',
      'member_up a1',
      'member_joined b1',
      'member_up b1',
      'member_joined c1',
      'member_up c1',
    ],
    'member_downed b1',
  ])
})

test('a stable mesh sends one small message per tick', () => {
  const harness = new Harness()
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  harness.peers = ['b1']
  harness.tick(10)
  assert.equal(harness.sent.length, 10)
  assert.equal(
    harness.sent.every(({ to, message }) => to === addressOf('b1') && message[0] === STATUS),
    true,
  )
})

test('a new version is sent to several members at once in quick rounds, for a limited time', () => {
  const harness = new Harness('a1', { weaklyUpAfterMs: Number.POSITIVE_INFINITY })
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 }, seen: [] }))
  harness.peers = ['b1']
  assert.equal(harness.sent.length, 0, 'not before others may have told it')
  harness.pass(10)
  assert.equal(harness.sent.length, 3)
  harness.pass(800)
  assert.equal(harness.sent.length >= 15, true, `${harness.sent.length} words in the first second`)
  harness.tick(30)
  const before = harness.sent.length
  harness.tick(10)
  assert.equal(harness.sent.length - before, 10)
  assert.equal(harness.timers.length, 0)
})

test('a stopped member sends no more gossip', () => {
  const harness = new Harness('a1', { weaklyUpAfterMs: Number.POSITIVE_INFINITY })
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 }, seen: [] }))
  harness.peers = ['b1']
  harness.pass(300)
  const before = harness.sent.length
  assert.equal(before > 0, true)
  harness.agreement.stop()
  harness.pass(5000)
  assert.equal(harness.sent.length, before)
})

test('beyond the member limit, states are refused and no node is admitted', () => {
  const harness = new Harness('a1', { membersCountMax: 2 })
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  harness.hear(stateOf([up('x1', 1)], { clock: { x1: 1 } }))
  assert.equal(harness.agreement.state.members.size, 2)
  assert.equal(harness.agreement.counters.refusedFull, 1)
  harness.agreement.onAlive(recordOf('c1'))
  harness.tick()
  assert.equal(harness.agreement.state.members.size, 2)
  assert.equal(harness.agreement.counters.refusedFull, 2)
})

test('beyond the candidate limit, the newest candidates are ignored', () => {
  const harness = new Harness('b1', { candidatesCountMax: 2 })
  for (const id of ['c1', 'd1', 'e1']) harness.agreement.onAlive(recordOf(id))
  assert.equal(harness.agreement.counters.candidatesDropped, 1)
})

test('a removed process that is still alive is counted and not admitted', () => {
  const harness = new Harness()
  harness.hear(
    stateOf([up('a1', 1)], {
      clock: { a1: 2 },
      removals: { b1: { generation: 5, removedWallMs: 1000, address: 'gone:1', hasLeft: false } },
    }),
  )
  harness.agreement.onAlive(recordOf('b1', 5))
  harness.tick(3)
  assert.equal(harness.statusOf('b1'), undefined)
  assert.equal(harness.agreement.counters.candidatesRemoved, 1)
})

test('removal records expire after a day, and expired ones are not accepted again', () => {
  const harness = new Harness()
  const removals = { b1: { generation: 5, removedWallMs: 1000, address: 'gone:1', hasLeft: false } }
  harness.hear(stateOf([up('a1', 1)], { clock: { a1: 2 }, removals }))
  assert.equal(harness.agreement.snapshot().removalsCount, 1)
  harness.nowMs = REMOVAL_RETENTION_MS
  harness.tick(60)
  assert.equal(harness.agreement.snapshot().removalsCount, 0)
  assert.equal(harness.agreement.counters.removalsExpired, 1)
  harness.hear(stateOf([up('a1', 1)], { clock: { a1: 3 }, removals }))
  assert.equal(harness.agreement.snapshot().removalsCount, 0)
})

test('a node sees a separate leader for each data center', () => {
  const harness = new Harness('b1', {}, 1, ['dc-west'])
  const east = up('a1', 1, { roles: ['dc-east'] })
  harness.hear(stateOf([east, up('b1', 2, { roles: ['dc-west'] })], { clock: { a1: 2 }, seen: ['b1'] }))
  assert.equal(harness.agreement.leaderId, 'b1')
  assert.equal(harness.agreement.isConverged, true)
})

test('the snapshot lists members by age with their state', () => {
  const harness = new Harness('b1')
  harness.hear(
    stateOf([member('c1', 'joining'), up('b1', 2), up('a1', 1)], {
      clock: { a1: 2 },
      unreachable: ['b1>a1'],
      seen: ['a1'],
    }),
  )
  const { members, ...rest } = harness.agreement.snapshot()
  assert.deepEqual(
    members.map((one) => `${one.id} ${one.status} ${one.reachability} ${one.hasSeen}`),
    ['a1 up unreachable true', 'b1 up reachable true', 'c1 joining reachable false'],
  )
  assert.deepEqual([rest.selfId, rest.leader, rest.isConverged], ['b1', 'b1', false])
  assert.deepEqual([rest.seenCount, rest.unreachableCount, rest.removalsCount], [2, 1, 0])
  assert.deepEqual(rest.version, { 'a1 1': 2 })
})

test('a long-stable mesh sends one small message every five ticks', () => {
  const harness = new Harness()
  harness.hear(stateOf([up('a1', 1), up('b1', 2)], { clock: { a1: 2 } }))
  harness.peers = ['b1']
  for (let tick = 0; tick < 10; tick++) harness.agreement.onTick(true)
  assert.equal(harness.sent.length, 2)
})

test('a leader that has seen the state is reported only if it has no stream and fails to act', () => {
  for (const [status, hasStream, expected] of [
    ['joining', false, ['a1']],
    ['joining', true, []],
    ['up', false, []],
  ] as const) {
    const harness = new Harness('b1')
    if (!hasStream) harness.withoutStream.add('a1')
    const members = [up('a1', 1), up('b1', 2), status === 'up' ? up('c1', 3) : member('c1', status)]
    harness.hear(stateOf(members, { clock: { a1: 2 }, seen: ['a1', 'c1'] }))
    const reportedIds = () => harness.agreement.state.reachability.map(({ subjectId }) => subjectId)
    harness.tick(4)
    assert.deepEqual(reportedIds(), [])
    harness.tick(8)
    assert.deepEqual(reportedIds(), expected)
  }
})
