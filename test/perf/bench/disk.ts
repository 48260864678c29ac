/**
 * Persistence benchmarks. `npm run bench -- --only disk` compares nodes with redis-server at the same appendfsync
 * setting, standalone and with three copies. `--only snapshot` measures the impact on clients of a five-million-key
 * snapshot, and how fast that snapshot loads.
 */
import { mkdtempDisposableSync, mkdtempSync, readdirSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ChildServer } from '../../support/child-server.ts'
import { startRealRedis } from '../../support/real-redis.ts'
import { pairedContest } from './contest.ts'
import { KEY_SPACE, loadKeys, redisBenchmark } from './load.ts'
import { stallDuring } from './measures.ts'
import type { Report } from './report.ts'
import {
  OUR_PROGRAM,
  primaryOf,
  type Side,
  standaloneSide,
  startDefaultMesh,
  startNode,
  startRedis,
} from './sides.ts'

const LOADS = [
  { pipeline: 1, requests: 60_000 },
  { pipeline: 16, requests: 300_000 },
]
const SNAPSHOT_KEYS = 5_000_000
const VALUE_BYTES = 100

/** Passes `run` a function that returns persistence flags with a new data directory on each call. */
async function withDisks(run: (flagsOf: () => string[]) => Promise<void>): Promise<void> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'hypercache-bench-'))
  await run(() => ['--dir', mkdtempSync(join(directory.path, 'server-')), '--appendonly', 'yes'])
}

export function measureDisk(report: Report, rounds: number): Promise<void> {
  return withDisks(async (diskFlags) => {
    for (const mode of ['always', 'everysec']) {
      const flagsOf = (): string[] => [...diskFlags(), '--appendfsync', mode]
      const standalone = [await startLoaded(flagsOf()), await startRealRedis(flagsOf())].map(standaloneSide)
      await compare(report, rounds, `one node, ${mode}`, standalone, 0.9)
      const three = [
        await startDefaultMesh([], OUR_PROGRAM, flagsOf),
        await startRedis([], undefined, flagsOf),
      ]
      await compare(report, rounds, `three nodes, ${mode}`, three, 0.7)
    }
  })
}

async function compare(
  report: Report,
  rounds: number,
  name: string,
  sides: Side[],
  target: number,
): Promise<void> {
  try {
    const ports = await Promise.all(sides.map(primaryOf))
    for (const { pipeline, requests } of LOADS) {
      const contestants = sides.map((side, i) => ({
        side,
        run: async (count: number) => ({
          perSecond: await redisBenchmark(ports[i]!, count, { P: pipeline, r: KEY_SPACE }, ['-t', 'SET']),
        }),
      }))
      const [ours, theirs] = await pairedContest(contestants, requests, rounds)
      const what = `SET, ${name}, pipeline ${pipeline}`
      const of = (metric: string) => ({
        ours: ours![metric]!,
        theirs: theirs![metric]!,
        against: 'redis-server',
      })
      report.add({ what, unit: 'requests/s', ...of('perSecond'), isRate: true, target })
      report.add({ what: `${what}: CPU`, unit: 's per million', ...of('cpuPerMillion'), isRate: false })
    }
  } finally {
    await Promise.all(sides.map((side) => side.kill()))
  }
}

export function measureSnapshot(report: Report): Promise<void> {
  return withDisks(async (diskFlags) => {
    const flags = [...diskFlags(), '--maxmemory', '0', '--auto-aof-rewrite-percentage', '0']
    let server = await startLoaded(flags)
    try {
      await loadKeys(server.port, SNAPSHOT_KEYS, VALUE_BYTES)
      const writeSome = (): Promise<number> =>
        redisBenchmark(server.port, 20_000, { r: SNAPSHOT_KEYS, d: VALUE_BYTES }, ['-t', 'SET'])
      await writeSome()
      const before = server.residentBytes
      let peak = before
      const { longestMs } = await stallDuring(server, async () => {
        await infoOf(server, 'BGSAVE')
        do {
          await writeSome()
          peak = Math.max(peak, server.residentBytes)
        } while ((await infoOf(server)).includes('rdb_bgsave_in_progress:1') || isFreeingFiles(server))
      })
      const limit = { isRate: false, target: 1, against: 'the limit' }
      report.add({
        ...limit,
        what: 'longest wait during a snapshot',
        unit: 'ms',
        ours: longestMs,
        theirs: 50,
      })
      report.add({
        ...limit,
        what: 'memory during it',
        unit: 'MB',
        ours: peak / 1e6,
        theirs: (1.1 * before) / 1e6,
      })
      await server.kill()
      const startedMs = performance.now()
      server = await startLoaded(flags)
      const ours = SNAPSHOT_KEYS / ((performance.now() - startedMs) / 1000)
      report.add({
        ...limit,
        isRate: true,
        what: 'loading, with the start',
        unit: 'keys/s',
        ours,
        theirs: 500_000,
      })
    } finally {
      await server.kill()
    }
  })
}

/** The old log is reclaimed after the snapshot, which can also affect client latency. */
function isFreeingFiles({ pid }: ChildServer): boolean {
  const directory = `/proc/${pid}/fd`
  return readdirSync(directory).some(
    (name) => statSync(join(directory, name), { throwIfNoEntry: false })?.nlink === 0,
  )
}

async function startLoaded(flags: readonly string[]): Promise<ChildServer> {
  const server = await startNode(OUR_PROGRAM, flags)
  while ((await infoOf(server)).includes('loading:1')) await sleep(10)
  return server
}

async function infoOf(server: ChildServer, command = 'INFO'): Promise<string> {
  const client = await server.connect()
  const { value } = await client.call(command)
  client.destroy()
  return String(value)
}
