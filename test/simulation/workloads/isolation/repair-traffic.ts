/*
 * Checks that repair ends while clients keep writing. Copies that are equal once the clients have stopped do not show
 * that: a transfer that each new write invalidates loops for as long as there is load.
 */
import type { Reply } from '../../../support/reply.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import { LocalConnection } from '../local-reads/connection.ts'

/** The fields of MESH INFO that count data which is sent outside of normal replication. */
const COUNTERS = [
  'mesh_hints_replayed',
  'mesh_repair_keys_pushed',
  'mesh_rebalance_keys_in',
  'mesh_rebalance_keys_out',
  'mesh_sync_keys_compared',
  'mesh_syncs_completed',
  'mesh_syncs_failed',
]

export const REPAIR_INTERVAL_SECONDS = 3
/** Spans two rounds of anti-entropy, and the deadline of a transfer. */
const QUIET_MS = 7000
const LIMIT_MS = 4 * QUIET_MS
const REPLY_LIMIT_MS = 1000

/** Runs the simulation until no counter has moved for a while. Returns a violation if that does not happen. */
export function awaitEndOfRepair(mesh: DataMesh, acknowledgedWrites: () => number): string | undefined {
  const { world } = mesh
  const endMs = world.nowMs + LIMIT_MS
  let before = readCounters(mesh)
  for (;;) {
    const writesBefore = acknowledgedWrites()
    world.runFor(QUIET_MS)
    const after = readCounters(mesh)
    const moved = [...after].filter(([name, value]) => value !== before.get(name))
    if (acknowledgedWrites() === writesBefore)
      return `no write succeeded for ${QUIET_MS / 1000} s after healing`
    if (moved.length === 0) return undefined
    if (world.nowMs >= endMs) {
      const changes = moved.map(([name, value]) => `${name} +${value - (before.get(name) ?? 0)}`)
      return `repair does not end within ${LIMIT_MS / 1000} s under load: ${changes.join(', ')}`
    }
    before = after
  }
}

function readCounters(mesh: DataMesh): Map<string, number> {
  const counters = new Map<string, number>()
  for (const { address, name } of mesh.up) {
    const fields = meshInfoAt(mesh, address)
    for (const counter of COUNTERS) {
      const at = fields.findIndex(({ value }) => value === counter)
      if (at === -1) throw new Error(`MESH INFO at ${name} has no ${counter}`)
      counters.set(`${counter} at ${name}`, Number(fields[at + 1]!.value))
    }
  }
  return counters
}

function meshInfoAt(mesh: DataMesh, address: string): readonly Reply[] {
  const connection = new LocalConnection(mesh, address)
  let fields: readonly Reply[] = []
  mesh.world.runUntil(() => connection.state === 'open', REPLY_LIMIT_MS, 1)
  connection.send([[['MESH', 'INFO'], ({ value }) => (fields = typeof value === 'string' ? [] : value)]])
  mesh.world.runUntil(() => connection.pendingCount === 0, REPLY_LIMIT_MS, 1)
  connection.close()
  return fields
}
