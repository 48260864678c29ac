/**
 * Backs ACL LOG with this node's most recent denied requests and failed logins. As in Redis, a repeat within a minute
 * increments the count of the existing entry.
 */
export interface AclEvent {
  readonly reason: 'command' | 'key' | 'channel' | 'database' | 'auth'
  readonly context: 'toplevel' | 'multi' | 'lua'
  /** The command, key, channel or database. */
  readonly object: string
  readonly userName: string
  readonly clientInfo: string
  readonly atMs: number
}

/** `atMs` is the time of the latest repeat. */
interface AclLogEntry extends AclEvent {
  readonly id: number
  readonly count: number
  readonly createdMs: number
}

const NO_DENIALS: Readonly<Record<AclEvent['reason'], number>> = {
  auth: 0,
  command: 0,
  key: 0,
  channel: 0,
  database: 0,
}
const GROUPING_WINDOW_MS = 60_000
const GROUPING_SCAN_MAX = 10
/** These strings are controlled by unauthenticated clients. */
const TEXT_LENGTH_MAX = 1024

export class AclLog {
  entriesMax = 128
  /** Newest first. */
  entries: AclLogEntry[] = []
  /** Totals for INFO, which ACL LOG RESET does not clear. */
  denials = { ...NO_DENIALS }
  #nextId = 0

  resetDenials(): void {
    this.denials = { ...NO_DENIALS }
  }

  add(input: AclEvent): void {
    const [object, userName, clientInfo] = [input.object, input.userName, input.clientInfo].map(truncate)
    const event = { ...input, object: object!, userName: userName!, clientInfo: clientInfo! }
    const at = this.entries.slice(0, GROUPING_SCAN_MAX).findIndex((entry) => isRepeated(entry, event))
    const previous = at === -1 ? undefined : this.entries.splice(at, 1)[0]
    this.entries.unshift({
      ...event,
      count: (previous?.count ?? 0) + 1,
      createdMs: previous?.createdMs ?? event.atMs,
      id: previous?.id ?? this.#nextId++,
    })
    this.denials[event.reason]++
    this.entries.length = Math.min(this.entries.length, this.entriesMax)
  }
}

/** Returns a copy, because a string slice would keep the whole original alive. */
function truncate(text: string): string {
  return Buffer.from(text.slice(0, TEXT_LENGTH_MAX), 'latin1').toString('latin1')
}

function isRepeated(a: AclEvent, b: AclEvent): boolean {
  const isSame = a.reason === b.reason && a.context === b.context && a.object === b.object
  return isSame && a.userName === b.userName && b.atMs - a.atMs < GROUPING_WINDOW_MS
}
