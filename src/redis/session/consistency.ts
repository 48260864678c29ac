/**
 * Sets a session's initial read and write consistency levels. Their effect is implemented in src/mesh/replication.
 */
import type { Config } from '../../config/index.ts'
import { type Level, stricter } from './consistency-level.ts'
import type { Session } from './session.ts'

/** Applies the configured levels to a new or reset session. */
export function useConfiguredLevels(session: Session, config: Config): void {
  session.readLevel = stricter(session.readLevelMin, config.text('read-consistency') as Level)
  session.writeLevel = config.text('write-consistency') as Level
  session.hasOwnLevels = false
}
