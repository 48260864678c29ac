/*
 * Deterministic simulation of membership agreement in virtual time, with packet loss, partitions, crashes and restarts.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng, seedOf, seedOfRun } from '../../support/prng.ts'
import { AgreementMesh } from './agreement-mesh.ts'

const idsOf = (count: number, host = 'a') => Array.from({ length: count }, (_, at) => `${host}${at + 1}`)

function meshOf(
  seed: number,
  ids: readonly string[],
  rolesOf: (id: string) => string[] = () => [],
): AgreementMesh {
  const mesh = new AgreementMesh(seed)
  for (const id of ids) mesh.start(id, rolesOf(id))
  mesh.agreementOf(ids[0]!).form()
  return mesh
}

function settledMesh(
  seed: number,
  ids: readonly string[],
  rolesOf?: (id: string) => string[],
): AgreementMesh {
  const mesh = meshOf(seed, ids, rolesOf)
  assert.ok(
    mesh.runUntil(() => mesh.isAgreedOn(ids), 60_000),
    `seed ${seed}`,
  )
  return mesh
}

function upNumbers(mesh: AgreementMesh, id: string): number[] {
  return mesh
    .agreementOf(id)
    .snapshot()
    .members.map((member) => member.upNumber)
}

test('a mesh agrees on its members, their consecutive up-numbers and one leader', () => {
  const ids = idsOf(7)
  const mesh = settledMesh(1, ids)
  for (const id of ids) {
    assert.equal(mesh.agreementOf(id).leaderId, 'a1')
    assert.deepEqual(upNumbers(mesh, id), [1, 2, 3, 4, 5, 6, 7])
  }
  assert.deepEqual(mesh.violations, [])
})

test('the loss of a third of all datagrams delays the agreement, but does not prevent it', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const ids = idsOf(9)
    const mesh = meshOf(seed, ids)
    mesh.lossRate = 0.33
    assert.ok(
      mesh.runUntil(() => mesh.isAgreedOn(ids), 90_000),
      `seed ${seed}`,
    )
    assert.deepEqual(mesh.violations, [], `seed ${seed}`)
  }
})

test('a member learns of its removal by a node that was removed itself', () => {
  const mesh = settledMesh(1, idsOf(3))
  mesh.partition(['a1', 'a2'], ['a3'])
  mesh.agreementOf('a1').forget('a3')
  mesh.agreementOf('a3').forget('a1')
  mesh.run(2000)
  mesh.partition(['a1'], ['a2', 'a3'])
  assert.ok(mesh.runUntil(() => !mesh.agreementOf('a2').state.members.has('a1'), 20_000))
  mesh.crash('a3')
  // Now a1 holds a version that a2 has never held, and its clock is ahead.
  mesh.agreementOf('a1').set('name', 'value')
  mesh.partition()
  assert.ok(mesh.runUntil(() => mesh.nodes.get('a1')!.isOver, 20_000))
})

test('the same seed gives the same run', () => {
  const trace = () => {
    const mesh = settledMesh(5, idsOf(6))
    mesh.crash('a3')
    mesh.run(10_000)
    const digests = mesh.running().map((node) => node.agreement.snapshot().digest)
    return [mesh.nowMs, mesh.messagesSent, mesh.bytesSent, ...digests].join()
  }
  assert.equal(trace(), trace())
})

test('meshes that formed separately merge, with unique up-numbers', () => {
  for (let seed = 1; seed <= 10; seed++) {
    const mesh = new AgreementMesh(seed)
    const ids = idsOf(6)
    for (const id of ids) mesh.start(id)
    mesh.partition(['a1', 'a2', 'a3'], ['a4', 'a5', 'a6'])
    mesh.agreementOf('a1').form()
    mesh.agreementOf('a4').form()
    mesh.run(20_000)
    assert.equal(mesh.agreementOf('a5').leaderId, 'a4', `seed ${seed}`)
    mesh.partition()
    assert.ok(
      mesh.runUntil(() => mesh.isAgreedOn(ids) && new Set(upNumbers(mesh, 'a1')).size === 6, 60_000),
      `seed ${seed}`,
    )
  }
})

test('a leaving member becomes exiting, is notified, and is removed by all', () => {
  const ids = idsOf(5)
  const mesh = settledMesh(2, ids)
  const left = mesh.nodes.get('a4')!
  assert.ok(left.agreement.leave())
  assert.ok(mesh.runUntil(() => left.isOver, 60_000))
  assert.equal(
    left.events.some((event) => event.type === 'member_exited' && event.member.id === 'a4'),
    true,
  )
  mesh.crash('a4')
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(['a1', 'a2', 'a3', 'a5']), 60_000))
})

test('a member can stay exiting until it is finished, and the others continue without it', () => {
  const ids = idsOf(4)
  const mesh = settledMesh(4, ids)
  const left = mesh.nodes.get('a3')!
  assert.ok(left.agreement.leave(true))
  const statusAt = (id: string) => mesh.agreementOf(id).state.members.get('a3')?.status
  assert.ok(mesh.runUntil(() => ids.every((id) => statusAt(id) === 'exiting'), 60_000))
  mesh.start('a5', [])
  assert.ok(mesh.runUntil(() => mesh.agreementOf('a1').state.members.get('a5')?.status === 'up', 60_000))
  assert.equal(
    mesh.runUntil(() => left.isOver, 30_000),
    false,
  )
  left.agreement.completeLeave()
  assert.ok(mesh.runUntil(() => left.isOver, 60_000))
})

test('when the leader crashes, the next one takes over and removes it once it is down', () => {
  const ids = idsOf(5)
  const mesh = settledMesh(3, ids)
  mesh.crash('a1')
  assert.ok(mesh.runUntil(() => mesh.running().every((node) => node.agreement.leaderId === 'a2'), 20_000))
  assert.equal(mesh.agreementOf('a3').isConverged, false)
  mesh.agreementOf('a5').down(['a1'])
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids.slice(1)), 30_000))
})

test('a node that restarts immediately rejoins as a new generation, even if it is the leader', () => {
  const ids = idsOf(5)
  for (const id of ids) {
    const mesh = settledMesh(4, ids)
    mesh.start(id)
    const isBack = () => mesh.agreementOf(id).isMember && mesh.isAgreedOn(ids)
    assert.ok(mesh.runUntil(isBack, 60_000), id)
    assert.equal(Math.max(...upNumbers(mesh, id)), id === 'a5' ? 5 : 6)
  }
})

test('all but one member can restart at once and rejoin', () => {
  const ids = idsOf(6)
  const mesh = settledMesh(6, ids)
  for (const id of ids.slice(0, 5)) mesh.start(id)
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids), 120_000))
})

test('the mesh survives a rolling restart that is faster than members can rejoin', () => {
  const ids = idsOf(3)
  const mesh = settledMesh(2, ids)
  mesh.crash('a3')
  for (const id of ['a1', 'a2', 'a3']) {
    mesh.run(1000)
    mesh.start(id)
  }
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids), 60_000))
})

test('the downed side of a partition finds out after healing, and its members rejoin as new generations', () => {
  const ids = idsOf(5)
  const mesh = settledMesh(7, ids)
  mesh.autoRestart = true
  mesh.partition(['a1', 'a2'], ['a3', 'a4', 'a5'])
  mesh.run(8000)
  mesh.agreementOf('a3').down(['a1', 'a2'])
  assert.ok(mesh.runUntil(() => mesh.agreementOf('a4').state.members.size === 3, 30_000))
  assert.equal(mesh.agreementOf('a1').state.members.size, 5)
  mesh.partition()
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids), 60_000))
  assert.deepEqual(upNumbers(mesh, 'a1'), [3, 4, 5, 6, 7])
})

test('without a split-brain decision a partition changes no membership and heals by itself', () => {
  const ids = idsOf(6)
  const mesh = settledMesh(8, ids)
  const before = upNumbers(mesh, 'a1')
  mesh.partition(['a1', 'a2'], ['a3', 'a4'], ['a5', 'a6'])
  mesh.run(30_000)
  for (const node of mesh.running()) assert.equal(node.agreement.snapshot().unreachableCount, 4)
  mesh.partition()
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids), 60_000))
  assert.deepEqual(upNumbers(mesh, 'a6'), before)
  assert.equal(mesh.agreementOf('a6').snapshot().unreachableCount, 0)
})

test('outdated envelopes never bring a removed member back', () => {
  const ids = idsOf(6)
  const mesh = new AgreementMesh(9)
  mesh.record()
  for (const id of ids) mesh.start(id)
  mesh.agreementOf('a1').form()
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids), 60_000))
  mesh.crash('a3')
  mesh.run(8000)
  mesh.agreementOf('a1').down(['a3'])
  const left = ids.filter((id) => id !== 'a3')
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(left), 30_000))
  assert.ok(mesh.recorded.length > 10)
  for (const node of mesh.running()) node.events.length = 0
  mesh.replay()
  mesh.run(20_000)
  assert.ok(mesh.isAgreedOn(left))
  for (const node of mesh.running()) {
    assert.equal(
      node.events.some((event) => 'member' in event && event.member.id === 'a3'),
      false,
    )
  }
})

test('partitioned data centers continue independently and reconverge afterward', () => {
  const east = idsOf(4, 'a')
  const west = idsOf(4, 'b')
  const rolesOf = (id: string) => [id.startsWith('a') ? 'dc-east' : 'dc-west']
  const mesh = settledMesh(10, [...east, ...west], rolesOf)
  mesh.partition([...east, 'a5'], [...west, 'b5'])
  mesh.run(10_000)
  mesh.start('a5', ['dc-east'])
  mesh.start('b5', ['dc-west'])
  const isUp = (at: string, id: string) => mesh.agreementOf(at).state.members.get(id)?.status === 'up'
  assert.ok(mesh.runUntil(() => isUp('a2', 'a5') && isUp('b2', 'b5'), 60_000))
  assert.equal(mesh.agreementOf('a2').leaderId, 'a1')
  assert.equal(mesh.agreementOf('b2').leaderId, 'b1')
  mesh.partition()
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn([...east, ...west, 'a5', 'b5']), 60_000))
})

test('60 members converge within 30 seconds, and a stable mesh generates little traffic', () => {
  const ids = idsOf(60)
  const mesh = meshOf(11, ids)
  assert.ok(mesh.runUntil(() => mesh.isAgreedOn(ids), 30_000))
  const before = mesh.bytesSent
  mesh.run(10_000)
  const bytesPerMemberSecond = (mesh.bytesSent - before) / 60 / 10
  assert.ok(bytesPerMemberSecond < 30, String(bytesPerMemberSecond))
})

/** One round of faults: partition, crash, restart, downing, loss, and their consequences. */
function injectFaults(
  mesh: AgreementMesh,
  rng: Prng,
  ids: readonly string[],
  centres: readonly string[],
): void {
  const isRunning = (id: string) => mesh.nodes.get(id)!.isRunning
  mesh.lossRate = rng.pick([0, 0.1, 0.4])
  const kind = rng.below(5)
  if (kind === 0) mesh.partition()
  else if (kind === 1) {
    const sides: string[][] = [[], [], []]
    for (const id of ids) rng.pick(sides).push(id)
    mesh.partition(...sides)
  } else if (kind === 2) {
    const victims = ids.filter(isRunning)
    if (victims.length > 2) mesh.crash(rng.pick(victims))
  } else if (kind === 3) mesh.start(rng.pick(ids), [rng.pick(centres)])
  else {
    const judge = mesh.agreementOf(rng.pick(ids.filter(isRunning)))
    const silent = judge.snapshot().members.filter((member) => member.reachability !== 'reachable')
    if (silent.length * 2 < judge.state.members.size) judge.down(silent.map((member) => member.id))
  }
  mesh.run(rng.between(1, 15) * 1000)
}

