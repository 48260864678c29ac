/*
 * The long tier repeats this with twenty freezes (frozen-primary-long.test.ts).
 */
import test from 'node:test'
import { assertFreezesUndoNothing } from './frozen-primary.ts'

test('a frozen primary undoes no acknowledged write, and brings no deleted key back', async () => {
  await Promise.all([assertFreezesUndoNothing([4000], false), assertFreezesUndoNothing([4000], true)])
})
