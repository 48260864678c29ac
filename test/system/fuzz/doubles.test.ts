/*
 * Compares the text of random doubles with a real Redis. SEED=... replays a run.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { formatDouble, formatSeventeenDigits } from '../../../resp/index.ts'
import { Prng, seedOfRun } from '../../support/prng.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'
import type { Reply } from '../../support/reply.ts'
import { sized } from '../../support/thorough.ts'

const ROUNDS = sized(2, 20)
const SCORES_PER_ROUND = 3000

const fullFraction = (random: Prng): number => random.fraction() + random.fraction() / 2 ** 32

const GENERATORS: readonly ((random: Prng) => number)[] = [
  (random) => fullFraction(random) * 2 ** random.between(-1074, 1023),
  (random) => fullFraction(random) * 2 ** random.between(-24, 66),
  (random) => 2 ** random.between(-1074, 1023),
  (random) => -random.below(1e9) / 2 ** random.below(30),
  (random) => Number(`${fullFraction(random).toFixed(random.between(1, 16))}e${random.between(-8, 24)}`),
]

test('random scores have the same text as in Redis', { skip: !hasRealRedis() }, async (t) => {
  const server = await startRealRedis()
  t.after(() => server.kill())
  const client = await server.connect()
  const seed = seedOfRun()
  const random = new Prng(seed)
  for (let round = 0; round < ROUNDS * GENERATORS.length; round++) {
    const generate = GENERATORS[round % GENERATORS.length]!
    const scores = Array.from({ length: SCORES_PER_ROUND }, () => String(generate(random)))
    await client.call('DEL', 'z')
    await client.call('ZADD', 'z', ...scores.flatMap((score) => [score, score]))
    const range = await client.call('ZRANGE', 'z', '0', '-1', 'WITHSCORES')
    const scan = await client.call('ZSCAN', 'z', '0', 'COUNT', '1000000')
    assertScores(range, formatDouble, seed)
    assertScores(scan.value[1] as Reply, formatSeventeenDigits, seed)
  }
})

/** Each member is the JavaScript text of its score. */
function assertScores(reply: Reply, format: (x: number) => string, seed: number): void {
  const texts = (reply.value as readonly Reply[]).map(({ value }) => String(value))
  assert.ok(texts.length > 0)
  for (let i = 0; i < texts.length; i += 2) {
    const ours = format(Number(texts[i]))
    assert.equal(ours, texts[i + 1], `SEED=${seed}: ${ours} instead of ${texts[i + 1]}`)
  }
}
