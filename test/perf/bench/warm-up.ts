/**
 * Measures warm-up by comparing second 2 of a load with second 60.
 *
 *   npm run bench -- --peers --only warm-up [--idle SECONDS]
 *
 * A shared machine's speed drifts within a minute, so the two samples come from different meshes. One mesh runs the
 * load for 59 seconds. Then, in each round, a new mesh runs it for two seconds, immediately followed by one more second
 * on the warm mesh. With --idle, all meshes sit idle first.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { openPattern } from './pattern-load.ts'
import { PATTERNS } from './patterns.ts'
import { type Sample, sampleOf } from './sample.ts'
import type { Side } from './sides.ts'

/** This pattern needs no preloaded keys (loading them would warm up the mesh). Its clients connect to all three nodes. */
const PATTERN = PATTERNS.find(({ name }) => name === 'sessions')!
const WARM_SECONDS = 59
const QUICK_WARM_SECONDS = 5

export async function measureWarmUp(
  start: () => Promise<Side>,
  { idleSeconds, isQuick, rounds }: { idleSeconds: number; isQuick: boolean; rounds: number },
): Promise<{ second: Sample[]; sixtieth: Sample[] }> {
  const warm = await start()
  const idled: Side[] = []
  while (idleSeconds > 0 && idled.length < rounds) idled.push(await start())
  await sleep(idleSeconds * 1000)
  const warmClients = await openPattern(PATTERN, warm.ports, true)
  await warmClients.run(Infinity, isQuick ? QUICK_WARM_SECONDS : WARM_SECONDS)
  const samples = { second: [] as Sample[], sixtieth: [] as Sample[] }
  for (let round = 0; round < rounds; round++) {
    const cold = idled.pop() ?? (await start())
    const clients = await openPattern(PATTERN, cold.ports, true)
    await clients.run(Infinity, 1)
    samples.second.push(await sampleOf(cold, () => clients.run(Infinity, 1)))
    clients.close()
    await cold.kill()
    samples.sixtieth.push(await sampleOf(warm, () => warmClients.run(Infinity, 1)))
  }
  warmClients.close()
  await warm.kill()
  return samples
}
