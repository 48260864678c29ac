/*
 * Runs `hypercache mesh --nodes N --seeds ...` on three hosts, each a loopback address, under a light load of writes. The only
 * other flags are the address and the port, and no step needs an operator.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { parseStats } from '../../support/mesh-processes.ts'
import { childrenOf, killTree } from '../../support/procfs.ts'
import { type Reply, show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { Launched } from '../process/launched.ts'

export const NEEDS_LINUX = { skip: process.platform !== 'linux' && 'needs several loopback addresses' }
const ADDRESSES = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
const [BUS_OFFSET, HTTP_OFFSET] = [10_000, 2000]
const DEADLINE_MS = 180_000
const WRITE_INTERVAL_MS = 15
/** Enough to reach every shard. */
const PROBE_KEYS = Array.from({ length: 500 }, (_, at) => `probe:${at}`)
const OUTPUT_CHARS_MAX = 6000

interface Endpoint {
  readonly host: string
  readonly port: number
}

/** One `hypercache mesh` command. */
export class Supervised {
  readonly endpoints: readonly Endpoint[]
  launched: Launched
  readonly #argv: readonly string[]

  constructor(host: string, port: number, count: number, flags: readonly string[]) {
    this.endpoints = Array.from({ length: count }, (_, at) => ({ host, port: port + at }))
    this.#argv = ['mesh', '--nodes', `${count}`, '--bind', host, '--port', `${port}`, ...flags]
    this.launched = new Launched(this.#argv)
  }

  start(): void {
    this.launched = new Launched(this.#argv)
  }

  async seesAllMembersUp(): Promise<boolean> {
    const { host, port } = this.endpoints[0]!
    const response = await fetch(`http://${host}:${port + HTTP_OFFSET}/cluster/members`)
    const { members } = (await response.json()) as { members: { status: string }[] }
    return members.every(({ status }) => status === 'up')
  }

  /** Freezing first keeps the processes from reacting to each other's exit. */
  async powerOff(): Promise<void> {
    if (this.launched.hasExited) return
    killTree(this.launched.pid, 'SIGSTOP')
    killTree(this.launched.pid, 'SIGKILL')
    await this.launched.exited
  }
}

export class ThreeHosts {
  readonly supervisors: Supervised[] = []
  readonly #context: TestContext
  readonly #seeds: string
  readonly #flagsOf: (host: string) => readonly string[]
  readonly #acknowledged: string[] = []
  readonly #writers: Promise<void>[] = []
  #failedCount = 0
  #slowestWriteMs = 0
  #isStopped = false

  private constructor(context: TestContext, port: number, flagsOf: (host: string) => readonly string[]) {
    this.#context = context
    this.#seeds = ADDRESSES.map((host) => `${host}:${port + BUS_OFFSET}`).join(',')
    this.#flagsOf = flagsOf
    context.after(async () => {
      this.#isStopped = true
      await Promise.all([...this.supervisors.map((supervisor) => supervisor.powerOff()), ...this.#writers])
    })
  }

  /** Forms the mesh, and starts the load. */
  static async start(
    context: TestContext,
    nodesPerHost: number,
    flagsOf = (_host: string): string[] => [],
  ): Promise<ThreeHosts> {
    const port = await freePorts(nodesPerHost)
    const hosts = new ThreeHosts(context, port, flagsOf)
    await hosts.step(`form ${3 * nodesPerHost} nodes`, () => hosts.addToEachHost(nodesPerHost, port))
    hosts.#writers.push(...ADDRESSES.map((host) => hosts.#write(host)))
    await eventually(
      'writes are acknowledged',
      () => hosts.#acknowledged.length > PROBE_KEYS.length,
      DEADLINE_MS,
    )
    return hosts
  }

  get #endpoints(): Endpoint[] {
    return this.supervisors
      .filter(({ launched }) => !launched.hasExited)
      .flatMap(({ endpoints }) => endpoints)
  }

  /** Runs and times a step. Afterwards, every shard must accept writes, and have all those that were ever acknowledged. */
  async step(name: string, run: () => Promise<unknown>): Promise<void> {
    const startMs = performance.now()
    this.#failedCount = this.#slowestWriteMs = 0
    try {
      await run()
      await this.#callForAll(PROBE_KEYS, (key) => ['SET', key, name])
      const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
      const keys = [...this.#acknowledged]
      const values = await this.#callForAll(keys, (key) => ['GET', key])
      assert.deepEqual(
        keys.filter((key, at) => values[at]!.value !== key),
        [],
        'acknowledged writes are lost',
      )
      const writes = `${keys.length} writes verified, ${this.#failedCount} failed, slowest ${Math.round(this.#slowestWriteMs)} ms`
      this.#context.diagnostic(`${name}: ${seconds} s; ${writes}`)
      for (const { launched } of this.supervisors)
        assert.doesNotMatch(launched.stdout, /uncaught|unexpected error|because of a bug/)
    } catch (error) {
      for (const { endpoints, launched } of this.supervisors)
        console.error(endpoints[0], `${launched.stdout.slice(-OUTPUT_CHARS_MAX)}${launched.stderr}`)
      console.error(await Promise.all(this.#endpoints.map(describeReadiness)))
      throw error
    }
  }

  async addToEachHost(count: number, firstPort?: number): Promise<void> {
    const port = firstPort ?? (await freePorts(count))
    for (const host of ADDRESSES)
      this.supervisors.push(
        new Supervised(host, port, count, [
          '--seeds',
          this.#seeds,
          '--placement',
          'sharded',
          ...this.#flagsOf(host),
        ]),
      )
    await this.settled()
  }

  /** Waits until all nodes are ready primaries, in replica groups with one node of each host. */
  async settled(): Promise<void> {
    for (const { launched } of this.supervisors)
      await eventually('the banner', () => launched.stdout.includes('the mesh is ready'), DEADLINE_MS)
    const count = this.#endpoints.length
    for (const endpoint of this.#endpoints) {
      await untilReply(
        endpoint,
        ['CLUSTER', 'SLOTS'],
        (reply) => describeOwners(reply),
        `${count} primaries, ${count / 3} groups, 0 not on three hosts`,
      )
      await untilStats(endpoint, { mesh_nodes: `${count}`, mesh_ready: '1', mesh_state: 'ok' })
    }
  }

  /** Waits until the running nodes have removed all others from the mesh. */
  async othersRemoved(): Promise<void> {
    const endpoints = this.#endpoints
    for (const endpoint of endpoints) await untilStats(endpoint, { mesh_nodes: `${endpoints.length}` })
  }

  /** Writes distinct keys through one host, and moves to its next node after each failure. */
  async #write(host: string): Promise<void> {
    let client: RespSocket | undefined
    for (let number = 0; !this.#isStopped; number++) {
      await sleep(WRITE_INTERVAL_MS)
      const endpoints = this.#endpoints.filter((endpoint) => endpoint.host === host)
      if (endpoints.length > 0) client ??= await connect(endpoints[number % endpoints.length]!)
      if (client === undefined) continue
      const [key, startMs] = [`${host}:${number}`, performance.now()]
      const reply = await client.call('SET', key, key)
      this.#slowestWriteMs = Math.max(this.#slowestWriteMs, performance.now() - startMs)
      if (show(reply) === '+OK') {
        this.#acknowledged.push(key)
        continue
      }
      this.#failedCount++
      client.destroy()
      client = undefined
    }
    client?.destroy()
  }

  /** Repeats the command for all keys until none gets an error. */
  async #callForAll(keys: readonly string[], commandOf: (key: string) => string[]): Promise<Reply[]> {
    let replies: Reply[] = []
    const errors = (): Reply[] => replies.filter(({ type }) => type === 'error')
    const check = async (): Promise<boolean> => {
      const client = await connect(this.#endpoints.at(-1)!)
      if (client === undefined) return false
      for (const key of keys) client.command(...commandOf(key))
      replies = await client.take(keys.length)
      client.destroy()
      return replies.length === keys.length && errors().length === 0
    }
    await eventually(
      () =>
        `all keys are served: ${errors()
          .slice(0, 1)
          .map((reply) => show(reply))}`,
      check,
      DEADLINE_MS,
    )
    return replies
  }
}

function connect({ host, port }: Endpoint): Promise<RespSocket | undefined> {
  return RespSocket.connect(port, host).catch(() => undefined)
}

async function describeReadiness({ host, port }: Endpoint): Promise<string> {
  const reply = fetch(`http://${host}:${port + HTTP_OFFSET}/readyz`, { signal: AbortSignal.timeout(5000) })
  return `${host}:${port} ${await reply.then((response) => response.text(), String)}`
}

async function untilReply(
  endpoint: Endpoint,
  argv: readonly string[],
  describe: (reply: Reply) => string,
  expected: string,
): Promise<void> {
  let actual = 'no connection'
  const check = async (): Promise<boolean> => {
    const client = await connect(endpoint)
    if (client !== undefined) actual = describe(await client.call(...argv))
    client?.destroy()
    return actual === expected
  }
  await eventually(
    () => `${endpoint.host}:${endpoint.port} has ${expected}, instead of ${actual}`,
    check,
    DEADLINE_MS,
  )
}

function untilStats(endpoint: Endpoint, expected: Record<string, string>): Promise<void> {
  const describe = (reply: Reply): string =>
    JSON.stringify(
      Object.fromEntries(Object.keys(expected).map((name) => [name, parseStats(reply).get(name)])),
    )
  return untilReply(endpoint, ['MESH', 'INFO'], describe, JSON.stringify(expected))
}

function describeOwners(slots: Reply): string {
  const itemsOf = ({ value }: Reply): readonly Reply[] => (typeof value === 'string' ? [] : value)
  const addressOf = (node: Reply): string =>
    itemsOf(node)
      .slice(0, 2)
      .map(({ value }) => value)
      .join(':')
  const lists = itemsOf(slots).map((range) => itemsOf(range).slice(2).map(addressOf))
  const primaries = new Set(lists.map(([primary]) => primary))
  const groups = new Set(lists.map((owners) => owners.toSorted().join(' ')))
  const misplaced = [...groups].filter((group) => group.replace(/:\d+/g, '') !== ADDRESSES.join(' '))
  return `${primaries.size} primaries, ${groups.size} groups, ${misplaced.length} not on three hosts`
}

export async function loseNodeAndHostThenGrow(context: TestContext, nodesPerHost: number): Promise<void> {
  const hosts = await ThreeHosts.start(context, nodesPerHost)
  const [first, second] = hosts.supervisors as [Supervised, Supervised]
  await hosts.step('lose a node, which its supervisor restarts', async () => {
    const readyCount = (): number => second.launched.stdout.split('ready to accept connections').length
    const before = readyCount()
    process.kill(childrenOf(second.launched.pid).at(-1)!, 'SIGKILL')
    await eventually('the node is back', () => readyCount() > before, DEADLINE_MS)
    await hosts.settled()
  })
  // The first host has bootstrapped the mesh, and runs its gossip leader.
  await hosts.step('lose a host', () => first.powerOff())
  await hosts.step('remove its nodes', () => hosts.othersRemoved())
  await hosts.step('get the host back', () => {
    first.start()
    return hosts.settled()
  })
  await hosts.step('add three nodes', () => hosts.addToEachHost(1))
}
