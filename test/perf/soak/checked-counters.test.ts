import assert from 'node:assert/strict'
import test from 'node:test'
import { Prng } from '../../support/prng.ts'
import { CheckedCounters, SMALL_KEYS } from './checked-counters.ts'
import type { Outcome } from './clients.ts'

/** Executes every third increment twice, as after a resend, and fails every seventh request without executing it. */
class FlakyClients {
  readonly hasCapacity = true
  readonly values = new Map<string, number>()
  #sentCount = 0

  async send([command, key]: readonly string[]): Promise<Outcome> {
    if (++this.#sentCount % 7 === 0) return { error: 'TRYAGAIN', unknownAttempts: 0 }
    if (command === 'GET') return { reply: this.values.get(key!)?.toString() ?? null, unknownAttempts: 0 }
    const unknownAttempts = this.#sentCount % 3 === 0 ? 1 : 0
    this.values.set(key!, (this.values.get(key!) ?? 0) + 1 + unknownAttempts)
    return { reply: this.values.get(key!), unknownAttempts }
  }
}

async function reportAfter(damage: (values: Map<string, number>) => void) {
  const clients = new FlakyClients()
  const counters = new CheckedCounters({ ...SMALL_KEYS, count: 10 }, clients, new Prng(1))
  for (let round = 0; round < 20; round++)
    await Promise.all(Array.from({ length: 5 }, () => counters.increment()))
  damage(clients.values)
  await counters.readAll()
  return counters.bounds.report
}

test('resent and refused increments are no violations, and failed reads are retried', async () => {
  const { acknowledgedCount, examples, unreadCount } = await reportAfter(() => {})
  assert.deepEqual([acknowledgedCount, examples, unreadCount], [86, [], 0])
})

test('the final read notices a counter that has vanished', async () => {
  const { examples, lostCount } = await reportAfter((values) => values.delete('soak:counter:3'))
  assert.ok(lostCount > 0)
  assert.match(examples.join(), /^number 3 is 0 instead of \d+$/)
})
