/*
 * Kills and freezes the primary of a mesh, and checks that the clients of the other nodes notice nothing.
 *
 * ioredis at a replica and at an edge node, and @upstash/redis at the edge node, run with their default options. Each loop counts
 * in a key of its own, so every reply shows at once whether a write was lost or repeated.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis as UpstashRedis } from '@upstash/redis'
import { Redis } from 'ioredis'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { eventually } from '../../support/eventually.ts'
import { BROKER_FLAGS, type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'

const SCRIPT = "local count = redis.call('INCR', KEYS[1]) redis.call('PUBLISH', KEYS[1], count) return count"
const FREEZE_MS = 1500
const REJOIN_MS = 90_000
/** Each loop must advance this far between two faults. */
const PROGRESS_MIN = 10
const NODE_FLAGS = [[], [], ['--replica-priority', '0'], BROKER_FLAGS]

export interface FailoverCounts {
  readonly requests: number
  /** Requests that got -TRYAGAIN, and had changed nothing. */
  readonly refused: number
  readonly slowestMs: number
}

/** Increments the counter in this key, and returns its new value. */
type Increment = (key: string) => Promise<unknown>

class Load implements FailoverCounts {
  requests = 0
  refused = 0
  slowestMs = 0
  readonly problems: string[] = []
  /** By key. */
  readonly counts = new Map<string, number>()
  readonly #loops: Promise<void>[] = []
  readonly #clients: Redis[] = []
  #isOver = false

  connect({ host, name, port }: MeshMember): Redis {
    const client = new Redis({ host, port })
    client.on('error', (error) => this.problems.push(`${name}: ${error}`))
    client.on('close', () => this.problems.push(`${name} has closed a connection`))
    this.#clients.push(client)
    return client
  }

  /** Returns undefined if the request was refused. */
  async send<Reply>(request: () => Promise<Reply>): Promise<Reply | undefined> {
    const startMs = performance.now()
    try {
      return await request()
    } catch (error) {
      if (!String(error).includes('TRYAGAIN')) throw error
      this.refused++
      return undefined
    } finally {
      this.requests++
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs)
    }
  }

  startLoop(key: string, increment: Increment): void {
    const run = async (): Promise<void> => {
      for (let count = 0; !this.#isOver; this.counts.set(key, count)) {
        const reply = await this.send(() => increment(key))
        if (reply !== undefined) assert.equal(Number(reply), ++count)
      }
    }
    this.counts.set(key, 0)
    this.#loops.push(run().catch((error) => void this.problems.push(`${key}: ${error}`)))
  }

  async awaitProgress(): Promise<void> {
    const before = new Map(this.counts)
    const hasAdvanced = (): boolean =>
      [...before].every(([key, count]) => this.counts.get(key)! >= count + PROGRESS_MIN)
    await eventually(
      () => `all loops advance: ${JSON.stringify([...this.counts])}`,
      () => this.problems.length > 0 || hasAdvanced(),
    )
    assert.deepEqual(this.problems, [])
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#loops)
  }

  disconnect(): void {
    this.#isOver = true
    for (const client of this.#clients) client.removeAllListeners('close').disconnect()
  }
}

/** `read` follows a write, and must return the same count. */
async function andRead(write: Promise<unknown>, read: () => Promise<unknown>): Promise<unknown> {
  const count = await write
  assert.equal(Number(await read().catch(assert.ifError)), count)
  return count
}

function startRespLoops(load: Load, member: MeshMember): void {
  const [plain, transaction, script, producer, consumer] = Array.from({ length: 5 }, () =>
    load.connect(member),
  )
  const prefix = `${member.name}:`
  load.startLoop(`${prefix}plain`, (key) => andRead(plain!.incr(key), () => plain!.get(key)))
  load.startLoop(`${prefix}script`, (key) => script!.eval(SCRIPT, 1, key))
  load.startLoop(`${prefix}transaction`, async (key) => {
    const replies = await transaction!.multi().incrby(key, 3).decrby(key, 2).exec()
    return replies![1]![1]
  })
  let pushedCount = 0
  load.startLoop(`${prefix}queue`, async (key) => {
    const push = async (): Promise<void> => {
      pushedCount++
      while ((await load.send(() => producer!.rpush(key, pushedCount))) === undefined);
    }
    const [element] = await Promise.all([consumer!.blmove(key, `${key}:done`, 'LEFT', 'RIGHT', 0), push()])
    return element
  })
}

