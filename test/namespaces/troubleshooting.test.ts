/* Runs the examples of the troubleshooting guides. */
import test from 'node:test'
import { PAGE_SETS, runPages } from './page-sets.ts'

test('the examples in the troubleshooting guides work as written', (context) =>
  runPages(context, PAGE_SETS.troubleshooting))
