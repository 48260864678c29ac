/**
 * Implements CLIENT TRACKING on the client's node: records which clients may have cached which keys, and sends
 * invalidation messages.
 *
 * A key is recorded when its read runs locally or is forwarded. Every later change to the key reaches this node, either
 * from its own store or from the primary (src/mesh/services/tracking.ts). Invalidations are sent after the current batch of
 * requests, behind all replies pending at that point, so they never overtake the value they invalidate. Whenever a
 * change may have been missed, all keys are invalidated: a spurious invalidation costs one read, but a missing one
 * leaves a stale value cached forever.
 *
 * Example: the primary runs SET k and then our client's GET k. The change notification arrives while the GET is still
 * in flight, and consumes the tracking entry. The invalidation follows the reply, so the client drops a value that was
 * in fact current. It reads k again, which creates a new entry.
 *
 * As in Redis, keys are tracked by name across all databases. A confined user is not told of changes in the databases of others.
 */

import { Args, longReplyBytesMin } from '../../../resp/index.ts'
import { QueueMap } from '../../runtime/scheduling/queue-map.ts'
import type { Keyspace } from '../../store/keyspace.ts'
import { mayReadKey, maySeeDatabase } from '../users/user.ts'
import type { Channels } from './channels.ts'
import type { Clients } from './clients.ts'
import { MEMORY_SHARES } from './memory-budget.ts'
import type { RoutedCommand } from './request-router.ts'
import { type Session, Tracker } from './session.ts'

/** The interface from tracking to the other nodes. */
export interface TrackingPeers {
  /** Reports a change to a key whose primary is this node. */
  onChanged(database: number, key: Buffer, start: number, end: number, writer: Session | null): void
  /** Reports a key that a script has read for a tracking client of another node. */
  onScriptRead(client: Session, key: Buffer, start: number, end: number): void
  /** Reports that an unknown set of keys has changed. */
  onGap(): void
  /** Calls `done`, possibly synchronously, once the primaries have acknowledged the subscription or timed out. */
  subscribe(done: () => void): void
  /** Calls `done`, possibly synchronously, once all changes that the primaries have made so far have arrived. */
  catchUp(done: () => void): void
  /** Calls `done` with the node that the client is connected to, if any. */
  findClient(publicId: number, done: (peerId: string | undefined) => void): void
  /** Sends the messages for a client of another node. */
  redirect(session: Session, messages: readonly Invalidation[]): void
}

/** The reply caches of other nodes, which need the same events as tracking clients (routing/reply-cache/). */
export interface ReplyCaches {
  /** Called after a read that the coordinator wants to cache has written its reply, starting at `replyStart`. */
  onFill(session: Session, spec: RoutedCommand, args: Args, replyStart: number): void
  onChanged(database: number, key: Buffer, start: number, end: number, fields: ChangedFields | null): void
  onGap(): void
  onUsersChanged(): void
  /** The nodes that may have cached this node's replies. */
  peerIds(): Iterable<string>
}

/** The only fields of a hash that have changed: every `step`th argument, from `first` to the end. */
export interface ChangedFields {
  args: Args
  first: number
  step: number
}

/** Key names, or null for all keys. */
export type Invalidation = readonly string[] | null

/** Who has changed a key, indexed by logical database. Null stands for anyone, and a hole for no change in that database. */
type Writers = (Session | null)[]

/** A client with more unread invalidation bytes than this is disconnected, which makes it drop its cache. */
export const UNREAD_BYTES_MAX = 32 * 2 ** 20
const KEY_BYTES = 80
const READER_BYTES = 40
const MESSAGE_HEAD = '$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n'

