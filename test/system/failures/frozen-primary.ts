/*
 * Repeatedly freezes the primary of a default multi-process mesh while ioredis, with its default retries, writes
 * through a healthy node.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { MeshProcesses, until } from '../../support/mesh-processes.ts'

/** A node that is frozen for too long is removed and has to rejoin. */
const REJOIN_MS = 60_000
const LOG_TAIL_LENGTH = 4000

/** Sends a write that stalls at the frozen primary, then a second write to the same key. */
async function overwrite(port: number, key: string, later: 'set' | 'del'): Promise<void> {
  const client = new Redis(port, '127.0.0.1')
  client.on('error', () => {})
  try {
    assert.equal(await client.set(key, 'old'), 'OK')
    if (later === 'set') assert.equal(await client.set(key, 'new'), 'OK')
    else assert.equal(await client.del(key), 1)
  } finally {
    client.disconnect()
  }
}

async function freezeOnce(mesh: MeshProcesses, round: number, frozenMs: number): Promise<void> {
  const [primary, replica] = await mesh.byRank()
  primary!.freeze()
  await Promise.all([
    overwrite(replica!.port, `set:${round}`, 'set'),
    overwrite(replica!.port, `del:${round}`, 'del'),
    sleep(frozenMs).then(() => primary!.thaw()),
  ])
  // Once the thawed node has committed a write, it has drained everything buffered in its sockets.
  await until(primary!, ['SET', 'thawed', String(round)], ({ value }) => value === 'OK')
  await mesh.formed(3, REJOIN_MS)
}

/** Returns the keys of all rounds so far that do not have their last acknowledged value. */
async function wrongKeys(mesh: MeshProcesses, rounds: number): Promise<string[]> {
  const wrong: string[] = []
  for (let round = 0; round < rounds; round++) {
    await until(mesh.at(0), ['MGET', `set:${round}`, `del:${round}`], ({ type, value }) => {
      if (type === 'error' || typeof value === 'string') return false
      if (value[0]!.value !== 'new') wrong.push(`set:${round}`)
      if (value[1]!.type !== 'nil') wrong.push(`del:${round}`)
      return true
    })
  }
  return wrong
}

export async function assertFreezesUndoNothing(
  freezesMs: readonly number[],
  isPersistent: boolean,
): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'hypercache-frozen-'))
  const disks = [1, 2, 3].map((number) => {
    const dir = mkdtempSync(join(root, `node-${number}-`))
    return isPersistent ? ['--appendonly', 'yes', '--dir', dir] : []
  })
  const mesh = await MeshProcesses.start(
    3,
    ['--placement', 'single-primary', '--read-consistency', 'quorum'],
    disks,
  )
  try {
    for (const [round, frozenMs] of freezesMs.entries()) {
      await freezeOnce(mesh, round, frozenMs)
      assert.deepEqual(await wrongKeys(mesh, round + 1), [], `after a freeze of ${frozenMs} ms`)
    }
  } catch (cause) {
    const logs = mesh.members.map(({ name, server }) => `${name}:\n${server.output.slice(-LOG_TAIL_LENGTH)}`)
    throw new Error(`persistence: ${isPersistent}\n${logs.join('\n')}`, { cause })
  } finally {
    await mesh.kill()
    rmSync(root, { recursive: true, force: true })
  }
}
