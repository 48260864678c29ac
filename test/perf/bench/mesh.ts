/**
 * Compares a three-node mesh (three copies, quorum writes) with redis-server plus two replicas.
 *
 *   npm run bench -- --mesh [--quick] [--only set,wait,get,latency,encrypted,compressed]
 *                           [--rounds 3] [--json file]
 *
 * Both sides use the same client and the same number of connections and keys. With four processes on two cores the CPU
 * is the bottleneck, so CPU time is reported separately. The targets are constants in this file.
 */
import { createHash } from 'node:crypto'
import type { Reply } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { type Contestant, closedLoopContestant, contest, pairedContest, type Stats } from './contest.ts'
import { type LoadShape, type Routing, type SlotMap, slotMapOf } from './lanes.ts'
import { CONNECTIONS, KEY_SPACE, redisBenchmark } from './load.ts'
import type { Report, Row } from './report.ts'
import { fill, SECRET, type Side, startRedis, startShardedInProcess, startShardedMesh } from './sides.ts'

export interface MeshBenchOptions {
  readonly isQuick: boolean
  readonly rounds: number
  readonly isWanted: (name: string) => boolean
}

const NODES = 3
/** With --cluster, redis-benchmark replaces {tag} by a hash tag for each node. Otherwise the prefix is sent unchanged. */
const TAGGED = 'key:{tag}:'
/** The number of keys in each of the three slots. */
const TAGGED_KEYS = Math.floor(KEY_SPACE / NODES)
const TAGGED_KEY = `${TAGGED}__rand_int__`
const TAGGED_COMMANDS = { SET: ['SET', TAGGED_KEY, 'xxx'], GET: ['GET', TAGGED_KEY] }
/** One connection to each node, so that the latency shows service time and not queueing. */
const LATENCY_CONNECTIONS = NODES
const QUICK_FRACTION = 0.25
const ASYNC = 'SET of redis-server, unconfirmed'
const ASYNC_TARGETS: Readonly<Record<number, number | undefined>> = { 16: 1, 64: 1 }
const WAIT_TARGETS: Readonly<Record<number, number>> = { 1: 1.2, 16: 3 }
const PLAIN_TARGET = 0.6
const GET_TARGET = 0.9
const CPU_TARGET = 1.1
const IN_PROCESS_SET_TARGET = 3
const IN_PROCESS_GET_TARGET = 2
const DIRECT_TARGET = 0.85
const ENCRYPTED_TARGET = 0.85

/** Sized so that a run takes one to two seconds. */
const SET_REQUESTS: Readonly<Record<number, number>> = { 1: 60_000, 16: 500_000, 64: 700_000 }
const GET_REQUESTS: Readonly<Record<number, number>> = { 1: 80_000, 16: 800_000 }
const WAIT_REQUESTS: Readonly<Record<number, number>> = { 1: 40_000, 16: 80_000 }
const LATENCY_REQUESTS = 10_000
const COMPRESSED_REQUESTS = 20_000
const JSON_BYTES = 4096

export async function measureMesh(report: Report, options: MeshBenchOptions): Promise<void> {
  const [mesh, redis] = [await startShardedMesh(), await startRedis()]
  try {
    const bench = new MeshBench(report, options, mesh, redis, await slotMapOf(mesh.ports[0]!))
    await bench.prepare()
    if (options.isWanted('set')) await bench.sets()
    if (options.isWanted('wait')) await bench.synchronousSets()
    if (options.isWanted('get')) await bench.gets()
    if (options.isWanted('latency')) await bench.latencies()
    if (options.isWanted('encrypted')) await bench.encryptedLinks()
    if (options.isWanted('compressed')) await bench.compressedLinks()
  } finally {
    await Promise.all([mesh.kill(), redis.kill()])
  }
}

class MeshBench {
  readonly #report: Report
  readonly #options: MeshBenchOptions
  readonly #mesh: Side
  readonly #redis: Side
  readonly #map: SlotMap

