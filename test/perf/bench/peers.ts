/**
 * Compares a three-node mesh with redis-server and Valkey (each with two replicas), all with default settings.
 *
 *   npm run bench -- --peers [--rounds 5] [--only name,name] [--sides name,name] [--clients primary|all]
 *                            [--quick] [--seconds 2] [--valkey PATH] [--against DIRECTORY] [--idle SECONDS]
 *                            [--json file] [--chart file]
 *
 * --only takes group and load names from peer-loads.ts, or "warm-up".
 *
 * Each group of loads gets new servers, and a load's first sample on them is its cold sample. In each round, every load
 * runs once on every side with the same iteration count, and the order of the sides varies. A warm server has therefore
 * run all loads in its group and is not JIT-optimized for just one. The first error aborts the benchmark, and the exit
 * handlers kill all servers.
 */
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import type { ChildServer } from '../../support/child-server.ts'
import { startRealRedis } from '../../support/real-redis.ts'
import { chartOf } from './chart.ts'
import { GROUPS, type Group, type Load } from './peer-loads.ts'
import { printSeries, printTargets } from './peer-report.ts'
import { CLIENT_PLACEMENTS, type ClientPlacement, type Sample, type Series, sampleOf } from './sample.ts'
import {
  primaryOf,
  programIn,
  SECRET,
  type Side,
  standaloneSide,
  startDefaultMesh,
  startNode,
  startRedis,
} from './sides.ts'
import { measureWarmUp } from './warm-up.ts'

export interface PeerOptions {
  readonly rounds: number
  readonly isQuick: boolean
  /** Overrides each group's mean sample duration. */
  readonly seconds: number | undefined
  /** An empty list selects everything except the warm-up benchmark. */
  readonly only: readonly string[]
  readonly sides: readonly string[] | undefined
  readonly clients: readonly string[] | undefined
  readonly valkey: string | undefined
  /** Directory of another compiled checkout. */
  readonly other: string | undefined
  readonly idleSeconds: number
  readonly json: string | undefined
  readonly chart: string | undefined
}

interface Peer {
  readonly name: string
  readonly placements: readonly ClientPlacement[]
  /** The names of the groups in which this side takes part. */
  readonly groups?: readonly string[]
  readonly startReplicated: () => Promise<Side>
  readonly startStandalone?: () => Promise<ChildServer>
}

/** A running side and where its clients connect. */
interface Entrant {
  readonly name: string
  readonly side: Side
  readonly clients: ClientPlacement
}

const WARM_UP = 'warm-up'
/** Each entrant is under load for at least this long between its cold samples and its first round. */
const WARM_UP_SECONDS = 4
const QUICK_FRACTION = 0.4

export async function measurePeers(options: PeerOptions): Promise<void> {
  const { clients, only, sides } = options
  const known = peersOf(options)
  const namesOf = (list: readonly { name: string }[]): string[] => list.map(({ name }) => name)
  checkNames('--only', only, [...GROUPS.flatMap((group) => namesOf([group, ...group.loads])), WARM_UP])
  checkNames('--sides', sides, namesOf(known))
  checkNames('--clients', clients, CLIENT_PLACEMENTS)
  const peers = known.filter(({ name }) => sides?.includes(name) ?? true)
  const results: Series[] = []
  for (const group of GROUPS) {
    const isWholeGroup = only.length === 0 || only.includes(group.name)
    const loads = group.loads.filter(({ name }) => isWholeGroup || only.includes(name))
    if (loads.length === 0) continue
    const series = await measureGroup({ ...group, loads }, peers, options)
    printSeries(group.name, series)
    results.push(...series)
  }
  if (only.includes(WARM_UP)) results.push(...(await measureWarmUps(peers, options)))
  const targets = printTargets(results)
  const summary = { node: process.version, options, targets, series: results }
  if (options.json !== undefined) writeFileSync(options.json, `${JSON.stringify(summary, null, 2)}\n`)
  if (options.chart !== undefined) writeFileSync(options.chart, chartOf(results))
}

function peersOf({ other, sides, valkey = 'valkey-server' }: PeerOptions): Peer[] {
  const withoutLeases = () => startDefaultMesh(['--replica-leases', 'no'])
  const peers: Peer[] = [
    {
      name: 'mesh',
      placements: CLIENT_PLACEMENTS,
      startReplicated: startDefaultMesh,
      startStandalone: startNode,
    },
    { name: 'encrypted', placements: CLIENT_PLACEMENTS, startReplicated: () => startDefaultMesh(SECRET) },
    { name: 'no-leases', placements: ['all'], groups: ['patterns'], startReplicated: withoutLeases },
    { name: 'redis', placements: ['primary'], startReplicated: startRedis, startStandalone: startRealRedis },
  ]
  if (spawnSync(valkey, ['--version']).status === 0) {
    const [startReplicated, startStandalone] = [
      () => startRedis([], valkey),
      () => startRealRedis([], valkey),
    ]
    peers.push({ name: 'valkey', placements: ['primary'], startReplicated, startStandalone })
  } else if (sides?.includes('valkey') ?? true)
    console.log(
      'Valkey is left out: install it from valkey.io, and put valkey-server on the PATH or pass --valkey PATH.\n',
    )
  if (other !== undefined) {
    const program = programIn(other)
    peers.push({
      name: 'other',
      placements: CLIENT_PLACEMENTS,
      startReplicated: () => startDefaultMesh([], program),
      startStandalone: () => startNode(program),
    })
  }
  return peers
}