function startRestLoops(load: Load, { host, port }: MeshMember): void {
  const redis = new UpstashRedis({ url: `http://${host}:${port + HTTP_OFFSET}`, token: 'local' })
  load.startLoop('rest:plain', (key) => andRead(redis.incr(key), () => redis.get(key)))
  load.startLoop('rest:script', (key) => redis.eval(SCRIPT, [key], []))
  load.startLoop(
    'rest:transaction',
    async (key) => (await redis.multi().incrby(key, 3).decrby(key, 2).exec())[1],
  )
}

/** Returns the last count that was published for each key. */
async function subscribe(load: Load, member: MeshMember): Promise<Map<string, number>> {
  const counts = new Map<string, number>()
  const client = load.connect(member)
  client.on('pmessage', (_pattern, key, message) => {
    const last = counts.get(key) ?? 0
    if (Number(message) !== last + 1)
      load.problems.push(`${member.name} got ${message} after ${last} for ${key}`)
    counts.set(key, Number(message))
  })
  await client.psubscribe('*:script')
  return counts
}

/** The replica with the clients may lead for a moment, if it has the best log. */
async function primaryOf(mesh: MeshProcesses): Promise<MeshMember> {
  let primary: MeshMember | undefined
  await eventually('a node without clients is the primary', async () => {
    primary = (await mesh.byRank())[0]
    return mesh.members.indexOf(primary!) < 2
  })
  return primary!
}

async function injectFault(mesh: MeshProcesses, load: Load, isFreeze: boolean): Promise<void> {
  const victim = await primaryOf(mesh)
  if (isFreeze) {
    victim.freeze()
    await sleep(FREEZE_MS)
    await load.awaitProgress()
    victim.thaw()
  } else {
    await victim.kill()
    await load.awaitProgress()
    await victim.start([mesh.at(2).bus])
  }
  await mesh.formed(mesh.members.length, REJOIN_MS)
  await load.awaitProgress()
}

export async function assertFailoversAreInvisible(kills: number, freezes: number): Promise<FailoverCounts> {
  const mesh = await MeshProcesses.start(4, [], NODE_FLAGS)
  const load = new Load()
  try {
    const survivors = [mesh.at(2), mesh.at(3)]
    const inboxes = await Promise.all(survivors.map((member) => subscribe(load, member)))
    const blocked = survivors.map((member) =>
      load.connect(member).blmove('idle', 'idle:done', 'LEFT', 'RIGHT', 0).catch(String),
    )
    for (const member of survivors) startRespLoops(load, member)
    startRestLoops(load, mesh.at(3))
    await load.awaitProgress()
    for (let fault = 0; fault < kills + freezes; fault++) await injectFault(mesh, load, fault >= kills)
    await load.stop()

    const client = load.connect(mesh.at(2))
    await client.rpush('idle', 'a', 'b', 'c')
    assert.deepEqual([(await Promise.all(blocked)).sort(), await client.llen('idle')], [['a', 'b'], 1])
    for (const [key, count] of load.counts) {
      assert.equal(
        Number(await (key.endsWith('queue') ? client.llen(`${key}:done`) : client.get(key))),
        count,
        key,
      )
      if (key.endsWith('script'))
        await eventually(`the last message of ${key} arrives`, () =>
          inboxes.every((inbox) => inbox.get(key) === count),
        )
    }
    assert.deepEqual(load.problems, [])
    return load
  } catch (error) {
    for (const { name, server } of mesh.members) console.error(`${name}:\n${server.output.slice(-3000)}`)
    throw error
  } finally {
    load.disconnect()
    await mesh.kill()
  }
}
