/* Runs the examples of the operator guides. */
import test from 'node:test'
import { PAGE_SETS, runPages } from './page-sets.ts'

test('the examples in the operator guides work as written', (context) =>
  runPages(context, PAGE_SETS.operators))
