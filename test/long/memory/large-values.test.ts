/*
 * Syncs collections of 100 MB between real processes while they are being written, and reports how long clients wait.
 *
 * The limit applies to the CPU time that a node's event loop used while a client waited, so that a busy machine cannot fail it.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import test, { type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { MALLOC_ENVIRONMENT } from '../../../src/runtime/tuning/malloc.ts'
import { eventually } from '../../support/eventually.ts'
import { MemoryWatcher } from '../../support/memory-watcher.ts'
import { type MeshMember, MeshProcesses, parseStats } from '../../support/mesh-processes.ts'
import type { Reply } from '../../support/reply.ts'

const OPTIONS = { skip: process.platform !== 'linux' && 'reads CPU times from /proc' }
const WAIT_MS_MAX = 150
const DEADLINE_MS = 120_000
const MB = 2 ** 20
const VALUE = 'v'.repeat(100)
const KEY = 'large'

interface Collection {
  /** The number of elements. */
  readonly count: number
  /** The requests that add the elements with these numbers. */
  add(numbers: readonly number[]): string[][]
  readonly setUp?: readonly string[]
  readonly lengthCommand: string
}

const COLLECTIONS: Record<string, Collection> = {
  'a sorted set of 5 million members': {
    count: 5e6,
    add: (numbers) => [['ZADD', KEY, ...numbers.flatMap((i) => [`${i}`, `member:${i}`])]],
    lengthCommand: 'ZCARD',
  },
  'a list of 100 MB': {
    count: 1e6,
    add: (numbers) => [['RPUSH', KEY, ...numbers.map(() => VALUE)]],
    lengthCommand: 'LLEN',
  },
  'a hash of 100 MB': {
    count: 1e6,
    add: (numbers) => [
      ['HSET', KEY, ...numbers.flatMap((i) => [`${i}`, VALUE])],
      ['HEXPIRE', KEY, '3600', 'FIELDS', '1', `${numbers[0]}`],
    ],
    lengthCommand: 'HLEN',
  },
  'a stream of 100 MB': {
    count: 250_000,
    setUp: ['XGROUP', 'CREATE', KEY, 'group', '0', 'MKSTREAM'],
    add: (numbers) => [
      ...numbers.map(() => ['XADD', KEY, '*', 'field', VALUE.repeat(4)]),
      ['XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', '100', 'STREAMS', KEY, '>'],
    ],
    lengthCommand: 'XLEN',
  },
}

async function send(member: MeshMember, requests: readonly (readonly string[])[]): Promise<Reply> {
  const client = await member.connect()
  for (const request of requests) client.command(...request)
  const replies = await client.take(requests.length, DEADLINE_MS)
  client.destroy()
  assertNoError(replies)
  return replies.at(-1)!
}

function assertNoError(replies: readonly Reply[]): void {
  assert.equal(replies.find(({ type }) => type === 'error')?.value, undefined)
}

async function statOf(member: MeshMember, name: string): Promise<number> {
  return Number(parseStats(await send(member, [['MESH', 'INFO']])).get(name))
}

function eventLoopCpuMs({ server }: MeshMember): number {
  return Number(readFileSync(`/proc/${server.pid}/schedstat`, 'latin1').split(' ')[0]) / 1e6
}

/** Sends requests through `member`, one round at a time, and records the longest wait. */
class Client {
  roundCount = 0
  wallMs = 0
  /** Of the node `busy`. */
  cpuMs = 0
  #isStopped = false
  readonly #running: Promise<void>

  constructor(member: MeshMember, busy: MeshMember, requestsOf: (round: number) => string[][]) {
    this.#running = this.#run(member, busy, requestsOf)
  }

  stop(): Promise<void> {
    this.#isStopped = true
    return this.#running
  }

  toString(): string {
    return `${Math.round(this.wallMs)} ms (CPU ${Math.round(this.cpuMs)})`
  }

