/*
 * Checks that a command allocates no objects on the coordinator, primary or replicas. Each request batch and frame does
 * allocate, because node:net creates objects for every write, so the test compares long pipelines with an equal number
 * of short ones.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { encodeRequest } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

const COUNTER = fileURLToPath(new URL('../../support/allocation-counter.cjs', import.meta.url))
/** The smallest V8 allocation: a heap number (any number that is not a Smi). */
const NUMBER_BYTES = 16
const [SHORT, LONG] = [10, 400]
const TURNS = 40
/** Unoptimized code boxes every non-Smi number, so warm-up rounds are needed. */
const [ROUNDS_MIN, ROUNDS_MAX] = [5, 100]
const VALUE = 'v'.repeat(100)

/** Timestamps and versions are not Smis. They are boxed when passed to a function that V8 has not inlined. */
const COMMANDS: readonly (readonly [args: readonly string[], numbers: number])[] = [
  [['SET', VALUE], 1],
  [['GET'], 0],
  [['SET', VALUE, 'EX', '3600'], 3],
]

const lowest = (some: number[], others: number[]): number[] =>
  some.map((one, at) => Math.min(one, others[at]!))

async function allocatedBytes({ server }: MeshMember): Promise<number> {
  server.output = ''
  process.kill(server.pid, 'SIGUSR2')
  for (;;) {
    const found = /allocated (-?\d+) bytes/.exec(server.output)
    if (found !== null) return Number(found[1])
    await new Promise(setImmediate)
  }
}

/** Returns the bytes each node allocates for one pipeline. */
async function bytesOfTurn(
  { members }: MeshProcesses,
  client: RespSocket,
  requests: readonly Buffer[],
): Promise<number[]> {
  const pipeline = Buffer.concat(requests)
  await Promise.all(members.map(allocatedBytes))
  for (let turn = 0; turn < TURNS; turn++) {
    client.send(pipeline)
    assert.ok((await client.take(requests.length)).every(({ type }) => type !== 'error'))
  }
  return (await Promise.all(members.map(allocatedBytes))).map((bytes) => bytes / TURNS)
}

test('GET and SET allocate no objects on any node, whichever node coordinates them', {
  timeout: 180_000,
}, async (t) => {
  const mesh = await MeshProcesses.start(3, [], [], {
    NODE_OPTIONS: `--require "${COUNTER}"`,
  })
  t.after(() => mesh.kill())
  for (const entry of (await mesh.byRank()).slice(0, 2)) {
    const client = await entry.connect()
    t.after(() => client.destroy())
    // Regression: the length of a large value once turned all reader and writer offsets into floats permanently.
    await client.call('SET', 'long', VALUE.repeat(1000))
    await client.call('GET', 'long')
    for (const [[name, ...rest], numbers] of COMMANDS) {
      const requests = Array.from({ length: LONG }, (_, key) => encodeRequest([name!, `key:${key}`, ...rest]))
      const limit = (numbers + 0.5) * NUMBER_BYTES
      let bytesEach = [limit]
      // Other work of a node only adds bytes, so the lowest counts are the true ones.
      let short = mesh.members.map(() => Number.POSITIVE_INFINITY)
      let long = short
      for (
        let round = 0;
        round < ROUNDS_MIN || (round < ROUNDS_MAX && Math.max(...bytesEach) >= limit);
        round++
      ) {
        short = lowest(short, await bytesOfTurn(mesh, client, requests.slice(0, SHORT)))
        long = lowest(long, await bytesOfTurn(mesh, client, requests))
        bytesEach = long.map((bytes, at) => Math.round((bytes - short[at]!) / (LONG - SHORT)))
      }
      const text = `${name} with ${rest.length + 1} arguments at ${entry.name}: ${bytesEach.join(', ')} bytes each`
      t.diagnostic(text)
      assert.ok(Math.max(...bytesEach) < limit, text)
    }
  }
})
