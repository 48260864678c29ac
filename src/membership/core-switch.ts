/**
 * Selects the replication core. The switch is temporary and not meant for users: Raft will replace the legacy core once it
 * has sharding (docs/internals/consensus.md).
 */
import type { Config } from '../config/index.ts'

export type CoreName = 'legacy' | 'raft'

export const CORE_VARIABLE = 'MESH_CORE'
export const NEEDS_LEGACY_CORE = `the Raft core does not support sharding yet: unset ${CORE_VARIABLE}`

export function coreIn(environment: Readonly<Record<string, string | undefined>>): CoreName {
  return environment[CORE_VARIABLE] === 'raft' ? 'raft' : 'legacy'
}

export function supports(core: CoreName, config: Config): boolean {
  return core === 'legacy' || config.text('placement') !== 'sharded'
}
