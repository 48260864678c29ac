/*
 * Generated scripts get the same reply from the engine as from redis-server. LUA_SCRIPTS sets how many of each kind run, and
 * SEED repeats a run.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Prng, seedOf, seedOfRun } from '../../support/prng.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'
import { sized } from '../../support/thorough.ts'
import { evaluate } from '../../unit/redis/lua/standalone-engine.ts'
import { randomCalls } from './random-calls.ts'
import { randomProgram } from './random-programs.ts'

const COUNT = Number(process.env.LUA_SCRIPTS ?? sized(400, 1000))
const skip = !hasRealRedis() && 'SKIPPED: redis-server not found'

// Redis compares strings by the rules of its locale.
process.env.LC_ALL = 'C'

for (const [kind, generate] of Object.entries({ programs: randomProgram, 'library calls': randomCalls })) {
  test(`${COUNT} scripts of random ${kind} return the same replies as in redis-server`, {
    skip,
  }, async (t) => {
    const server = await startRealRedis()
    t.after(() => server.kill())
    const client = await server.connect()
    const seed = seedOfRun()
    for (let index = 0; index < COUNT; index++) {
      const script = generate(new Prng(seedOf(seed, index)))
      client.command('EVAL', script, '0')
      const ours = evaluate(script)
      const theirs = await client.next()
      if (theirs.type !== 'array' || !isDeepStrictEqual(ours, theirs))
        t.diagnostic(`SEED=${seed}, script ${index}:\n${script}`)
      assert.deepEqual(ours, theirs)
      assert.equal(theirs.type, 'array', 'a generated script compiles, and catches its errors')
      if (index % 500 === 0) await client.call('SCRIPT', 'FLUSH')
    }
  })
}
