/*
 * The log of real nodes, as an operator reads it afterwards: each failure is logged with the names of the nodes and
 * the consequences. test/system/components/mesh-logs.test.ts limits the number of lines, which needs a quiet
 * machine.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { IDLE_INTERVAL_MS, PAUSE_MS } from '../../../src/runtime/scheduling/timings.ts'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshMember, withMesh } from '../../support/mesh-processes.ts'
import { namespacesFor } from '../namespaces/namespaces.ts'

const LOGGED_MS = 60_000
const SAME_SECRET =
  'Give all nodes the same --mesh-secret (on one machine, and without one, the same --requirepass), --mesh-name and --tls-cluster.'

/** Returns the node's log messages, without times. */
function logMessages({ server }: MeshMember): string[] {
  const lines = server.output.split('\n').filter((line) => line.startsWith('{') && line.endsWith('}'))
  return lines.map((line) => String(JSON.parse(line).msg).replace(/\b[\d.]+ (?:s|min)\b/g, '_ s'))
}

function hasLogged(member: MeshMember, message: string): boolean {
  return logMessages(member).some((line) => line.startsWith(message))
}

async function logs(member: MeshMember, message: string): Promise<void> {
  await eventually(`${member.name} tells: ${message}`, () => hasLogged(member, message), LOGGED_MS)
}

/** Waits until both survivors name the same successor, and returns it first. Either of them may win the election. */
async function logsFailover(
  failed: MeshMember,
  ...survivors: [MeshMember, MeshMember]
): Promise<[successor: MeshMember, other: MeshMember]> {
  const isNamed = ({ name }: MeshMember): boolean =>
    survivors.every((each) => hasLogged(each, `${failed.name} does not respond: failing over to ${name}`))
  await eventually(`the successor of ${failed.name} is told`, () => survivors.some(isNamed), LOGGED_MS)
  return isNamed(survivors[0]) ? survivors : [survivors[1], survivors[0]]
}

test('for a killed node, a frozen node and a lost majority the log names nodes and consequences', {
  timeout: 240_000,
}, async () => {
  await withMesh(3, [], async (mesh) => {
    const [first, ...replicas] = await mesh.primaryAndReplicas()
    await first.kill()
    const [second, third] = await logsFailover(first, ...replicas)
    await mesh.restart(first)
    await mesh.formed(3, 60_000)
    await eventually(
      'its return is told',
      () => logMessages(third).some((line) => line.startsWith(`${first.name} is back after _ s`)),
      LOGGED_MS,
    )

    second.freeze()
    // The failover is over before the pause is long enough to be logged. An idle node measures it from its next tick.
    await sleep(PAUSE_MS + 2 * IDLE_INTERVAL_MS)
    await logsFailover(second, first, third)
    second.thaw()
    await logs(second, 'this node was paused for _ s: its process was stopped, or got no CPU time')
    await mesh.formed(3, 60_000)

    await Promise.all([second.kill(), third.kill()])
    await eventually(
      'the lost majority is told',
      () => {
        return logMessages(first).some((line) =>
          /2 of 3 nodes are unreachable, no reads or writes until at least one returns$/.test(line),
        )
      },
      LOGGED_MS,
    )
    assert.doesNotMatch(logMessages(first).join('\n'), /[0-9a-f]{40}/)
  })
})

test('both nodes log why a peer with a different secret, or a remote peer without one, is refused', {
  timeout: 120_000,
}, async (context) => {
  const network = namespacesFor(context, 4)
  if (network === undefined) return
  const members: MeshMember[] = []
  const start = async (index: number, seeds: readonly string[], ...flags: string[]): Promise<MeshMember> => {
    const own = ['--protected-mode', 'no', ...flags]
    const member = new MeshMember(`node-${index + 1}`, await freePort(), own, {}, network.place(index))
    members.push(member)
    await member.start(seeds)
    return member
  }
  try {
    const open = await start(0, [])
    const unknownPeer = await start(1, [open.bus])
    await logs(
      open,
      `${unknownPeer.host} tried to join and was refused: this node has no mesh-secret. Give all nodes the same --mesh-secret.`,
    )
    const why = `its mesh-secret differs from that of this node, or one of them has none. ${SAME_SECRET}`
    await logs(unknownPeer, `${open.bus} has refused this node: ${why}`)

    const closed = await start(2, [], '--mesh-secret', 'the secret of this test')
    const mistaken = await start(3, [closed.bus], '--mesh-secret', 'another one, by mistake')
    await logs(
      closed,
      `${mistaken.host} tried to join and was refused: its mesh-secret differs from that of this node, or one of them has none. ${SAME_SECRET} It uses the key `,
    )
    await logs(mistaken, `${closed.bus} has refused this node: ${why}`)
  } finally {
    await Promise.all(members.map((member) => member.kill()))
    network.remove()
  }
})