/** The state of each node, one line per node. */
function describeMesh(mesh: AgreementMesh): string {
  const lines = mesh.running().map(({ record, agreement }) => {
    const { members, leader, isConverged, digest } = agreement.snapshot()
    const parts = members.map((one) => {
      const silence = one.observedBy.length > 0 ? ` ${one.reachability} by ${one.observedBy.join('+')}` : ''
      const head = `${one.id}@${one.generation % 1e6} ${one.roles.join()} ${one.status}`
      return `${head}${silence}${one.hasSeen ? ' seen' : ''}`
    })
    const head = `${record.id}@${record.generation % 1e6} ${record.roles.join()}`
    return `${head} ${digest} leader ${leader} ${isConverged}: ${parts.join('; ')}`
  })
  return lines.join('\n')
}

test('after any fault the mesh agrees again, and no version ever has two active leaders', () => {
  const seedOfAll = seedOfRun()
  for (let run = 0; run < 25; run++) {
    const seed = seedOf(seedOfAll, run)
    const rng = new Prng(seed)
    const ids = idsOf(rng.between(3, 8))
    const centres = rng.pick([['dc-east'], ['dc-east'], ['dc-east', 'dc-west']])
    const mesh = meshOf(seed, ids, () => [rng.pick(centres)])
    mesh.autoRestart = true
    mesh.run(20_000)
    for (let round = 0; round < 12; round++) injectFaults(mesh, rng, ids, centres)
    mesh.partition()
    mesh.lossRate = 0
    for (const id of ids) if (!mesh.nodes.get(id)!.isRunning) mesh.start(id, [rng.pick(centres)])
    const hasState = mesh.running().some((node) => node.agreement.state.members.size > 0)
    if (!hasState) mesh.agreementOf(ids[0]!).form()
    const isAgreed = mesh.runUntil(() => mesh.isAgreedOn(ids), 300_000)
    assert.ok(isAgreed, `SEED=${seedOfAll} run ${run}:\n${describeMesh(mesh)}`)
    assert.deepEqual(mesh.violations, [], `SEED=${seedOfAll} run ${run}`)
    assert.ok(mesh.actingLeaders.size > 0)
    const names = mesh
      .agreementOf(ids[0]!)
      .snapshot()
      .members.map((member) => `${member.roles[0]} ${member.upNumber}`)
    assert.equal(new Set(names).size, ids.length, `SEED=${seedOfAll} run ${run}`)
  }
})
