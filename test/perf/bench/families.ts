/**
 * Benchmarks HyperLogLog, geo and hash field expiry commands at pipeline 16 against Redis or Valkey (`npm run bench --
 * --only families`).
 */
import { Prng } from '../../support/prng.ts'
import { hasServer, type ServerKind, startServer } from '../../support/real-redis.ts'
import { compareNodes } from './contest.ts'
import { KEY_SPACE } from './load.ts'
import type { Report } from './report.ts'
import { startNode } from './sides.ts'
import { runOf } from './streams.ts'
import { type Run, requestsOf } from './workloads.ts'

/** redis-benchmark expands this to random coordinates within a 10 by 10 degree square. */
const COORDINATES = '__rand_int__e-4 __rand_int__e-4'

/** Builds requests that add one element for every possible value of __rand_int__. */
function fillRequests(head: string, argsOf: (number: string) => string[]): string[][] {
  return Array.from({ length: KEY_SPACE / 1000 }, (_, page) => [
    ...head.split(' '),
    ...Array.from({ length: 1000 }, (_, i) => argsOf(String(1000 * page + i).padStart(12, '0'))).flat(),
  ])
}

export async function measureFamilies(report: Report, rounds: number): Promise<void> {
  const random = new Prng(1)
  const places = fillRequests('GEOADD places', (name) => [
    ...[0, 1].map(() => String(10 * random.fraction())),
    name,
  ])
  const runs: readonly (readonly [ServerKind, Run])[] = [
    ['redis-7', runOf('PFADD to one key', 'PFADD visitors __rand_int__', 1)],
    ['redis-7', runOf('PFADD to many keys', 'PFADD page:__rand_int__ __rand_int__', 0.6)],
    ['redis-7', runOf('GEOADD', `GEOADD places ${COORDINATES} __rand_int__`, 0.2)],
    [
      'redis-7',
      runOf(
        'GEOSEARCH',
        `GEOSEARCH places FROMLONLAT ${COORDINATES} BYRADIUS 10 km ASC COUNT 10 WITHDIST`,
        0.03,
        places,
      ),
    ],
    [
      'valkey-9',
      runOf(
        'HEXPIRE',
        'HEXPIRE fields 1000 FIELDS 1 __rand_int__',
        0.3,
        fillRequests('HSET fields', (name) => [name, 'xxx']),
      ),
    ],
  ]
  for (const [kind, run] of runs.filter(([serverKind]) => hasServer(serverKind))) {
    const servers = [await startNode(), await startServer(kind)]
    try {
      const [ours, theirs] = await compareNodes(servers, run, requestsOf(run, false), rounds)
      const what = `${run.workload.name} beside ${kind}`
      report.add({
        what,
        unit: 'requests/s',
        ours: ours!.perSecond!,
        theirs: theirs!.perSecond!,
        isRate: true,
      })
      report.add({
        what: `${what}: CPU`,
        unit: 's per million',
        ours: ours!.cpuPerMillion!,
        theirs: theirs!.cpuPerMillion!,
        isRate: false,
      })
    } finally {
      await Promise.all(servers.map((server) => server.kill()))
    }
  }
}
