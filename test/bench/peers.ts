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
import type { ChildServer } from '../support/child-server.ts'
import { startRealRedis } from '../support/real-redis.ts'
import { chartOf } from './chart.ts'
import { GROUPS, type Group, type Load } from './peer-loads.ts'
import { printSeries, printTargets } from './peer-report.ts'
import { PLACES, type Place, type Sample, type Series, sampleOf } from './sample.ts'
import {
  primaryOf,
  programIn,
  SECRET,
  type Side,
  sideOfOne,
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
  readonly places: readonly Place[]
  /** The names of the groups in which this side takes part. */
  readonly groups?: readonly string[]
  readonly three: () => Promise<Side>
  readonly one?: () => Promise<ChildServer>
}

/** A running side and where its clients connect. */
interface Entrant {
  readonly name: string
  readonly side: Side
  readonly clients: Place
}

const WARM_UP = 'warm-up'
/** Each entrant is under load for at least this long between its cold samples and its first round. */
const WARM_UP_SECONDS = 4
const QUICK_SHARE = 0.4

export async function measurePeers(options: PeerOptions): Promise<void> {
  const { clients, only, sides } = options
  const known = peersOf(options)
  const namesOf = (list: readonly { name: string }[]): string[] => list.map(({ name }) => name)
  checkNames('--only', only, [...GROUPS.flatMap((group) => namesOf([group, ...group.loads])), WARM_UP])
  checkNames('--sides', sides, namesOf(known))
  checkNames('--clients', clients, PLACES)
  const peers = known.filter(({ name }) => sides?.includes(name) ?? true)
  const found: Series[] = []
  for (const group of GROUPS) {
    const isWhole = only.length === 0 || only.includes(group.name)
    const loads = group.loads.filter(({ name }) => isWhole || only.includes(name))
    if (loads.length === 0) continue
    const series = await measureGroup({ ...group, loads }, peers, options)
    printSeries(group.name, series)
    found.push(...series)
  }
  if (only.includes(WARM_UP)) found.push(...(await measureWarmUps(peers, options)))
  const targets = printTargets(found)
  const facts = { node: process.version, options, targets, series: found }
  if (options.json !== undefined) writeFileSync(options.json, `${JSON.stringify(facts, null, 2)}\n`)
  if (options.chart !== undefined) writeFileSync(options.chart, chartOf(found))
}

function peersOf({ other, sides, valkey = 'valkey-server' }: PeerOptions): Peer[] {
  const withoutLeases = () => startDefaultMesh(['--replica-leases', 'no'])
  const peers: Peer[] = [
    { name: 'mesh', places: PLACES, three: startDefaultMesh, one: startNode },
    { name: 'encrypted', places: PLACES, three: () => startDefaultMesh(SECRET) },
    { name: 'no-leases', places: ['all'], groups: ['patterns'], three: withoutLeases },
    { name: 'redis', places: ['primary'], three: startRedis, one: startRealRedis },
  ]
  if (spawnSync(valkey, ['--version']).status === 0) {
    const [three, one] = [() => startRedis([], valkey), () => startRealRedis([], valkey)]
    peers.push({ name: 'valkey', places: ['primary'], three, one })
  } else if (sides?.includes('valkey') ?? true)
    console.log(
      'Valkey is left out: install it from valkey.io, and put valkey-server on the PATH or pass --valkey PATH.\n',
    )
  if (other !== undefined) {
    const program = programIn(other)
    peers.push({
      name: 'other',
      places: PLACES,
      three: () => startDefaultMesh([], program),
      one: () => startNode(program),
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
  const seconds = options.seconds ?? group.seconds * (options.isQuick ? QUICK_SHARE : 1)
  const warmUps = options.isQuick ? 0 : Math.ceil(WARM_UP_SECONDS / seconds / loads.length)
  const turns = loads.map((load) => load.turns)
  const series: Series[][] = []
  await warmClients(loads)
  for (let pass = 0; pass <= warmUps + options.rounds; pass++) {
    console.error(
      `  ${group.name}: ${pass === 0 ? 'cold' : pass <= warmUps ? 'warming up' : `round ${pass - warmUps}`}`,
    )
    for (const [i, load] of loads.entries()) {
      const samples: Sample[] = []
      for (const at of orderOf(entrants.length, pass, i))
        samples[at] = await measure(load, entrants[at]!, turns[i]!)
      series[i] ??= entrants.map(({ clients, name }, at) => ({
        load: load.name,
        side: name,
        clients,
        cold: samples[at]!,
        rounds: [],
      }))
      if (pass > warmUps) for (const [at, sample] of samples.entries()) series[i][at]!.rounds.push(sample)
      const meanSeconds = samples.reduce((sum, sample) => sum + sample.seconds, 0) / samples.length
      turns[i] = Math.ceil((turns[i]! * seconds) / meanSeconds)
    }
  }
  await Promise.all(entrants.map(({ side }) => side.kill()))
  return series.flat()
}

async function startEntrants(group: Group, peers: readonly Peer[], options: PeerOptions): Promise<Entrant[]> {
  const entrants: Entrant[] = []
  for (const { groups, name, one, places, three } of peers) {
    // A side whose clients can only use the primary is the baseline for both client placements.
    const isFixed = group.isAlone || !places.includes('all')
    const wanted = isFixed
      ? (['primary'] as const)
      : places.filter((place) => options.clients?.includes(place) ?? true)
    const start = group.isAlone ? one && (() => one().then(sideOfOne)) : three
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
  const side = sideOfOne(await startRealRedis())
  await fill(side, loads)
  for (const load of loads)
    await measure(load, { name: 'a spare server', side, clients: 'primary' }, load.turns)
  await side.kill()
}

/** Rotates the starting entrant with each pass and load, and reverses the order on every other pass. */
function orderOf(count: number, pass: number, load: number): number[] {
  const order = Array.from({ length: count }, (_, turn) => (pass + load + turn) % count)
  return pass % 2 === 0 ? order : order.reverse()
}

async function measure(load: Load, { clients, name, side }: Entrant, turns: number): Promise<Sample> {
  try {
    const primary = await primaryOf(side)
    const opened = await load.open(
      clients === 'all' ? side.ports : [primary, primary, primary],
      side.name === 'mesh',
    )
    const sample = await sampleOf(side, () => opened.run(turns))
    await opened.close()
    return sample
  } catch (cause) {
    throw new Error(`${load.name} has failed on ${name} (clients: ${clients})`, { cause })
  }
}

async function measureWarmUps(peers: readonly Peer[], options: PeerOptions): Promise<Series[]> {
  const series: Series[] = []
  for (const { groups, name, places, three } of peers) {
    if (!places.includes('all') || groups !== undefined) continue
    const { second, sixtieth } = await measureWarmUp(three, options)
    series.push(
      { load: 'second-second', side: name, clients: 'all', rounds: second },
      { load: 'sixtieth-second', side: name, clients: 'all', rounds: sixtieth },
    )
  }
  printSeries(WARM_UP, series)
  return series
}
