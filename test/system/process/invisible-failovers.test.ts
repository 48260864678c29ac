/*
 * A short run of invisible-failovers.ts. The long tier has a longer one (`raft-failovers`).
 */
import test from 'node:test'
import { assertFailoversAreInvisible } from './invisible-failovers.ts'

test('on the Raft core, the clients of other nodes notice neither a kill nor a freeze of the primary', async () => {
  await assertFailoversAreInvisible(3, 2)
})