function checkNames(flag: string, names: readonly string[] | undefined, known: readonly string[]): void {
  const unknown = names?.find((name) => !known.includes(name))
  if (unknown !== undefined) throw new Error(`${flag} has no ${unknown}; there are ${known.join(', ')}`)
}

async function measureGroup(group: Group, peers: readonly Peer[], options: PeerOptions): Promise<Series[]> {
  const { loads } = group
  const entrants = await startEntrants(group, peers, options)
  if (entrants.length === 0) return []
  const seconds = options.seconds ?? group.seconds * (options.isQuick ? QUICK_FRACTION : 1)
  const warmUps = options.isQuick ? 0 : Math.ceil(WARM_UP_SECONDS / seconds / loads.length)
  const iterations = loads.map((load) => load.iterations)
  const series: Series[][] = []
  await warmClients(loads)
  for (let pass = 0; pass <= warmUps + options.rounds; pass++) {
    console.error(
      `  ${group.name}: ${pass === 0 ? 'cold' : pass <= warmUps ? 'warming up' : `round ${pass - warmUps}`}`,
    )
    for (const [i, load] of loads.entries()) {
      const samples: Sample[] = []
      for (const at of orderOf(entrants.length, pass, i))
        samples[at] = await measure(load, entrants[at]!, iterations[i]!)
      series[i] ??= entrants.map(({ clients, name }, at) => ({
        load: load.name,
        side: name,
        clients,
        cold: samples[at]!,
        rounds: [],
      }))
      if (pass > warmUps) for (const [at, sample] of samples.entries()) series[i][at]!.rounds.push(sample)
      const meanSeconds = samples.reduce((sum, sample) => sum + sample.seconds, 0) / samples.length
      iterations[i] = Math.ceil((iterations[i]! * seconds) / meanSeconds)
    }
  }
  await Promise.all(entrants.map(({ side }) => side.kill()))
  return series.flat()
}

async function startEntrants(group: Group, peers: readonly Peer[], options: PeerOptions): Promise<Entrant[]> {
  const entrants: Entrant[] = []
  for (const { groups, name, startStandalone, placements, startReplicated } of peers) {
    // A side whose clients can only use the primary is the baseline for both client placements.
    const isFixed = group.isStandalone || !placements.includes('all')
    const wanted = isFixed
      ? (['primary'] as const)
      : placements.filter((placement) => options.clients?.includes(placement) ?? true)
    const start = group.isStandalone
      ? startStandalone && (() => startStandalone().then(standaloneSide))
      : startReplicated
    if (start === undefined || wanted.length === 0 || groups?.includes(group.name) === false) continue
    const side = await start()
    await fill(side, group.loads)
    entrants.push(...wanted.map((clients) => ({ name, side, clients })))
  }
  return entrants
}

async function fill(side: Side, loads: readonly Load[]): Promise<void> {
  for (const write of new Set(loads.map((load) => load.fill))) await write?.(await primaryOf(side))
}

/** Runs each load against a throwaway server, so cold samples do not include the client's own JIT warm-up. */
async function warmClients(loads: readonly Load[]): Promise<void> {
  const side = standaloneSide(await startRealRedis())
  await fill(side, loads)
  for (const load of loads)
    await measure(load, { name: 'a spare server', side, clients: 'primary' }, load.iterations)
  await side.kill()
}

/** Rotates the starting entrant with each pass and load, and reverses the order on every other pass. */
function orderOf(count: number, pass: number, load: number): number[] {
  const order = Array.from({ length: count }, (_, turn) => (pass + load + turn) % count)
  return pass % 2 === 0 ? order : order.reverse()
}

async function measure(load: Load, { clients, name, side }: Entrant, iterations: number): Promise<Sample> {
  try {
    const primary = await primaryOf(side)
    const opened = await load.open(
      clients === 'all' ? side.ports : [primary, primary, primary],
      side.name === 'mesh',
    )
    const sample = await sampleOf(side, () => opened.run(iterations))
    await opened.close()
    return sample
  } catch (cause) {
    throw new Error(`${load.name} has failed on ${name} (clients: ${clients})`, { cause })
  }
}

async function measureWarmUps(peers: readonly Peer[], options: PeerOptions): Promise<Series[]> {
  const series: Series[] = []
  for (const { groups, name, placements, startReplicated } of peers) {
    if (!placements.includes('all') || groups !== undefined) continue
    const { second, sixtieth } = await measureWarmUp(startReplicated, options)
    series.push(
      { load: 'second-second', side: name, clients: 'all', rounds: second },
      { load: 'sixtieth-second', side: name, clients: 'all', rounds: sixtieth },
    )
  }
  printSeries(WARM_UP, series)
  return series
}
