/*
 * Runs five gossip processes over loopback UDP and TCP. They join through one seed, tolerate a pause, agree on a
 * failure, and handle a rejoin and a leave.
 *
 * The simulator runs the same scenario a thousand times. This test runs it once with real processes, sockets and
 * signals.
 */
// runner: mostly-waits

import assert from 'node:assert/strict'
import test from 'node:test'
import { GossipProcess, type MemberEvent } from '../../support/gossip-process.ts'

const DEATH = ['peer_suspect', 'peer_dead', 'member_downed', 'member_removed', 'peer_evicted']

/** Records each member's current event log position, so that later checks see only new events. */
function marks(members: readonly GossipProcess[]): Map<GossipProcess, number> {
  return new Map(members.map((one) => [one, one.events.length]))
}

async function areAllUp(members: readonly GossipProcess[]): Promise<void> {
  await Promise.all(members.flatMap((one) => members.map((other) => hasUp(one, other.id, other.generation))))
}

function hasUp(one: GossipProcess, id: string, generation: number): Promise<unknown> {
  return one.waitFor(
    (event) => event.type === 'member_up' && event.id === id && event.generation === generation,
    `that ${id} is up`,
  )
}

/** One process is stopped until another suspects it; then it continues, and no member is removed. */
async function pausesAndReturns(paused: GossipProcess, others: readonly GossipProcess[]): Promise<void> {
  const from = marks([paused, ...others])
  paused.signal('SIGSTOP')
  await Promise.any(others.map((one) => one.waitForEvent('peer_suspect', paused.id, from.get(one))))
  paused.signal('SIGCONT')
  const doubters = others.filter((one) =>
    one.events.slice(from.get(one)).some((event) => event.type === 'peer_suspect' && event.id === paused.id),
  )
  assert.ok(doubters.length > 0, 'nobody has noticed')
  await Promise.all(doubters.map((one) => one.waitForEvent('peer_alive', paused.id, from.get(one))))
}

async function diesForAll(lost: GossipProcess, others: readonly GossipProcess[]): Promise<void> {
  const from = marks(others)
  lost.signal('SIGKILL')
  await lost.exited
  await Promise.all(others.map((one) => one.waitForEvent('peer_evicted', lost.id, from.get(one))))
  for (const one of others) {
    const story = one.events.slice(from.get(one)).filter((event) => event.id === lost.id)
    const types = story.map((event) => event.type).filter((type) => DEATH.includes(type))
    assert.deepEqual(types, DEATH, `what ${one.id} has heard`)
  }
}

/** Only the killed member was ever evicted, and no other one rejoined. */
function areUntouched(members: readonly GossipProcess[], killed: string, back: GossipProcess): void {
  for (const one of members) {
    const given = one.events.filter(({ type }) => ['peer_evicted', 'member_downed'].includes(type))
    assert.deepEqual([...new Set(given.map((event) => event.id))], one === back ? [] : [killed], one.id)
    const own = one.events.filter(({ type }) => type.startsWith('self_'))
    assert.deepEqual(own, [], one.id)
  }
}

async function leavesForAll(leaver: GossipProcess, others: readonly GossipProcess[]): Promise<void> {
  const from = marks(others)
  leaver.leave()
  assert.equal(await leaver.exited, 0)
  assert.equal(leaver.events.at(-1)!.type, 'self_left')
  for (const one of others) {
    await one.waitForEvent('peer_evicted', leaver.id, from.get(one))
    const isDoubted = one.events.slice(from.get(one)).some(({ type }) => type === 'peer_suspect')
    assert.equal(isDoubted, false, `${one.id} has doubted one that left`)
  }
}

test('five processes form a mesh through one seed, tolerate a pause, evict a killed member, and let it rejoin', {
  timeout: 120_000,
}, async (t) => {
  t.after(() => GossipProcess.killAll())
  const ada = await GossipProcess.start('ada', [])
  const begin = (id: string) => GossipProcess.start(id, [ada.address])
  const [bob, cy, dee, eve] = await Promise.all([begin('bob'), begin('cy'), begin('dee'), begin('eve')])
  await areAllUp([ada, bob, cy, dee, eve])

  await pausesAndReturns(bob, [ada, cy, dee, eve])
  await diesForAll(eve, [ada, bob, cy, dee])

  // On a new port, as after a restart in a container.
  const back = await begin('eve')
  assert.ok(back.generation > eve.generation)
  assert.notEqual(back.address, eve.address)
  await areAllUp([ada, bob, cy, dee, back])
  for (const one of [ada, bob, cy, dee]) {
    const isNewLife = (event: MemberEvent): boolean =>
      event.type === 'peer_joined' && event.generation === back.generation
    await one.waitFor(isNewLife, 'that eve lives again')
  }
  areUntouched([ada, bob, cy, dee, back], 'eve', back)

  await leavesForAll(dee, [ada, bob, cy, back])
})
