/*
 * Checks that freezing and resuming a primary loses no writes. The long tier repeats this with 20 freezes
 * (test/long/failures/frozen-primary.test.ts).
 */
import test from 'node:test'
import { assertFreezesUndoNothing } from './frozen-primary.ts'

test('a frozen primary undoes no acknowledged write and resurrects no deleted key', async () => {
  await Promise.all([assertFreezesUndoNothing([4000], false), assertFreezesUndoNothing([4000], true)])
})
