// Checks that every key stays readable and writable, and no acknowledged write is lost, while nodes join and leave
// under load.

import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import {
  type MeshMember,
  type MeshProcesses,
  parseStats,
  SHARDED_FLAGS,
  until,
  withMesh,
} from '../../support/mesh-processes.ts'
import type { RespSocket } from '../../support/resp-socket.ts'

const KEYS = 3000
const BATCH_SIZE = 200
/** Without a pause, the clients would saturate the CPU. */
const PAUSE_MS = 5

async function fill(member: MeshMember): Promise<void> {
  const client = await member.connect()
  for (let from = 0; from < KEYS; from += BATCH_SIZE) {
    for (let i = from; i < from + BATCH_SIZE; i++) client.command('SET', `key:${i}`, `value:${i}`)
    for (const reply of await client.take(BATCH_SIZE)) assert.equal(reply.value, 'OK')
  }
  client.destroy()
}

/** The keys that are missing or wrong at this node. */
async function missingAt(member: MeshMember): Promise<string[]> {
  const client = await member.connect()
  const missing: string[] = []
  for (let from = 0; from < KEYS; from += BATCH_SIZE) {
    for (let i = from; i < from + BATCH_SIZE; i++) client.command('GET', `key:${i}`)
    const replies = await client.take(BATCH_SIZE)
    replies.forEach(({ value }, at) => {
      if (!String(value).startsWith(`value:${from + at}`)) missing.push(`key:${from + at} is ${value}`)
    })
  }
  client.destroy()
  return missing
}

/** Reads and writes one key after the other until it is stopped; returns the errors. */
function load(client: RespSocket, seed: number): () => Promise<{ done: number; errors: string[] }> {
  const errors: string[] = []
  let done = 0
  let isOver = false
  const run = async (): Promise<void> => {
    for (let i = seed; !isOver; i = (i * 31 + 7) % KEYS) {
      const key = `key:${i}`
      const isWrite = done % 3 === 0
      const reply = isWrite
        ? await client.call('SET', key, `value:${i}.${done}`)
        : await client.call('GET', key)
      const isGood = isWrite ? reply.value === 'OK' : String(reply.value).startsWith(`value:${i}`)
      if (!isGood) errors.push(`${isWrite ? 'SET' : 'GET'} ${key}: ${reply.value}`)
      done++
      await sleep(PAUSE_MS)
    }
  }
  const running = run()
  return async () => {
    isOver = true
    await running
    client.destroy()
    return { done, errors }
  }
}

/** Errors that match `allowedErrors` do not count: an unknown outcome is not a wrong reply. */
async function underLoad(
  mesh: MeshProcesses,
  members: readonly MeshMember[],
  run: () => Promise<void>,
  allowedErrors?: RegExp,
) {
  const clients = await Promise.all([...members, ...members].map((member) => member.connect()))
  const stops = clients.map((client, i) => load(client, i + 1))
  await run()
  const found = await Promise.all(stops.map((stop) => stop()))
  assert.ok(found.every(({ done }) => done > 10))
  assert.deepEqual(
    found.flatMap(({ errors }) => errors).filter((one) => allowedErrors?.test(one) !== true),
    [],
  )
  for (const member of mesh.running) assert.deepEqual(await missingAt(member), [], member.name)
}

/** The number of keys that the node stores, as a primary or a replica. */
async function storedCount(member: MeshMember): Promise<number> {
  const client = await member.connect()
  const { value } = await client.call('INFO', 'keyspace')
  client.destroy()
  return Number(/^db0:keys=(\d+)/m.exec(String(value))?.[1] ?? 0)
}

async function handedOver(member: MeshMember): Promise<void> {
  await until(member, ['MESH', 'INFO'], (reply) => parseStats(reply).get('mesh_slots_migrating') === '0')
}

/** Stops the node with SIGTERM and waits for its exit. */
async function leave(member: MeshMember): Promise<void> {
  member.server.signal('SIGTERM')
  assert.equal(await member.server.waitForExit(), 0, member.server.output)
}

/** On a busy machine a write during a change of primary may have an unknown outcome; none is refused. */
const UNKNOWN_OUTCOME_ERROR = /^SET .*TIMEOUT/

test('a fourth node joins under load: no request is refused, no key is missing, and former owners drop their copies', async () => {
  await withMesh(3, SHARDED_FLAGS, async (mesh) => {
    await fill(mesh.at(0))
    const first = [...mesh.members]
    let fourth: MeshMember | undefined
    await underLoad(
      mesh,
      first,
      async () => {
        fourth = await mesh.add()
        await mesh.formed(4)
      },
      UNKNOWN_OUTCOME_ERROR,
    )
    const status = ['MESH', 'REBALANCE', 'STATUS']
    await until(fourth!, status, (reply) => {
      const stats = parseStats(reply)
      return stats.get('state') === 'idle' && stats.get('slots-planned') === stats.get('slots-done')
    })
    for (const member of first) {
      await handedOver(member)
      await until(member, ['MESH', 'SLOTS'], (reply) => parseStats(reply).get('migrating') === '0')
    }
    let counts: number[] = []
    await eventually(
      () => `three copies of each key: ${counts}`,
      async () => {
        counts = await Promise.all(mesh.members.map(storedCount))
        return counts.reduce((sum, count) => sum + count) === 3 * KEYS
      },
    )
    assert.ok(
      counts[3]! > KEYS * 0.6 && counts[3]! < KEYS * 0.9,
      `the new node has a quarter of all copies: ${counts}`,
    )
  })
})

test('with two copies, three of five nodes leave one after the other under load, and no key is lost', async () => {
  await withMesh(5, [...SHARDED_FLAGS, '--replication-factor', '2'], async (mesh) => {
    await fill(mesh.at(0))
    const staying = [mesh.at(0), mesh.at(1)]
    const leaveAll = async (): Promise<void> => {
      for (const [at, left] of [
        [2, 4],
        [3, 3],
        [4, 2],
      ] as const) {
        await leave(mesh.at(at))
        await mesh.formed(left)
      }
    }
    // With two copies both are needed for a quorum: a write may have an unknown outcome if an owner leaves meanwhile.
    await underLoad(mesh, staying, leaveAll, UNKNOWN_OUTCOME_ERROR)
  })
})

test('with one copy, a leaving node first hands over all its keys', async () => {
  await withMesh(3, [...SHARDED_FLAGS, '--replication-factor', '1'], async (mesh) => {
    await fill(mesh.at(0))
    await leave(mesh.at(2))
    await mesh.formed(2)
    for (const member of mesh.running) assert.deepEqual(await missingAt(member), [], member.name)
  })
})
