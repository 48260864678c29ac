/**
 * Notifies watches, blocked clients and client-side caches of flushes and swaps, which report no changes of single keys.
 */
import { ALL_DATABASES } from '../../store/entry.ts'
import type { NodeState } from './node-state.ts'

type Observers = Pick<NodeState, 'space' | 'tracking' | 'waiters' | 'watches'>

/** Call while the keys still exist, because a flush affects only the watches of existing keys. */
export function notifyBeforeFlush({ space, tracking, waiters, watches }: Observers, physical: number): void {
  watches.onClearing(physical === ALL_DATABASES ? ALL_DATABASES : space.logicalDatabase(physical))
  waiters.onClearing()
  tracking.onGap()
}

/** `first` and `second` are logical databases. */
export function notifyAfterSwap(
  { space, tracking, waiters, watches }: Observers,
  first: number,
  second: number,
): void {
  watches.onSwapped(first, second)
  tracking.onGap()
  waiters.onDatabasesSwapped(space.databaseMap[first]!, space.databaseMap[second]!)
}
