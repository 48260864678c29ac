/*
 * Nodes join, leave and restart, and clients of the other nodes must not notice it. CI runs one round. For more:
 *
 *   HYPERCACHE_ROUNDS=10 HYPERCACHE_SPINNERS=2 node --import tsx --test test/long/failures/mesh-churn.test.ts
 *
 * The spinners are processes that use the CPU meanwhile.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import test from 'node:test'
import {
  type MeshMember,
  type MeshProcesses,
  PLACEMENT_FLAGS,
  PLACEMENTS,
  withMesh,
} from '../../support/mesh-processes.ts'
import { SteadyClients } from '../../system/failures/steady-clients.ts'

const ROUNDS = Number(process.env.HYPERCACHE_ROUNDS ?? 1)
const SPINNERS = Number(process.env.HYPERCACHE_SPINNERS ?? 0)
const FORMED_MS = 60_000

async function stopped(member: MeshMember): Promise<void> {
  member.server.signal('SIGTERM')
  assert.equal(await member.server.waitForExit(), 0, member.server.output)
}

async function joinAndLeave(mesh: MeshProcesses, clients: SteadyClients): Promise<void> {
  const fourth = await mesh.add()
  await mesh.formed(4, FORMED_MS)
  clients.report('a fourth node has joined')
  await stopped(fourth)
  await mesh.formed(3, FORMED_MS)
  mesh.members.pop()
  clients.report('it has left')
}

async function restartAll(mesh: MeshProcesses, clients: SteadyClients): Promise<void> {
  for (const member of mesh.members) {
    await clients.detach(member)
    await stopped(member)
    await mesh.restart(member)
    await mesh.formed(3, FORMED_MS)
    await clients.attach(member)
    clients.report(`${member.name} has restarted`)
  }
}

for (const placement of PLACEMENTS)
  test(`nodes join, leave and restart under load, and clients of the others see no error and no missing key: ${placement}`, {
    timeout: 60_000 + ROUNDS * 120_000,
  }, async () => {
    const spinners = Array.from({ length: SPINNERS }, () => spawn(process.execPath, ['-e', 'for(;;);']))
    try {
      await withMesh(3, PLACEMENT_FLAGS[placement], async (mesh) => {
        const clients = new SteadyClients(3)
        await clients.fill(mesh.at(0))
        for (const member of mesh.members) await clients.attach(member)
        for (let round = 0; round < ROUNDS; round++) {
          await joinAndLeave(mesh, clients)
          await restartAll(mesh, clients)
        }
        await clients.stop()
        clients.assertServed()
      })
    } finally {
      for (const spinner of spinners) spinner.kill('SIGKILL')
    }
  })
