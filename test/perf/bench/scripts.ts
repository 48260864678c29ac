/**
 * Compares Lua script performance with redis-server, with a target per script (`npm run bench -- --only scripts`).
 *
 * Call times come from the server's INFO commandstats, so they exclude the client and the network. The BullMQ requests
 * are recorded from the real library.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Queue, Worker } from 'bullmq5'
import { type Command, Redis } from 'ioredis5'
import { shaOf } from '../../../src/redis/scripting/script-cache.ts'
import type { ChildServer } from '../../support/child-server.ts'
import { startRealRedis } from '../../support/real-redis.ts'
import { type Argument, encodeRequest } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { type Contestant, pairedContest } from './contest.ts'
import { CONNECTIONS, KEY_SPACE, redisBenchmark } from './load.ts'
import { median } from './measures.ts'
import type { Report } from './report.ts'
import { type Side, standaloneSide, startNode, startShardedMesh } from './sides.ts'

/** The script source, followed by the key count, the keys and the arguments. */
type ScriptCall = readonly [source: string, ...rest: Argument[]]

interface ScriptCase {
  readonly name: string
  readonly call: ScriptCall
  /** An unmeasured command that runs before each call. */
  readonly before?: readonly Argument[]
  readonly calls: number
  /** Maximum ratio to redis-server. */
  readonly target: number
}

const BATCH = 200
const RATE_LIMITER = "local n = redis.call('incr', KEYS[1]) redis.call('expire', KEYS[1], ARGV[1]) return n"
const RELEASE =
  "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
const FIB =
  'local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end return fib(27)'
const CONCAT = "local t = {} for i = 1, 20000 do t[#t + 1] = 'item' .. i end return #table.concat(t, ',')"
const SORT =
  'local t, x = {}, 1 for i = 1, 10000 do x = x * 16807 % 2147483647 t[i] = x end table.sort(t) return t[1]'
const PATTERNS = `local n = 0 for i = 1, 2000 do
  local s = 'user:' .. i .. ':session:abcdef'
  local kind, id = s:match('^(%a+):(%d+):') n = n + #kind + #id + #s:gsub(':', '/') end return n`
const INCRS = "for i = 1, tonumber(ARGV[1]) do redis.call('incr', KEYS[1]) end"
const TOKEN = 'f'.repeat(32)

function scriptCases(add: ScriptCall, take: ScriptCall): ScriptCase[] {
  return [
    { name: 'empty', call: ['', '0'], calls: 10_000, target: 0.5 },
    { name: 'rate limiter', call: [RATE_LIMITER, '1', 'rate:user:1', '60'], calls: 10_000, target: 1.1 },
    {
      name: 'redlock release',
      call: [RELEASE, '1', 'lock:1', TOKEN],
      before: ['SET', 'lock:1', TOKEN],
      calls: 10_000,
      target: 1.1,
    },
    { name: 'BullMQ addStandardJob', call: add, calls: 3000, target: 0.9 },
    // Consumes the jobs added by the previous case.
    { name: 'BullMQ moveToActive', call: take, calls: 3000, target: 1 },
    { name: 'fib(27)', call: [FIB, '0'], calls: 2, target: 0.3 },
    { name: '20,000 strings, table.concat', call: [CONCAT, '0'], calls: 4, target: 0.5 },
    { name: 'sort of 10,000 numbers', call: [SORT, '0'], calls: 8, target: 0.6 },
    { name: '2,000 x match and gsub', call: [PATTERNS, '0'], calls: 8, target: 1.2 },
  ]
}

export async function measureScripts(report: Report, rounds: number): Promise<void> {
  const servers = [await startNode(), await startRealRedis()]
  const [add, take] = await recordBullmq(servers[1]!)
  for (const row of scriptCases(add, take)) {
    const contestants = servers.map((server) => ({
      side: standaloneSide(server),
      run: (calls: number) => timeCalls(server, row, calls),
    }))
    // Use many short rounds, because a shared machine's speed varies from second to second.
    const [ours, theirs] = await pairedContest(contestants, row.calls, rounds * 15)
    report.add({
      what: row.name,
      unit: 'us a call',
      ours: ours!.us!,
      theirs: theirs!.us!,
      isRate: false,
      against: 'redis-server',
      target: row.target,
    })
  }
  await Promise.all(servers.map((server) => server.kill()))
  await measureOneCore(report)
  await measureFirstScripts(report, add[0])
  await measureNetwork(report, rounds)
}

/** Pins the servers to one core. As in most containers, the long-script thread gets no core of its own. */
async function measureOneCore(report: Report): Promise<void> {
  const servers = [await startNode(), await startRealRedis()]
  for (const { pid } of servers)
    execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', '0', String(pid)])
  for (const count of [100_000, 1_000_000]) {
    const contestants = servers.map((server) => ({
      side: standaloneSide(server),
      run: (calls: number) => timeCalls(server, { call: [INCRS, '1', 'count', String(count)] }, calls),
    }))
    const [ours, theirs] = await pairedContest(contestants, 1, 5)
    report.add({
      what: `${count.toLocaleString('en-US')} INCRs in one script, on one core`,
      unit: 'ms',
      ours: ours!.us! / 1000,
      theirs: theirs!.us! / 1000,
      isRate: false,
      against: 'redis-server',
      target: 3,
    })
  }
  await Promise.all(servers.map((server) => server.kill()))
}

