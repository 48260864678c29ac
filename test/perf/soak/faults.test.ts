import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng } from '../../support/prng.ts'
import { type Fault, FaultSchedule } from './faults.ts'

const NODES = ['a', 'b', 'survivor']

function faultsWith(primary: string): Fault<string>[] {
  const schedule = new FaultSchedule(NODES, 'survivor', new Prng(1))
  return Array.from({ length: 60 }, () => schedule.next(primary))
}

test('any six consecutive faults kill, pause and restart both the primary and a replica', () => {
  const names = faultsWith('a').map(({ kind, victim }) => `${kind} ${victim === 'a'}`)
  for (let first = 0; first + 6 <= names.length; first++)
    assert.equal(new Set(names.slice(first, first + 6)).size, 6)
})

test('the survivor is only paused, whichever node is the primary', () => {
  for (const primary of NODES) {
    const suffered = faultsWith(primary).filter(({ victim }) => victim === 'survivor')
    assert.deepEqual([...new Set(suffered.map(({ kind }) => kind))], ['pause'])
  }
})
