/* Helpers for tests that move the primary of a simulated mesh. Nodes are identified by number. */

import { RECOVERING, SERVING } from '../../src/mesh/replication/roles/slot-roles.ts'
import type { FailoverResult } from '../../src/redis/session/mesh-interface.ts'
import { ignoreMessages, runUntil } from './data-helpers.ts'
import type { DataMesh } from './data-mesh.ts'

/** Returns -1 if no running node serves. */
export function primaryOf(mesh: DataMesh): number {
  return mesh.nodes.findIndex(
    (node, number) => node?.mesh.roles.roles[0] === SERVING && !mesh.isPaused(number),
  )
}

/** Requests a failover at a node. Returns `OK` or the refusal. */
export function failOver(mesh: DataMesh, at: number, target?: number, isForced = false): string {
  const results: FailoverResult[] = []
  const targetId = target === undefined ? undefined : mesh.nodes[target]!.mesh.settings.id
  mesh.nodes[at]!.mesh.failover.request(targetId, isForced, (result) => results.push(result))
  runUntil(mesh, 'the failover has ended', () => results.length > 0, 1)
  const result = results[0]!
  return 'refusal' in result ? result.refusal : 'OK'
}

/**
 * Kills the primary of the slot in a mesh of three. The successor is elected, but cannot commit its first entry, so
 * requests wait until the returned function is called.
 */
export function stallFailover(mesh: DataMesh, failed: number, successor: number, slot = 0): () => void {
  mesh.crash(failed, false)
  const elected = mesh.nodes[successor]!
  const resume = ignoreMessages(elected, ({ type }) => type === 'vote-request' || type === 'ack')
  const { roles, settings } = elected.mesh
  const isElected = (): boolean =>
    roles.roles[slot] === RECOVERING &&
    mesh.up.every((node) => node.mesh.roles.primaryId(slot) === settings.id)
  runUntil(mesh, 'the successor is elected', isElected, 1)
  return resume
}

/** The reasons of all moves to the running nodes, with one element per move. */
export function moveReasons(mesh: DataMesh): string[] {
  const counts = mesh.up.flatMap((node) => Object.entries(node.mesh.failover.counters))
  return counts.flatMap(([reason, count]) => Array<string>(count).fill(reason))
}