async function timeCalls(
  server: ChildServer,
  { before, call: [source, ...rest] }: Pick<ScriptCase, 'before' | 'call'>,
  calls: number,
): Promise<{ us: number }> {
  const client = await server.connect()
  await client.call('SCRIPT', 'LOAD', source)
  await client.call('CONFIG', 'RESETSTAT')
  const requests = [...(before === undefined ? [] : [before]), ['EVALSHA', shaOf(source), ...rest]].map(
    encodeRequest,
  )
  const count = Math.min(BATCH, calls)
  const batch = Buffer.concat(Array.from({ length: count }, () => requests).flat())
  for (let done = 0; done < calls; done += count) {
    client.send(batch)
    await client.take(count * requests.length)
  }
  const us = await microsecondsOf(client, 'evalsha')
  client.destroy()
  return { us }
}

/** Mean duration of a command since the stats were reset. Asserts that no call failed. */
async function microsecondsOf(client: RespSocket, command: string): Promise<number> {
  const lines = String((await client.call('INFO', 'commandstats')).value).split('\r\n')
  const line = lines.find((one) => one.startsWith(`cmdstat_${command}:`)) ?? ''
  const found = /:calls=(\d+),usec=(\d+),.*failed_calls=0/.exec(line)
  assert.ok(found, `${command} has failed: ${line}`)
  return Number(found[2]) / Number(found[1])
}

/** Records the script calls BullMQ uses to add and fetch a job. ioredis sends a script's source on first use. */
async function recordBullmq({ port }: ChildServer): Promise<[add: ScriptCall, take: ScriptCall]> {
  const connection = new Redis({ port, maxRetriesPerRequest: null })
  const sent: Command[] = []
  const send = connection.sendCommand.bind(connection)
  connection.sendCommand = (command, stream) => {
    sent.push(command)
    return send(command, stream)
  }
  const lastScript = (): ScriptCall => {
    const [source, ...rest] = sent.findLast(({ name }) => name === 'eval')!.args
    return [
      Buffer.from(String(source)).toString('latin1'),
      ...rest.map((arg) => (Buffer.isBuffer(arg) ? arg : String(arg))),
    ]
  }
  const options = { connection: connection as never }
  const queue = new Queue('mail', options)
  await queue.add('send', { to: 'ada@example.com', subject: 'Welcome' })
  const add = lastScript()
  const worker = new Worker('mail', null, options)
  assert.ok(await worker.getNextJob(TOKEN))
  const take = lastScript()
  await Promise.all([worker.close(true), queue.close()])
  await connection.flushall()
  connection.disconnect()
  return [add, take]
}

/** Reports median client-side latency across newly started processes. */
async function measureFirstScripts(report: Report, bullmq: string): Promise<void> {
  const rows = [
    { what: 'first EVAL of a process', limitMs: 40, found: [] as number[] },
    { what: 'first load of a BullMQ script', limitMs: 15, found: [] as number[] },
    { what: 'later load of a BullMQ script', limitMs: 2, found: [] as number[] },
  ]
  for (let round = 0; round < 7; round++) {
    const server = await startNode()
    const client = await server.connect()
    await client.call('GET', 'ready')
    const times: number[] = []
    const loads = Array.from({ length: 100 }, (_, i) => ['SCRIPT', 'LOAD', `local copy = ${i} ${bullmq}`])
    for (const request of [['EVAL', RATE_LIMITER, '1', 'k', '60'], ...loads]) {
      const startMs = performance.now()
      assert.notEqual((await client.call(...request)).type, 'error')
      times.push(performance.now() - startMs)
    }
    for (const [i, ms] of [times[0]!, times[1]!, median(times.slice(50))].entries()) rows[i]!.found.push(ms)
    await server.kill()
  }
  for (const { found, limitMs, what } of rows) {
    report.add({
      what,
      unit: 'ms',
      ours: median(found),
      theirs: limitMs,
      isRate: false,
      against: 'the limit',
      target: 1,
    })
  }
}

/** 50 connections with pipelines of 16, divided among the nodes; every node gets requests for all keys. */
function overNetwork(side: Side, request: readonly string[]): Contestant {
  const { length } = side.ports
  const flags = { P: 16, r: KEY_SPACE, c: Math.round(CONNECTIONS / length) }
  const run = async (requests: number): Promise<{ perSecond: number }> => {
    const startMs = performance.now()
    await Promise.all(
      side.ports.map((port) => redisBenchmark(port, Math.round(requests / length), flags, request)),
    )
    return { perSecond: (requests * 1000) / (performance.now() - startMs) }
  }
  return { side, run }
}

async function measureNetwork(report: Report, rounds: number): Promise<void> {
  const [node, redis, mesh] = [
    standaloneSide(await startNode()),
    standaloneSide(await startRealRedis()),
    await startShardedMesh(),
  ]
  for (const { ports } of [node, redis, mesh])
    await (await RespSocket.connect(ports[0]!)).call('SCRIPT', 'LOAD', RATE_LIMITER)
  const limit = ['EVALSHA', shaOf(RATE_LIMITER), '1', 'rate:__rand_int__', '600']
  const [ours, theirs] = await pairedContest(
    [overNetwork(node, limit), overNetwork(redis, limit)],
    40_000,
    rounds * 35,
  )
  const what = 'rate limiter, 50 connections, pipeline 16'
  report.add({
    what,
    unit: 'scripts/s',
    ours: ours!.perSecond!,
    theirs: theirs!.perSecond!,
    isRate: true,
    against: 'redis-server',
    target: 1,
  })
  const [scripts, incr] = await pairedContest(
    [overNetwork(mesh, limit), overNetwork(mesh, ['INCR', 'count:__rand_int__'])],
    100_000,
    rounds * 7,
  )
  report.add({
    what: `${what}, three nodes`,
    unit: 'commands/s',
    ours: 2 * scripts!.perSecond!,
    theirs: incr!.perSecond!,
    isRate: true,
    against: 'our INCR',
    target: 0.8,
  })
  await Promise.all([node, redis, mesh].map((side) => side.kill()))
}