export class Tracking {
  /** Whether a local client or another node is tracking changes. */
  isOn = false
  #keysMax = 0
  /** Applies in addition to tracking-table-max-keys, because names can be long and each can have many readers. */
  bytesMax: number = MEMORY_SHARES.client_tracking.bytesMax
  /** The client whose command is running. */
  writer: Session | null = null
  peers: TrackingPeers | null = null
  caches: ReplyCaches | null = null
  readerCount = 0
  readonly sessions = new Set<Session>()
  /**
   * The ids of the clients that have read each key, oldest key first. Disconnected clients remain until the key
   * changes.
   */
  readonly keys = new QueueMap<string, number | Set<number>>()
  /** For BCAST: the sessions of each prefix. */
  readonly prefixes = new Map<string, Set<Session>>()
  /** The number of prefixes of each length. */
  readonly #prefixLengths = new Map<number, number>()
  #bytes = 0
  #hasSubscribers = false
  #isCached = false
  /**
   * Invalidations queued until the end of the current batch of requests. Broadcasts also record each key's writers, for
   * NOLOOP and for confined users.
   */
  readonly #pending = new Map<Session, Invalidation[]>()
  readonly #broadcasts = new Map<string, Map<string, Writers>>()
  /** Long lists of names in RESP, so that all their receivers share the bytes. */
  readonly #encodedNames = new WeakMap<readonly string[], Buffer>()
  #invalidatesAll = false
  /** Reused. `first` is 0 except during `changeFields`. */
  readonly #changedFields: ChangedFields = { args: new Args(), first: 0, step: 1 }
  readonly #space: Keyspace
  readonly #clients: Clients
  readonly #channels: Channels

