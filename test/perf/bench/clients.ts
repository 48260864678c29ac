/*
 * Compares a default three-node mesh with Valkey and two replicas in two scenes: a reconnect storm of ioredis clients,
 * and one script that makes many calls. Needs Linux, and Valkey 9.1 (CONTRIBUTING.md, "Tools").
 *
 *   npm run bench:clients -- [--scenes reconnect,script] [--rounds 5] [--clients 3000] [--calls 400000] [--checkout DIR]
 *
 * The sides take turns. CPU time is that of the process that serves the clients, and of all three processes.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { Redis } from 'ioredis'
import { programOf } from '../../support/real-redis.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { environmentWithTools } from '../../support/tiers/tools.ts'
import { measureAlternating, median } from './measures.ts'
import { OUR_PROGRAM, primaryOf, programIn, type Side, startDefaultMesh, startRedis } from './sides.ts'

const { values: options } = parseArgs({
  options: {
    scenes: { type: 'string', default: 'reconnect,script' },
    rounds: { type: 'string', default: '5' },
    clients: { type: 'string', default: '3000' },
    calls: { type: 'string', default: '400000' },
    checkout: { type: 'string' },
  },
})

const SCRIPT = "for i = 1, tonumber(ARGV[1]) do redis.call('HSET', KEYS[1], 'field:' .. i, i) end return 1"
const SCRIPT_DEADLINE_MS = 60_000

/** Runs the measured part of a scene, and returns the function that cleans up after it. */
type Scene = (port: number) => Promise<() => Promise<void>>

/** With its default options, ioredis sends INFO before any command of the application. */
const reconnect: Scene = async (port) => {
  const clients = Array.from(
    { length: Number(options.clients) },
    () => new Redis({ host: '127.0.0.1', port }),
  )
  // A full accept queue can reset a connection. The client then tries again, which is part of the measured time.
  for (const client of clients) client.on('error', () => {})
  await Promise.all(clients.map((client) => client.get('key')))
  return async () => {
    const ends = clients.map((client) => once(client, 'end'))
    for (const client of clients) client.disconnect()
    await Promise.all(ends)
  }
}

const script: Scene = async (port) => {
  const client = await RespSocket.connect(port)
  client.command('EVAL', SCRIPT, '1', 'hash', options.calls)
  const reply = await client.next(SCRIPT_DEADLINE_MS)
  assert.equal(reply.type, 'integer', String(reply.value))
  return async () => {
    await client.call('DEL', 'hash')
    client.destroy()
  }
}

async function measure(side: Side, scene: Scene) {
  const port = await primaryOf(side)
  const cpuBefore = side.cpuSecondsByProcess
  const startMs = performance.now()
  const cleanUp = await scene(port)
  const wall = (performance.now() - startMs) / 1000
  const at = side.ports.indexOf(port)
  const primary = side.cpuSecondsByProcess[at]! - cpuBefore[at]!
  await side.quiesce()
  const all = side.cpuSeconds - cpuBefore.reduce((sum, seconds) => sum + seconds)
  await cleanUp()
  await side.quiesce()
  return { 'wall time': wall, 'CPU of the primary': primary, 'CPU of all processes': all }
}

const SCENES = new Map(Object.entries({ reconnect, script }))

Object.assign(process.env, environmentWithTools())
const mesh = await startDefaultMesh([], options.checkout ? programIn(options.checkout) : OUR_PROGRAM)
const valkey = await startRedis([], programOf('valkey-9'))
try {
  for (const name of options.scenes.split(',')) {
    const scene = SCENES.get(name) ?? assert.fail(`unknown scene "${name}": use ${[...SCENES.keys()]}`)
    const { ours, theirs } = await measureAlternating(Number(options.rounds), mesh, valkey, (side) =>
      measure(side, scene),
    )
    console.log(`${name}: median seconds (each round)`)
    for (const figure of Object.keys(ours[0]!) as (keyof (typeof ours)[number])[]) {
      const [a, b] = [ours.map((round) => round[figure]), theirs.map((round) => round[figure])]
      const ratio = (median(a) / median(b)).toFixed(2)
      console.log(`  ${figure.padEnd(21)} ${ratio}x  mesh ${summaryOf(a)}  Valkey ${summaryOf(b)}`)
    }
  }
} finally {
  await Promise.all([mesh.kill(), valkey.kill()])
}

function summaryOf(seconds: readonly number[]): string {
  return `${median(seconds).toFixed(2)} (${seconds.map((one) => one.toFixed(2)).join(' ')})`
}
