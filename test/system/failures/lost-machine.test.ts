// Two of three persistent nodes resume without an operator, and with every acknowledged write.

import { describe, test } from 'node:test'
import { loseMachine, OUTAGES } from './lost-machine.ts'

// Both tests spend most of their time waiting for the missing node.
describe('a majority of intact disks', { concurrency: true }, () => {
  test('two persistent nodes crash and one returns', async () => {
    await loseMachine('single-primary', OUTAGES['both replicas crash'])
  })

  test('all persistent nodes crash and two return', async () => {
    await loseMachine('sharded', OUTAGES['all nodes crash'])
  })
})