  async #run(member: MeshMember, busy: MeshMember, requestsOf: (round: number) => string[][]): Promise<void> {
    const client = await member.connect()
    for (; !this.#isStopped; await sleep(2)) {
      const requests = requestsOf(this.roundCount++)
      const [wallMs, cpuMs] = [performance.now(), eventLoopCpuMs(busy)]
      for (const request of requests) client.command(...request)
      assertNoError(await client.take(requests.length, DEADLINE_MS))
      this.wallMs = Math.max(this.wallMs, performance.now() - wallMs)
      this.cpuMs = Math.max(this.cpuMs, eventLoopCpuMs(busy) - cpuMs)
    }
    client.destroy()
  }
}

async function run(t: TestContext, { add, count, lengthCommand, setUp }: Collection): Promise<void> {
  const mesh = await MeshProcesses.start(3, [], [], MALLOC_ENVIRONMENT)
  const watcher = new MemoryWatcher(mesh, Number.POSITIVE_INFINITY)
  t.after(() => {
    watcher.stop()
    return mesh.kill()
  })
  const [primary, replica, receiver] = await mesh.primaryAndReplicas()
  let length = 0
  const addSome = (some: number): string[][] => add(Array.from({ length: some }, () => length++))
  if (setUp !== undefined) await send(primary, [setUp])
  while (length < count) await send(primary, Array.from({ length: 10 }, () => addSome(1000)).flat())
  const valueBytes = Number((await send(primary, [['MEMORY', 'USAGE', KEY]])).value)

  const measure = async (name: string, bringBack: () => unknown): Promise<void> => {
    const syncCount = await statOf(primary, 'mesh_syncs_completed')
    const sentBefore = await statOf(primary, 'mesh_rebalance_bytes_out')
    const writers = [primary, replica].map((member) => new Client(member, primary, () => addSome(1)))
    const others = [primary, replica].map((member) => new Client(member, primary, () => [['INCR', 'other']]))
    await bringBack()
    const startMs = performance.now()
    others.push(new Client(receiver, receiver, () => [['PING']]))
    const isSynced = async () => (await statOf(primary, 'mesh_syncs_completed')) > syncCount
    await eventually('the sync ends', isSynced, DEADLINE_MS)
    const syncMs = Math.round(performance.now() - startMs)
    await Promise.all([...writers, ...others].map((client) => client.stop()))
    const sentBytes = (await statOf(primary, 'mesh_rebalance_bytes_out')) - sentBefore
    t.diagnostic(`${name}: ${Math.round(sentBytes / MB)} MB in ${syncMs} ms; peaks: ${watcher.describe()}`)
    t.diagnostic(`  other keys, at the primary, a replica and the receiver: ${others.join(', ')}`)
    t.diagnostic(`  this key, at the primary and a replica: ${writers.join(', ')}`)

    await mesh.formed(3)
    const copyLength = async () => Number((await send(receiver, [['READONLY'], [lengthCommand, KEY]])).value)
    await eventually('the receiver has every element', async () => (await copyLength()) === length)
    assert.ok(sentBytes > 90 * MB && sentBytes < 1.2 * valueBytes, `${sentBytes} bytes were sent`)
    for (const { cpuMs } of others) assert.ok(cpuMs < WAIT_MS_MAX, `a client waited for ${cpuMs} ms`)
  }

  await receiver.kill()
  await measure('after a restart', () => mesh.restart(receiver))

  receiver.freeze()
  await send(primary, addSome(1))
  // More than the log and the socket buffers hold.
  for (let i = 0; i < 100; i++) await send(primary, [['SET', 'filler', 'f'.repeat(MB)], ...addSome(1)])
  await measure('after a pause', () => receiver.thaw())
}

for (const [name, collection] of Object.entries(COLLECTIONS))
  test(`${name} is sent once, while it is written and other keys are served`, OPTIONS, (t) =>
    run(t, collection),
  )
