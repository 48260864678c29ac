/**
 * Tracking [Machine]: CLIENT TRACKING at the node of the client: who may have cached which key, and the messages that invalidate it.
 *
 * THE RULE. A key is noted when its read runs here, or leaves for another node. Each later change of the key reaches this node: from
 * its own store, or from the primary (mesh/changed-keys.ts). A message leaves after the turn, behind all replies that are due by
 * then. So it never overtakes the value that it is about. Whenever a change may have been missed, all keys are invalidated.
 * A message too many costs one read. A message too few leaves a wrong value in a cache for ever.
 *
 * EXAMPLE. The primary runs SET k, and then the GET k of our client. The name k arrives while the GET is still under way, and uses
 * up the note. The message follows the reply, so the client drops the value, which was new. It reads k again, and makes a new note.
 *
 * As in Redis, a name stands for that key in all databases.
 */

import { QueueMap } from '../scheduling/queue-map.ts'
import type { Keyspace } from '../store/keyspace.ts'
import { mayReadKey } from '../users/user.ts'
import type { Channels } from './channels.ts'
import type { Clients } from './clients.ts'
import { type Session, Tracker } from './session.ts'

/** The other nodes, as tracking sees them. */
export interface TrackingPeers {
  /** A key of which this node is the primary has changed. */
  onChanged(key: Buffer, start: number, end: number, writer: Session | null): void
  /** Keys have changed without their names. */
  onGap(): void
  /** Calls `done` when the primaries send their changes, or have had their time; perhaps within the call. */
  subscribe(done: () => void): void
  /** Calls `done` when the changes that the primaries have made so far are known here; perhaps within the call. */
  catchUp(done: () => void): void
  /** Calls `done` with the node that has this client, if one has. */
  findClient(publicId: number, done: (peerId: string | undefined) => void): void
  /** Sends the messages for a client of another node. */
  redirect(session: Session, messages: readonly Invalidation[]): void
}

/** The names of keys; null: all keys. */
export type Invalidation = readonly string[] | null

/** Beside tracking-table-max-keys, because names may be long, and many clients may read each. */
const TABLE_BYTES_MAX = 128 * 2 ** 20
/** A client that has left so many bytes of messages unread is disconnected. It then drops its cache. */
export const UNREAD_BYTES_MAX = 32 * 2 ** 20
const KEY_BYTES = 80
const READER_BYTES = 40
const MESSAGE_HEAD = '$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n'

export class Tracking {
  /** Changes are wanted here, by a client or by another node. */
  isOn = false
  keysMax = 0
  bytesMax = TABLE_BYTES_MAX
  /** The client whose command runs. */
  writer: Session | null = null
  peers: TrackingPeers | null = null
  readerCount = 0
  readonly sessions = new Set<Session>()
  /** The ids of the clients that have read a key, the oldest key first. Those that have gone stay until the key changes. */
  readonly keys = new QueueMap<string, number | Set<number>>()
  /** For BCAST: the sessions of each prefix. */
  readonly prefixes = new Map<string, Set<Session>>()
  #prefixLengths: number[] = []
  #bytes = 0
  #hasSubscribers = false
  /** What waits for the end of the turn. A broadcast has the last writer of each name. */
  readonly #pending = new Map<Session, Invalidation[]>()
  readonly #broadcasts = new Map<string, Map<string, Session | null>>()
  #invalidatesAll = false
  readonly #space: Keyspace
  readonly #clients: Clients
  readonly #channels: Channels

  constructor(space: Keyspace, clients: Clients, channels: Channels) {
    this.#space = space
    this.#clients = clients
    this.#channels = channels
  }

  /** Returns the tracker of the session, which is new if it had none. */
  begin(session: Session, prefixes: readonly string[]): Tracker {
    const tracker = (session.tracker ??= new Tracker())
    this.sessions.add(session)
    for (const prefix of prefixes) {
      tracker.prefixes.add(prefix)
      this.prefixes.set(prefix, (this.prefixes.get(prefix) ?? new Set()).add(session))
    }
    this.#onSessions(prefixes.length > 0)
    return tracker
  }

