/**
 * Consistency [Rule]: the read and write consistency levels with which a session starts. Their
 * effect on reads and writes is defined in src/replication.
 */
import type { Config } from '../config/index.ts'
import { type Level, stricter } from './consistency-level.ts'
import type { Session } from './session.ts'

/** The configured levels: for new sessions and after RESET. */
export function useConfiguredLevels(session: Session, config: Config): void {
  session.readLevel = stricter(session.readLevelMin, config.text('read-consistency') as Level)
  session.writeLevel = config.text('write-consistency') as Level
  session.hasOwnLevels = false
}
