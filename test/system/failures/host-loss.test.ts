/*
 * Kills a host that runs three nodes, with the default settings. Each host is a loopback address.
 * test/system/simulation/failover/failure-domains.test.ts covers sharded mode and other layouts.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses, type NodeLocation } from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'
import { hypercache } from '../management/operator.ts'

const NEEDS_LINUX = { skip: process.platform !== 'linux' && 'needs several loopback addresses' }
const NODES_PER_HOST = 3
const KEYS = Array.from({ length: 500 }, (_, at) => `key:${at}`)
const DEADLINE_MS = 60_000

function locationOf(index: number): NodeLocation {
  return {
    host: `127.0.0.${1 + Math.floor(index / NODES_PER_HOST)}`,
    launch: (command, argv) => [command, [...argv]],
  }
}

/** Repeats the command for all keys until each gets the expected reply. */
async function untilAllKeys(
  member: MeshMember,
  [command, ...args]: readonly string[],
  expected: string,
): Promise<void> {
  let replies: string[] = []
  const check = async (): Promise<boolean> => {
    const client = await member.connect()
    for (const key of KEYS) client.command(command!, key, ...args)
    replies = (await client.take(KEYS.length)).map((reply) => show(reply))
    client.destroy()
    return replies.every((reply) => reply === expected)
  }
  await eventually(() => `${command} returns ${[...new Set(replies)].slice(0, 3)}`, check, DEADLINE_MS)
}

async function run({ host, port }: MeshMember, command: string): Promise<string> {
  return (await hypercache(undefined, `${command} --host ${host} --port ${port}`)).out
}

async function statusWhenOk(member: MeshMember): Promise<string> {
  let text = ''
  const isOk = async (): Promise<boolean> => {
    text = await run(member, 'status')
    return text.includes(' is ok.')
  }
  await eventually(() => `the mesh is ok: ${text}`, isOk, DEADLINE_MS)
  return text
}

test('nine nodes on three hosts keep all keys when the oldest host dies', NEEDS_LINUX, async (context) => {
  const mesh = await MeshProcesses.form(NODES_PER_HOST, [], [], {}, locationOf)
  context.after(() => mesh.kill())
  const oldest = [...mesh.members]
  await statusWhenOk(mesh.at(0))
  assert.match(await run(mesh.at(0), 'doctor'), /^0 problems, 0 warnings/m, 'a development mesh')
  for (const count of [6, 9]) {
    while (mesh.members.length < count) await mesh.add()
    await mesh.formed(count)
  }
  const survivor = mesh.at(8)
  await untilAllKeys(survivor, ['SET', 'value'], '+OK')
  const before = await statusWhenOk(survivor)

  // Freezing first keeps the nodes from reacting to each other's exit.
  for (const member of oldest) member.freeze()
  await Promise.all(oldest.map((member) => member.kill()))
  await untilAllKeys(survivor, ['STRLEN'], ':5')
  await mesh.formed(6)
  await untilAllKeys(survivor, ['STRLEN'], ':5')
  await untilAllKeys(survivor, ['SET', 'new value'], '+OK')

  assert.match(before, /^The mesh survives the loss of any one of its 3 hosts\.$/m)
  await statusWhenOk(survivor)
  assert.match(
    await run(survivor, 'doctor'),
    /^warning +topology +The mesh would not survive the loss of host/m,
  )
})
