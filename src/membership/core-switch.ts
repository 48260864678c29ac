/**
 * Selects the replication core. The switch is temporary and not meant for users: Raft will replace the legacy core
 * (docs/internals/consensus.md).
 */

export type CoreName = 'legacy' | 'raft'

export const CORE_VARIABLE = 'MESH_CORE'

export function coreIn(environment: Readonly<Record<string, string | undefined>>): CoreName {
  return environment[CORE_VARIABLE] === 'raft' ? 'raft' : 'legacy'
}
