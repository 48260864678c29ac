/*
 * Whole nodes under every fault, drawn from seeds: confirmed writes are kept, removed keys stay removed, all replies
 * fit one order, and after the faults the mesh is calm, serves all keys and has equal owners within a time limit.
 * SEED=... replays a failed run; `npm run sim -- data --from ...` prints the whole history.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { firstSeeds, seeded } from '../support/seeded.ts'
import { sized } from '../support/thorough.ts'
import { runData } from './data.ts'
import { story } from './data-report.ts'

const SEEDS_FIXED = firstSeeds(sized(8, 200))

/** Seeds that once revealed a defect, with its description. What a seed does changes with the code. */
const PINNED: readonly (readonly [seed: number, defect: string])[] = [
  [14, 'a node that had caught up before it was a member again never said that it was ready'],
  [23, 'a deposed primary took the slot back and its unconfirmed increment beat a confirmed one'],
  [30, 'an owner that had claimed alone, again and again, refused the writes of the next primary one by one'],
  [40, 'an owner that was cut off for two seconds brought back the value before one that had expired'],
  [63, 'where only streams arrive a mesh did not form, since states were answered by datagram'],
  [68, 'where only streams arrive nobody belonged to the mesh in the end'],
  [187, 'a key that had expired on the clock of one primary was back on the clock of the next'],
  [283, 'an empty node founded a mesh anew, alone, and served slots that the others held'],
  [300, 'a node that was left alone ran writes in slots it had not recovered, and they were lost'],
  [315, 'nodes that had all lost each other began anew around one that had not heard the others'],
  [
    1201,
    'no node founded a new mesh after all members were removed, because the first seed was asking the others by then',
  ],
  [1369, 'SREM found nothing, because of an SREM that was never confirmed, and the member came back'],
  [4319, 'an empty node recovered a slot from an owner that was still waiting for past owners'],
  [3805, 'where only streams arrive one node did not hear for a minute that another was ready'],
  [
    1095,
    'an increment that was confirmed late lost to the increment of a primary in between, which did not know of it',
  ],
  [
    2700,
    'the former only owner of a slot recovered it together with an owner that had lost what it had confirmed since',
  ],
  [2932, 'an isolated primary replied that a set member was missing, which the next primary had added'],
  [1171, 'removed nodes restarted and formed a second mesh with a node that did not know of their removal'],
  [3339, 'an increment that was overwritten before it counted as unconfirmed was reported as done'],
]

function run(seed: number): void {
  const report = runData({ seed })
  if (report.complaints.length > 0) assert.fail(story(report))
}

test('one seed is one run', () => {
  const [once, again] = [runData({ seed: 7, chaosMs: 5000 }), runData({ seed: 7, chaosMs: 5000 })]
  assert.equal(once.trace, again.trace)
  assert.deepEqual(once.history, again.history)
  assert.ok(once.operations > 50, `${once.operations} operations`)
})

for (const [seed, defect] of PINNED) seeded(`no more: ${defect}`, [seed], run)
seeded('all promises are kept under every trouble', SEEDS_FIXED, run)