  constructor(report: Report, options: MeshBenchOptions, mesh: Side, redis: Side, map: SlotMap) {
    this.#report = report
    this.#options = options
    this.#mesh = mesh
    this.#redis = redis
    this.#map = map
  }

  /** Loads the same number of keys on both sides: half untagged, half with the hash tags that redis-benchmark uses. */
  async prepare(): Promise<void> {
    await this.#clusterAware('SET', 16).run(10_000)
    const tagged = await taggedPrefixes(this.#mesh.ports[0]!)
    if (tagged.length !== NODES) throw new Error(`redis-benchmark --cluster chose ${tagged.join()}`)
    await fill(this.#mesh, TAGGED_KEYS, tagged)
    await fill(this.#mesh, KEY_SPACE, ['key:'])
    await fill(this.#redis, KEY_SPACE, ['key:', TAGGED])
  }

  async sets(): Promise<void> {
    for (const pipeline of [1, 16, 64]) {
      const what = `SET 3 B, pipeline ${pipeline}`
      const contestants = [this.#clusterAware('SET', pipeline), this.#plainRedis('SET', pipeline)]
      if (pipeline === 16) contestants.push(this.#oneNode('SET', pipeline))
      const [ours, theirs, plain] = await this.#contest(contestants, SET_REQUESTS[pipeline]!)
      this.#rate(what, ours!, theirs!, ASYNC, ASYNC_TARGETS[pipeline])
      this.#cpu(what, ours!, theirs!, ASYNC, pipeline === 16 ? CPU_TARGET : undefined)
      if (plain !== undefined) this.#plain(what, plain, ours!, theirs!)
    }
  }

  async synchronousSets(): Promise<void> {
    for (const pipeline of [1, 16]) {
      const what = `SET 3 B, pipeline ${pipeline}, confirmed`
      const shape = { command: 'SET', connections: CONNECTIONS, pipeline } as const
      const ours = this.#lanes(this.#mesh, { ...shape, routing: 'direct' })
      const each = this.#lanes(this.#redis, { ...shape, routing: 'any', waitEvery: 1 })
      const last = this.#lanes(this.#redis, { ...shape, routing: 'any', waitEvery: pipeline })
      const contestants = pipeline === 1 ? [ours, each] : [ours, each, last]
      const [a, b, c] = await this.#contest(contestants, WAIT_REQUESTS[pipeline]!)
      this.#rate(what, a!, b!, 'SET, WAIT 1 of redis-server', WAIT_TARGETS[pipeline])
      this.#cpu(what, a!, b!, 'SET, WAIT 1 of redis-server')
      if (c !== undefined) this.#rate(what, a!, c, `${pipeline} SETs, one WAIT 1 of redis-server`)
    }
  }

  /** Starts two new meshes, so that both hold the same keys. */
  async #withLinks(
    flags: readonly string[],
    otherFlags: readonly string[],
    run: (one: Side, other: Side) => Promise<void>,
  ): Promise<void> {
    const sides = [await startShardedMesh(flags), await startShardedMesh(otherFlags)] as const
    await run(...sides).finally(() => Promise.all(sides.map((side) => side.kill())))
  }

  encryptedLinks(): Promise<void> {
    return this.#withLinks(SECRET, [], async (...sides) => {
      const { isQuick, rounds } = this.#options
      for (const [client, args] of [
        ['', ['--cluster', ...TAGGED_COMMANDS.SET]],
        [', plain client', ['-t', 'set']],
      ] as const) {
        const contestants = sides.map((side) => redisBenchmarkOf(side, { P: 16, r: TAGGED_KEYS }, args))
        const [encrypted, plain] = await pairedContest(
          contestants,
          SET_REQUESTS[16]! * (isQuick ? QUICK_FRACTION : 1),
          rounds,
        )
        const what = `SET 3 B, pipeline 16${client}, encrypted links`
        this.#rate(what, encrypted!, plain!, 'plain links', ENCRYPTED_TARGET)
        this.#cpu(what, encrypted!, plain!, 'plain links')
      }
    })
  }

  compressedLinks(): Promise<void> {
    return this.#withLinks([...SECRET, '--link-compression', 'all'], SECRET, async (...sides) => {
      const value = jsonOf(JSON_BYTES)
      const contestants = sides.map((side): Contestant => {
        const { run } = redisBenchmarkOf(side, { P: 4, r: 1000 }, ['SET', 'key:__rand_int__', value])
        return {
          side,
          async run(requests) {
            const before = side.writtenBytes
            return { ...(await run(requests)), bytes: (side.writtenBytes - before) / requests }
          },
        }
      })
      const [compressed, plain] = await this.#contest(contestants, COMPRESSED_REQUESTS)
      const [what, against] = ['SET of 4 KB of JSON, compressed links', 'links without compression']
      this.#add({
        what: `${what}: sent`,
        against,
        target: undefined,
        unit: 'bytes each',
        isRate: false,
        ours: compressed!.bytes!,
        theirs: plain!.bytes!,
      })
      this.#cpu(what, compressed!, plain!, against)
    })
  }

  async gets(): Promise<void> {
    for (const pipeline of [1, 16]) {
      const what = `GET 3 B, pipeline ${pipeline}`
      const contestants = [this.#clusterAware('GET', pipeline), this.#plainRedis('GET', pipeline)]
      if (pipeline === 16) contestants.push(this.#oneNode('GET', pipeline))
      const [ours, theirs, plain] = await this.#contest(contestants, GET_REQUESTS[pipeline]!)
      this.#rate(what, ours!, theirs!, 'GET of redis-server', GET_TARGET)
      this.#cpu(what, ours!, theirs!, 'GET of redis-server')
      if (plain !== undefined) this.#plain(what, plain, ours!, theirs!)
    }
  }

  async latencies(): Promise<void> {
    const inProcess = await startShardedInProcess()
    try {
      await fill(inProcess, KEY_SPACE, ['key:'])
      const map = await slotMapOf(inProcess.ports[0]!)
      for (const command of ['SET', 'GET'] as const) {
        const ours = this.#unpipelined(this.#mesh, command, 'direct')
        const theirs = this.#unpipelined(inProcess, command, 'direct', map)
        const [a, b] = await this.#contest([ours, theirs], LATENCY_REQUESTS)
        const what = `${command} at QUORUM, one request per node on its way`
        const target = command === 'SET' ? IN_PROCESS_SET_TARGET : IN_PROCESS_GET_TARGET
        this.#latency(what, 'p50', a!, b!, 'the same nodes in one process')
        this.#latency(what, 'p95', a!, b!, 'the same nodes in one process', target)
      }
    } finally {
      await inProcess.kill()
    }
    for (const command of ['SET', 'GET'] as const) {
      const contestants = (['direct', 'proxied'] as const).map((routing) => {
        return this.#lanes(this.#mesh, {
          command,
          connections: LATENCY_CONNECTIONS,
          pipeline: 1,
          routing,
        })
      })
      const [direct, proxied] = await this.#contest(contestants, LATENCY_REQUESTS)
      const what = `${command} sent to the primary of its key`
      this.#latency(what, 'p50', direct!, proxied!, 'asked of another node', DIRECT_TARGET)
      this.#latency(what, 'p95', direct!, proxied!, 'asked of another node', DIRECT_TARGET)
    }
  }

  #contest(contestants: readonly Contestant[], requests: number): Promise<Stats[]> {
    const { isQuick, rounds } = this.#options
    return contest(contestants, Math.ceil(requests * (isQuick ? QUICK_FRACTION : 1)), rounds)
  }

  // Contestants

  /** redis-benchmark --cluster, which uses one slot per node. */
  #clusterAware(command: 'SET' | 'GET', pipeline: number): Contestant {
    const flags = { P: pipeline, r: TAGGED_KEYS }
    return redisBenchmarkOf(this.#mesh, flags, ['--cluster', ...TAGGED_COMMANDS[command]])
  }

  #plainRedis(command: 'SET' | 'GET', pipeline: number): Contestant {
    return redisBenchmarkOf(this.#redis, { P: pipeline, r: KEY_SPACE }, TAGGED_COMMANDS[command])
  }

  /** redis-benchmark connected to one node: two thirds of the keys have another node as primary. */
  #oneNode(command: 'SET' | 'GET', pipeline: number): Contestant {
    const flags = { P: pipeline, r: KEY_SPACE }
    return redisBenchmarkOf(this.#mesh, flags, ['-t', command.toLowerCase()])
  }

  /** One request in flight per node; reads and writes at QUORUM. */
  #unpipelined(side: Side, command: 'SET' | 'GET', routing: Routing, map = this.#map): Contestant {
    const greeting = ['MESH', 'CONSISTENCY', 'READ', 'QUORUM', 'WRITE', 'QUORUM']
    const shape = { command, connections: LATENCY_CONNECTIONS, pipeline: 1, routing, greeting }
    return this.#lanes(side, shape, map)
  }

  #lanes(side: Side, shape: LoadShape, map = this.#map): Contestant {
    return closedLoopContestant(side, map, shape)
  }

  // Report

  #rate(what: string, a: Stats, b: Stats, against: string, target?: number): void {
    this.#add({
      ...{ what, against, target, unit: 'requests/s', isRate: true },
      ...{ ours: a.perSecond!, theirs: b.perSecond! },
    })
  }

  #cpu(what: string, a: Stats, b: Stats, against: string, target?: number): void {
    this.#add({
      ...{ what: `${what}: CPU of all three`, against, target, unit: 's per million', isRate: false },
      ...{ ours: a.cpuPerMillion!, theirs: b.cpuPerMillion! },
    })
  }

  #plain(what: string, plain: Stats, aware: Stats, redis: Stats): void {
    this.#rate(`${what}, plain client`, plain, aware, 'our cluster-aware client', PLAIN_TARGET)
    this.#rate(`${what}, plain client`, plain, redis, 'redis-server')
    this.#cpu(`${what}, plain client`, plain, redis, 'redis-server')
  }

  #latency(what: string, which: 'p50' | 'p95', a: Stats, b: Stats, against: string, target?: number): void {
    this.#add({
      ...{ what: `${what}: ${which}`, against, target, unit: 'ms', isRate: false },
      ...{ ours: a[which]!, theirs: b[which]! },
    })
  }

  #add(row: Row): void {
    this.#report.add(row)
  }
}

