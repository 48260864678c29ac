/* Runs the examples of the user guides. */
// runner: mostly-waits

import test from 'node:test'
import { PAGE_SET_TIMEOUT_MS, PAGE_SETS, runPages } from './page-sets.ts'

test('the examples in the user guides work as written', { timeout: PAGE_SET_TIMEOUT_MS }, (context) =>
  runPages(context, PAGE_SETS.users),
)
