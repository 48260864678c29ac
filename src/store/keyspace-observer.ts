/**
 * Callbacks for created, changed and removed keys, used by WATCH, blocked clients and keyspace events. They run in the
 * middle of a command, so they should only record the event and defer any action. They are not called when
 * `Keyspace.clear` drops all keys.
 */
export interface KeyspaceObserver {
  /** A key was created; its value is not filled in yet. Null while no client needs this. */
  onCreated: ((database: number, ref: number) => void) | null
  onChanged(database: number, ref: number): void
  /** Called while the entry is still readable. The reason `moved` means that the key has migrated to other nodes. */
  onRemoved(database: number, ref: number, reason: RemoveReason): void
}

export type RemoveReason = 'command' | 'expired' | 'evicted' | 'moved'

/** Is told of changes to whole databases while they still have their keys. */
export interface DatabaseObserver {
  beforeClear(): void
  /** The arguments are logical databases. */
  beforeSwap(first: number, second: number): void
}