/** Generates typical application records: identical field names with varying numbers and IDs. */
function jsonOf(bytes: number): string {
  const records = Array.from({ length: bytes / 64 }, (_, id) => {
    const sku = createHash('sha1').update(String(id)).digest('hex').slice(0, 12)
    return {
      id,
      sku,
      name: `Article ${id}`,
      cents: Number.parseInt(sku.slice(0, 4), 16),
      inStock: id % 3 > 0,
    }
  })
  return JSON.stringify(records).slice(0, bytes)
}

/** Uses a single thread, so the client does not take cores from the servers. */
function redisBenchmarkOf(
  side: Side,
  flags: Readonly<Record<string, number>>,
  what: readonly string[],
): Contestant {
  return {
    side,
    async run(requests) {
      const args = ['--threads', '1', ...what]
      return { perSecond: await redisBenchmark(side.ports[0]!, requests, flags, args) }
    },
  }
}

/** The prefixes of the keys that redis-benchmark --cluster has written. */
async function taggedPrefixes(port: number): Promise<string[]> {
  const client = await RespSocket.connect(port)
  const { value } = await client.call('KEYS', `${TAGGED.replace('tag', '???')}*`)
  client.destroy()
  const keys = (value as readonly Reply[]).map((key) => String(key.value))
  return [...new Set(keys.map((key) => key.slice(0, TAGGED.length)))]
}
