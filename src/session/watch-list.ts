/**
 * Watch list [Data]: the keys that one session watches (WATCH), and whether one of them was
 * touched. watches.ts holds the reverse: the sessions that watch each key.
 */

/** The state of a watched key, as reported by its primary on another node. */
export interface RemoteKey {
  readonly database: number
  readonly key: Buffer
  readonly token: string
}

/** Once touched, a session stays marked until UNWATCH, EXEC or DISCARD, so its keys need not be watched any longer. */
export class WatchList {
  readonly names = new Set<string>()
  /** Keys whose primary is another node; that node compares their state at EXEC. */
  readonly remote: RemoteKey[] = []
  bytes = 0
  isTouched = false
}
