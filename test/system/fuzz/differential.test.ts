/*
 * Random sequences compared with a real Redis: SEED=... replays a run, SEQUENCES=... makes it longer, SEQUENCE=...
 * runs a single sequence.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { type Subject, startDefaultSubject } from '../../support/mesh-subject.ts'
import { startSubject } from '../../support/our-node.ts'
import { seedOfRun } from '../../support/prng.ts'
import { hasServer, type ServerKind, startServer } from '../../support/real-redis.ts'
import { sized } from '../../support/thorough.ts'
import { Differential, type Finding, report, sequenceOf } from './differential.ts'

const SEQUENCES = Number(process.env.SEQUENCES ?? sized(3000, 10_000))
const BATCH = 25

/** The newer servers check only the commands that follow them, so they get fewer sequences. */
const SHARES: Readonly<Record<ServerKind, number>> = { 'redis-7': 1, 'valkey-9': 0.2, 'redis-8': 0.1 }

for (const [oracle, share] of Object.entries(SHARES) as [ServerKind, number][]) {
  const options = { skip: !hasServer(oracle), timeout: Math.max(3_600_000, SEQUENCES * 100) }
  test(`random command sequences get exactly the same replies as from ${oracle}`, options, () =>
    compare(oracle, startSubject, SEQUENCES * share),
  )
  test(`random command sequences sent to a replica of the default mesh also match ${oracle}`, options, () =>
    compare(oracle, startDefaultSubject, Math.ceil((SEQUENCES * share) / sized(6, 1))),
  )
}

async function compare(oracle: ServerKind, start: () => Promise<Subject>, count: number): Promise<void> {
  const theirs = await startServer(oracle)
  const ours = await start()
  try {
    const fuzzer = new Differential(await ours.connect(), await theirs.connect(), oracle)
    await fuzzer.prepare(await ours.connectAll?.())
    const found = await findDifference(fuzzer, count)
    assert.ok(!ours.hasExited, `our node ended:\n${ours.output}`)
    assert.ok(found === undefined, found)
  } finally {
    await Promise.all([ours.kill(), theirs.kill()])
  }
}

async function findDifference(fuzzer: Differential, count: number): Promise<string | undefined> {
  const alone = process.env.SEQUENCE
  if (alone !== undefined) {
    const protocols = [2, 3] as const
    for (const protocol of protocols) {
      const commands = sequenceOf(Number(alone), fuzzer.oracle)
      const text = await fuzzer.runAlone(commands, protocol)
      if (text !== undefined) return report({ seed: Number(alone), protocol, commands, text })
    }
    return undefined
  }
  const seed = seedOfRun()
  for (let first = 0; first < count; first += BATCH) {
    const found: Finding | undefined = await fuzzer.runBatch(seed, first, Math.min(first + BATCH, count))
    if (found !== undefined) return `SEED=${seed} (SEQUENCE=${found.seed} replays it alone)\n${report(found)}`
  }
  return undefined
}
