/**
 * Keeps a member from promising what it could forget.
 *
 * PROBLEM. A member with a disk can restart as the same member. If it had acknowledged an entry or granted a vote that was only
 * in memory, it could then help to elect a primary without that entry, or vote twice in one term.
 *
 * RULES.
 *   1. A message waits until everything that its sender had changed by then is durable. Only this member's other messages wait
 *      behind it. The link does not, so pings and forwarded requests pass a slow disk.
 *   2. A primary's messages do not wait, so all disks write an entry in parallel (dissertation, 10.2.1). Its term was durable
 *      before it was elected (election.ts), and it counts its own copy only once that is durable (primary/own-progress.ts).
 *   3. A change of the link drops the messages to that member. It may have restarted, and must not take them for replies.
 *
 * Late acks also bound the memory of a member whose disk hangs, because its primary sends only one window of entries ahead.
 *
 * EXAMPLE. A sends entry 7 to B and C, and starts its own sync. B applies the entry, and holds its ack for record 12. Once that
 * record and A's own are synced, the entry is committed. If A's disk hangs, the acks of B and C commit it instead.
 */
import type { Disk, Host } from './host.ts'
import type { Member } from './member.ts'
import { type Body, copyOf, type ShardMessage } from './messages.ts'

interface HeldMessage {
  readonly lsn: number
  readonly to: Member
  readonly message: ShardMessage
}

/** A primary's messages, and entries that a voter passes on. They promise nothing. */
const NEVER_HELD = new Set<Body['type']>(['append', 'sync', 'check', 'catch-up', 'take-over', 'withdraw'])
/** Retries keep arriving while a disk hangs. The oldest replies are dropped, because the later ones repeat them. */
export const HELD_MESSAGES_MAX = 4096

export class HeldMessages {
  readonly #host: Host
  readonly #disk: Disk
  #queue: HeldMessage[] = []

  constructor(host: Host, disk: Disk) {
    this.#host = host
    this.#disk = disk
  }

  get count(): number {
    return this.#queue.length
  }

  send(to: Member, message: ShardMessage): void {
    if (NEVER_HELD.has(message.body.type)) return this.#host.send(to, message)
    const held = { lsn: this.#disk.lsn, to, message: copyOf(message) }
    if (this.#queue.push(held) > HELD_MESSAGES_MAX) this.#queue.shift()
    this.release()
  }

  release(): void {
    const queue = this.#queue
    while (queue.length > 0 && queue[0]!.lsn <= this.#disk.durableLsn) {
      const { message, to } = queue.shift()!
      this.#host.send(to, message)
    }
  }

  onLinkChanged(member: Member): void {
    this.#queue = this.#queue.filter(({ to }) => to !== member)
  }
}
