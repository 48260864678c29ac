/*
 * A short run of invisible-failovers.ts. The long tier has a longer one (`invisible-failovers`).
 */
import test from 'node:test'
import { assertFailoversAreInvisible } from './invisible-failovers.ts'

test('the clients of other nodes notice neither a kill nor a freeze of the primary', async () => {
  await assertFailoversAreInvisible(3, 2)
})
