/*
 * Tests the rule by which a node with a bad disk defers to the other owners.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import {
  type Participation,
  participationOf,
  REPLICA_ONLY,
  UNRESTRICTED,
  WITHDRAWN,
} from '../../../src/disk/participation.ts'
import { DISK_CONDITIONS, type DiskCondition } from '../../../src/redis/session/disk.ts'

type State = DiskCondition | 'dead' | 'loading'

/** Node IDs are indexes into `states`, and each list is a string of IDs. */
function decide(
  states: readonly State[],
  current: Participation,
  selfId = '0',
  lists = ['012'],
): Participation {
  return participationOf(
    {
      selfId,
      lists: lists.map((list) => [...list]),
      isReachable: (id) => states[Number(id)] !== 'dead',
      hasCaughtUp: (id) => states[Number(id)] === 'ok',
      conditionOf: (id) => DISK_CONDITIONS.find((condition) => condition === states[Number(id)]) ?? 'ok',
    },
    current,
  )
}

test('a usable disk withdraws only if better disks form a quorum', () => {
  assert.equal(decide(['slow', 'ok', 'ok'], UNRESTRICTED), WITHDRAWN)
  assert.equal(decide(['full', 'slow', 'ok'], UNRESTRICTED), WITHDRAWN)
  for (const third of ['slow', 'full', 'dead', 'loading'] as const) {
    assert.equal(decide(['slow', 'ok', third], UNRESTRICTED), UNRESTRICTED)
    assert.equal(decide(['slow', 'ok', third], WITHDRAWN), REPLICA_ONLY)
  }
})

test('a stalled disk withdraws even if the quorum needs it', () => {
  assert.equal(decide(['stalled', 'ok', 'dead'], UNRESTRICTED), WITHDRAWN)
})

test('an isolated node keeps its state', () => {
  for (const current of [WITHDRAWN, UNRESTRICTED] as const)
    assert.equal(decide(['stalled', 'dead', 'dead'], current), current)
})

test('a node that only some slots need stays a replica, unless it is their last candidate', () => {
  const states = ['full', 'ok', 'ok', 'full', 'full'] as const
  assert.equal(decide(states, UNRESTRICTED, '0', ['012', '013']), REPLICA_ONLY)
  assert.equal(decide(states, REPLICA_ONLY, '0', ['012', '034']), UNRESTRICTED)
})

test('any three disks leave a candidate for primary', () => {
  for (const first of DISK_CONDITIONS)
    for (const second of DISK_CONDITIONS)
      for (const third of DISK_CONDITIONS) {
        const states = [first, second, third]
        assert.ok(
          ['0', '1', '2'].some((id) => decide(states, WITHDRAWN, id) === UNRESTRICTED),
          states.join(),
        )
      }
})
