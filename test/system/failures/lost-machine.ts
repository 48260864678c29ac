/*
 * Crashes nodes of a persistent three-node mesh and restarts all but one. Shared by lost-machine.test.ts and its KPI.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { eventually } from '../../support/eventually.ts'
import {
  type MeshMember,
  MeshProcesses,
  PLACEMENT_FLAGS,
  type Placement,
} from '../../support/mesh-processes.ts'
import { show } from '../../support/reply.ts'

/** The nodes that crash, by rank. The first of them never returns. */
export const OUTAGES = {
  'both replicas crash': [2, 1],
  'the primary and a replica crash': [0, 1],
  'all nodes crash': [0, 1, 2],
} as const

const KEYS = Array.from({ length: 300 }, (_, at) => `key:${at}`)
const DEADLINE_MS = 90_000
/** If gossip has downed the survivor, the member list forms again only after several of its timeouts. Service does not wait for it. */
const MEMBER_LIST_DEADLINE_MS = 150_000

/** Sends the command for every key, and returns the distinct replies. */
async function callForAllKeys(member: MeshMember, command: string): Promise<string> {
  const client = await member.connect()
  try {
    for (const key of KEYS) client.command(command, key)
    return [...new Set((await client.take(KEYS.length)).map((reply) => show(reply)))].join()
  } finally {
    client.destroy()
  }
}

async function untilServing(member: MeshMember): Promise<void> {
  const client = await member.connect()
  const isServing = async (): Promise<boolean> => {
    const { value } = await client.call('CLUSTER', 'INFO')
    return String(value).includes('cluster_state:ok') && (await callForAllKeys(member, 'EXISTS')) === ':1'
  }
  try {
    await eventually(() => `${member.name} serves all keys:\n${member.server.output}`, isServing, DEADLINE_MS)
  } finally {
    client.destroy()
  }
}

/** Returns the time from the restart until both nodes serve. Throws if they do not, or if a write is lost. */
export async function loseMachine(placement: Placement, ranks: readonly number[]): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-lost-machine-'))
  const dirs = ['1', '2', '3'].map((name) => ['--dir', join(directory, name)])
  let mesh: MeshProcesses | undefined
  try {
    mesh = await MeshProcesses.start(3, ['--appendonly', 'yes', ...PLACEMENT_FLAGS[placement]], dirs)
    const members = await mesh.byRank()
    const crashed = ranks.map((rank) => members[rank]!)
    assert.equal(await callForAllKeys(members[0]!, 'INCR'), ':1')
    // Freezing first keeps the nodes from reacting to each other's exit, as in a power loss.
    for (const member of crashed) member.freeze()
    await Promise.all(crashed.map((member) => member.kill()))
    const startMs = performance.now()
    await Promise.all(crashed.slice(1).map((member) => member.start(members.map(({ bus }) => bus))))
    for (const member of mesh.running) await untilServing(member)
    const resumedMs = performance.now() - startMs
    await mesh.formed(2, MEMBER_LIST_DEADLINE_MS)
    for (const [at, member] of mesh.running.entries())
      assert.equal(await callForAllKeys(member, 'INCR'), `:${at + 2}`)
    return resumedMs
  } finally {
    await mesh?.kill()
    rmSync(directory, { recursive: true, force: true })
  }
}