  end(session: Session): void {
    const { tracker } = session
    if (tracker === null) return
    for (const prefix of tracker.prefixes) {
      const sessions = this.prefixes.get(prefix)!
      if (sessions.delete(session) && sessions.size === 0) this.prefixes.delete(prefix)
    }
    session.tracker = null
    this.sessions.delete(session)
    if (this.sessions.size === 0) this.#forgetKeys()
    this.#onSessions(tracker.prefixes.size > 0)
  }

  /** Other nodes have begun or ceased to ask for the changes of this one. */
  setSubscribed(hasSubscribers: boolean): void {
    this.#hasSubscribers = hasSubscribers
    this.#onSessions(false)
  }

  onRead({ id }: Session, name: string): void {
    const known = this.keys.get(name)
    if (known === id || (typeof known === 'object' && known.has(id))) return
    this.keys.set(
      name,
      known === undefined ? id : (typeof known === 'object' ? known : new Set([known])).add(id),
    )
    this.readerCount++
    this.#bytes += READER_BYTES + (known === undefined ? KEY_BYTES + name.length : 0)
    while (this.#bytes > this.bytesMax || (this.keysMax > 0 && this.keys.size > this.keysMax))
      this.#invalidate(this.keys.nextToEvict(), null, false)
  }

  /** A write of this client leaves for another node. The name would come back after the reply, and until then it would read its cache. */
  onForwardedWrite(session: Session, name: string): void {
    const known = this.keys.get(name)
    const isReader = known === session.id || (typeof known === 'object' && known.has(session.id))
    if (!isReader || session.tracker!.skipsOwn) return
    if (typeof known === 'number' || known.size === 1) return this.#invalidate(name, null, false)
    known.delete(session.id)
    this.readerCount--
    this.#bytes -= READER_BYTES
    this.#queue(session, [name])
  }

  /** An entry of which this node is the primary was changed or removed. `isByClient`: by the running command. */
  onEntryChanged(ref: number, isByClient: boolean): void {
    const { entries } = this.#space
    const [key, start] = [entries.keyBuffer(ref), entries.keyStart(ref)]
    const end = start + entries.keyLength(ref)
    const writer = isByClient ? this.writer : null
    if (this.#hasSubscribers) this.peers!.onChanged(key, start, end, writer)
    if (this.sessions.size > 0) this.onChanged(key.toString('latin1', start, end), writer, false)
  }

  onChanged(name: string, writer: Session | null, isRemote: boolean): void {
    if (this.#invalidatesAll) return
    this.#invalidate(name, writer, isRemote)
    for (const length of this.#prefixLengths) {
      const prefix = name.slice(0, length)
      if (length > name.length || !this.prefixes.has(prefix)) continue
      const names = this.#broadcasts.get(prefix) ?? new Map<string, Session | null>()
      this.#broadcasts.set(
        prefix,
        names.set(name, names.has(name) && names.get(name) !== writer ? null : writer),
      )
    }
  }

  /** Keys of this node have changed without their names: by a flush, or because their primary has changed. */
  onGap(): void {
    this.invalidateAll()
    this.peers?.onGap()
  }

  invalidateAll(): void {
    this.#invalidatesAll ||= this.sessions.size > 0
    this.#forgetKeys()
  }

  /** Sends what waits. Never call it while a command runs. */
  flush(): void {
    this.writer = null
    if (this.#invalidatesAll) for (const session of this.sessions) this.#queue(session, null)
    else if (this.#broadcasts.size > 0) this.#queueBroadcasts()
    else if (this.#pending.size === 0) return
    this.#invalidatesAll = false
    this.#broadcasts.clear()
    const pending = [...this.#pending]
    this.#pending.clear()
    for (const [session, messages] of pending) {
      const { tracker } = session
      if (tracker === null) continue
      if (tracker.redirectPeerId !== undefined) this.peers!.redirect(session, messages)
      else if (tracker.redirectId === 0) this.#send(session, messages, false)
      else if (!this.sendRedirected(tracker.redirectId, messages)) this.onRedirectBroken(session)
    }
  }

  /** False: this node has no such client. */
  sendRedirected(publicId: number, messages: readonly Invalidation[]): boolean {
    const session = this.#clients.withPublicId(publicId)
    if (session !== undefined) this.#send(session, messages, session.subscriptions !== null)
    return session !== undefined
  }

  onRedirectBroken(session: Session): void {
    if (session.tracker === null) return
    session.tracker.isRedirectBroken = true
    if (session.protocol === 3)
      this.#write(session, `>2\r\n$21\r\ntracking-redir-broken\r\n:${session.tracker.redirectId}\r\n`)
  }

  /** With NOLOOP a writer gets no message. A name from another node may come after its next read, so its note must stay then. */
  #invalidate(name: string, writer: Session | null, isRemote: boolean): void {
    const known = this.keys.get(name)
    if (known === undefined) return
    const ids = typeof known === 'object' ? [...known] : [known]
    this.keys.delete(name)
    this.readerCount -= ids.length
    this.#bytes -= KEY_BYTES + name.length + READER_BYTES * ids.length
    for (const id of ids) {
      const session = this.#clients.get(id)
      if (!session?.tracker || session.tracker.prefixes.size > 0) continue
      if (session !== writer || !session.tracker.skipsOwn) this.#queue(session, [name])
      else if (isRemote) this.onRead(session, name)
    }
  }

  #queueBroadcasts(): void {
    for (const prefix of [...this.#broadcasts.keys()].sort()) {
      const writers = this.#broadcasts.get(prefix)!
      const all = [...writers.keys()].sort()
      for (const session of this.prefixes.get(prefix) ?? []) {
        const { tracker, user } = session
        let names = tracker!.skipsOwn ? all.filter((name) => writers.get(name) !== session) : all
        // Redis 7 shows every name to every user.
        if (!user.isUnrestricted)
          names = names.filter((name) => mayReadKey(user, Buffer.from(name, 'latin1')))
        if (names.length > 0) this.#queue(session, names)
      }
    }
  }

  #queue(session: Session, message: Invalidation): void {
    const messages = this.#pending.get(session)
    if (messages === undefined) this.#pending.set(session, [message])
    else messages.push(message)
  }

  /** RESP2 has messages only for subscribers. */
  #send(session: Session, messages: readonly Invalidation[], isSubscriber: boolean): void {
    const isResp3 = session.protocol === 3
    if (messages.length === 0 || (!isResp3 && !isSubscriber)) return
    let text = ''
    for (const names of messages) {
      text += isResp3 ? '>2\r\n$10\r\ninvalidate\r\n' : `*3\r\n${MESSAGE_HEAD}`
      text += names === null ? (isResp3 ? '_\r\n' : '$-1\r\n') : `*${names.length}\r\n`
      for (const name of names ?? []) text += `$${name.length}\r\n${name}\r\n`
    }
    this.#write(session, text)
  }

  #write(session: Session, text: string): void {
    const { connection } = session
    const unreadBytes = Math.min(session.invalidationBytes, connection.queuedBytes)
    if (unreadBytes > UNREAD_BYTES_MAX) return connection.destroy('output-buffer-limit')
    session.invalidationBytes = unreadBytes + text.length
    // The client may read the key again at a replica, which must have the write by then.
    this.#channels.gate?.hold(session)
    connection.sendShared(Buffer.from(text, 'latin1'))
  }

  #forgetKeys(): void {
    this.keys.clear()
    this.readerCount = this.#bytes = 0
  }

  #onSessions(havePrefixesChanged: boolean): void {
    const isOn = this.sessions.size > 0 || this.#hasSubscribers
    this.#space.attention += Number(isOn) - Number(this.isOn)
    this.isOn = isOn
    if (havePrefixesChanged)
      this.#prefixLengths = [...new Set(Array.from(this.prefixes.keys(), ({ length }) => length))]
  }
}