  constructor(space: Keyspace, clients: Clients, channels: Channels) {
    this.#space = space
    this.#clients = clients
    this.#channels = channels
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Enables tracking for the session and returns its tracker, creating one if needed. */
  begin(session: Session, prefixes: readonly string[]): Tracker {
    const tracker = (session.tracker ??= new Tracker())
    this.sessions.add(session)
    for (const prefix of prefixes) {
      tracker.prefixes.add(prefix)
      if (!this.prefixes.has(prefix)) this.#countPrefix(prefix, 1)
      this.prefixes.getOrInsert(prefix, new Set()).add(session)
    }
    this.#onSessionsChanged()
    return tracker
  }

  end(session: Session): void {
    const { tracker } = session
    if (tracker === null) return
    for (const prefix of tracker.prefixes) {
      const sessions = this.prefixes.get(prefix)!
      if (!sessions.delete(session) || sessions.size > 0) continue
      this.prefixes.delete(prefix)
      this.#countPrefix(prefix, -1)
    }
    session.tracker = null
    this.sessions.delete(session)
    if (this.sessions.size === 0) this.#forgetKeys()
    this.#onSessionsChanged()
  }

  /** Sets whether other nodes are subscribed to this node's changes. */
  setSubscribed(hasSubscribers: boolean): void {
    this.#hasSubscribers = hasSubscribers
    this.#onSessionsChanged()
  }

  /** Sets whether other nodes may have cached this node's replies. */
  setCached(isCached: boolean): void {
    this.#isCached = isCached
    this.#onSessionsChanged()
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
    this.#evictExcess()
  }

  /** 0 means no limit. */
  setKeysMax(keysMax: number): void {
    this.#keysMax = keysMax
    this.#evictExcess()
  }

  #evictExcess(): void {
    while (this.#bytes > this.bytesMax || (this.#keysMax > 0 && this.keys.size > this.#keysMax))
      this.#invalidate(this.keys.nextToEvict(), null, null, false)
  }

  /**
   * Invalidates a key for the client that is forwarding a write to it. The primary's notification would arrive after
   * the reply, and until then the client would read a stale cached value.
   */
  onForwardedWrite(session: Session, name: string): void {
    const known = this.keys.get(name)
    const isReader = known === session.id || (typeof known === 'object' && known.has(session.id))
    if (!isReader || session.tracker!.skipsOwn) return
    if (typeof known === 'number' || known.size === 1) return this.#invalidate(name, null, null, false)
    known.delete(session.id)
    this.readerCount--
    this.#bytes -= READER_BYTES
    this.#queue(session, [name])
  }

  /** Replaces `Keyspace.changed` for a hash, so that reply caches can keep its other fields. */
  changeFields(ref: number, args: Args, first: number, step: number): void {
    if (!this.#isCached) return this.#space.changed(ref)
    const fields = this.#changedFields
    fields.args = args
    fields.first = first
    fields.step = step
    this.#space.changed(ref)
    fields.first = 0
  }

  /**
   * Called when an entry whose primary is this node is changed or removed. `isByClient` means that the running command
   * did it.
   */
  onEntryChanged(ref: number, isByClient: boolean): void {
    const { entries } = this.#space
    const key = entries.keyBuffer(ref)
    const start = entries.keyStart(ref)
    const end = start + entries.keyLength(ref)
    const writer = isByClient ? this.writer : null
    const database = this.#space.logicalDatabase(entries.databaseOf(ref))
    const fields = this.#changedFields.first === 0 ? null : this.#changedFields
    if (this.#isCached) this.caches!.onChanged(database, key, start, end, fields)
    if (this.#hasSubscribers) this.peers!.onChanged(database, key, start, end, writer)
    if (this.sessions.size > 0) this.onChanged(database, key.toString('latin1', start, end), writer, false)
  }

  onChanged(database: number, name: string, writer: Session | null, isRemote: boolean): void {
    if (this.#invalidatesAll) return
    this.#invalidate(name, database, writer, isRemote)
    for (const length of this.#prefixLengths.keys()) {
      const prefix = name.slice(0, length)
      if (length > name.length || !this.prefixes.has(prefix)) continue
      const writers = this.#broadcasts.getOrInsertComputed(prefix, () => new Map()).getOrInsert(name, [])
      writers[database] = database in writers && writers[database] !== writer ? null : writer
    }
  }

  /** The client may have cached keys of a database whose changes it is no longer told of. */
  onUserChanged(session: Session): void {
    if (session.tracker !== null && session.user.isConfined) this.#queue(session, null)
  }

  /** Called when an unknown set of keys has changed, as in a flush. */
  onGap(): void {
    this.onPrimaryInDoubt()
    this.caches?.onGap()
  }

  /** Called when a primary has changed or lost its quorum. Reply caches are exempt, because their proofs expire. */
  onPrimaryInDoubt(): void {
    this.invalidateAll()
    this.peers?.onGap()
  }

  invalidateAll(): void {
    this.#invalidatesAll ||= this.sessions.size > 0
    this.#forgetKeys()
  }

  /** Makes one client drop its cache, after its pending replies. Must not be called while a command is running. */
  invalidateAllFor(session: Session): void {
    this.#queue(session, null)
    this.flush()
  }

  /** Sends the queued invalidations. Must not be called while a command is running. */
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

  /** Returns false if this node has no such client, or is only waiting for it to close its socket. */
  sendRedirected(publicId: number, messages: readonly Invalidation[]): boolean {
    const session = this.#clients.withPublicId(publicId)
    if (session === undefined || session.isClosing) return false
    this.#send(session, messages, session.subscriptions !== null)
    return true
  }

  onRedirectBroken(session: Session): void {
    if (session.tracker === null) return
    session.tracker.isRedirectBroken = true
    if (session.protocol === 3)
      this.#write(session, [`>2\r\n$21\r\ntracking-redir-broken\r\n:${session.tracker.redirectId}\r\n`])
  }

  /**
   * With NOLOOP, the writer gets no message. A remote notification may arrive after the writer's next read, so in that
   * case its tracking entry is kept. `database` is where the key has changed, or null if all readers must drop it anyway.
   */
  #invalidate(name: string, database: number | null, writer: Session | null, isRemote: boolean): void {
    const known = this.keys.get(name)
    if (known === undefined) return
    const ids = typeof known === 'object' ? [...known] : [known]
    this.keys.delete(name)
    this.readerCount -= ids.length
    this.#bytes -= KEY_BYTES + name.length + READER_BYTES * ids.length
    const names = [name]
    for (const id of ids) {
      const session = this.#clients.get(id)
      if (!session?.tracker || session.tracker.prefixes.size > 0) continue
      if (database !== null && !maySeeDatabase(session.user, database)) this.onRead(session, name)
      else if (session !== writer || !session.tracker.skipsOwn) this.#queue(session, names)
      else if (isRemote) this.onRead(session, name)
    }
  }

  #queueBroadcasts(): void {
    for (const prefix of [...this.#broadcasts.keys()].sort()) {
      const writers = this.#broadcasts.get(prefix)!
      const all = [...writers.keys()].sort()
      for (const session of this.prefixes.get(prefix) ?? []) {
        const wantsAll = session.user.isUnrestricted && !session.tracker!.skipsOwn
        const names = wantsAll ? all : all.filter((name) => isBroadcastTo(session, name, writers.get(name)!))
        if (names.length > 0) this.#queue(session, names.length === all.length ? all : names)
      }
    }
  }

  #queue(session: Session, message: Invalidation): void {
    const messages = this.#pending.get(session)
    if (messages === undefined) this.#pending.set(session, [message])
    else messages.push(message)
  }

  /** In RESP2, only subscribed clients can receive messages. */
  #send(session: Session, messages: readonly Invalidation[], isSubscriber: boolean): void {
    const isResp3 = session.protocol === 3
    if (messages.length === 0 || (!isResp3 && !isSubscriber)) return
    const parts: (string | Buffer)[] = []
    let text = ''
    for (const names of messages) {
      text += isResp3 ? '>2\r\n$10\r\ninvalidate\r\n' : `*3\r\n${MESSAGE_HEAD}`
      const encoded = names === null ? (isResp3 ? '_\r\n' : '$-1\r\n') : this.#encode(names)
      if (typeof encoded === 'string') text += encoded
      else {
        parts.push(text, encoded)
        text = ''
      }
    }
    if (text !== '') parts.push(text)
    this.#write(session, parts)
  }

  /** Returns shared bytes if the result is long. */
  #encode(names: readonly string[]): string | Buffer {
    const known = this.#encodedNames.get(names)
    if (known !== undefined) return known
    let text = `*${names.length}\r\n`
    for (const name of names) text += `$${name.length}\r\n${name}\r\n`
    if (text.length < longReplyBytesMin) return text
    const bytes = Buffer.from(text, 'latin1')
    this.#encodedNames.set(names, bytes)
    return bytes
  }

  #write(session: Session, parts: readonly (string | Buffer)[]): void {
    const { connection } = session
    const unreadBytes = Math.min(session.invalidationBytes, connection.queuedBytes)
    if (unreadBytes > UNREAD_BYTES_MAX) return connection.destroy('output-buffer-limit')
    session.invalidationBytes = parts.reduce((bytes, { length }) => bytes + length, unreadBytes)
    // The client may read the key again at a replica, which must have the write by then.
    this.#channels.gate?.hold(session)
    for (const part of parts)
      connection.sendShared(typeof part === 'string' ? Buffer.from(part, 'latin1') : part)
  }

  #forgetKeys(): void {
    this.keys.clear()
    this.readerCount = this.#bytes = 0
  }

  #onSessionsChanged(): void {
    const isOn = this.sessions.size > 0 || this.#hasSubscribers || this.#isCached
    this.#space.watcherCount += Number(isOn) - Number(this.isOn)
    this.isOn = isOn
  }

  #countPrefix({ length }: string, change: 1 | -1): void {
    const count = (this.#prefixLengths.get(length) ?? 0) + change
    if (count === 0) this.#prefixLengths.delete(length)
    else this.#prefixLengths.set(length, count)
  }
}

/** Applies NOLOOP, and also the ACL. Redis 7 sends every key name to every user. */
function isBroadcastTo(session: Session, name: string, writers: Writers): boolean {
  const { tracker, user } = session
  const isNews = (writer: Session | null, database: number): boolean =>
    maySeeDatabase(user, database) && (writer !== session || !tracker!.skipsOwn)
  return writers.some(isNews) && (user.isUnrestricted || mayReadKey(user, Buffer.from(name, 'latin1')))
}
