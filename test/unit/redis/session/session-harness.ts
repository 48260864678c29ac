/*
 * Test harness for sessions without sockets. Requests run through the real dispatcher and executor, with the
 * connection, transaction, Pub/Sub and string commands registered. Each session has a fake connection that records its
 * output.
 */

import { Args, ReplyWriter, SlabPool } from '../../../../resp/index.ts'
import type { Config } from '../../../../src/config/index.ts'
import { parseKeyspaceEvents } from '../../../../src/config/keyspace-events.ts'
import { commandNamesOf } from '../../../../src/redis/commands/acl/permissions.ts'
import { Call } from '../../../../src/redis/commands/call.ts'
import type { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { CommandTable } from '../../../../src/redis/commands/command-table.ts'
import { clientCommands } from '../../../../src/redis/commands/connection/client.ts'
import { connectionCommands } from '../../../../src/redis/commands/connection/connection.ts'
import { monitorCommands } from '../../../../src/redis/commands/connection/monitor.ts'
import { Dispatch } from '../../../../src/redis/commands/dispatch.ts'
import { Executor } from '../../../../src/redis/commands/execute.ts'
import { pubSubCommands } from '../../../../src/redis/commands/pubsub/pub-sub.ts'
import { stringCommands } from '../../../../src/redis/commands/strings/strings.ts'
import { transactionCommands } from '../../../../src/redis/commands/transactions/transactions.ts'
import { Channels } from '../../../../src/redis/session/channels.ts'
import { ClientHandoff } from '../../../../src/redis/session/client-handoff.ts'
import { Clients } from '../../../../src/redis/session/clients.ts'
import { createInternalSession } from '../../../../src/redis/session/internal-session.ts'
import { publishKeyspaceEvent } from '../../../../src/redis/session/keyspace-events.ts'
import { Monitors } from '../../../../src/redis/session/monitors.ts'
import type { NodeState } from '../../../../src/redis/session/node-state.ts'
import { Session, type SessionConnection } from '../../../../src/redis/session/session.ts'
import { Tracking } from '../../../../src/redis/session/tracking.ts'
import { Waiters } from '../../../../src/redis/session/waiters.ts'
import { Watches } from '../../../../src/redis/session/watches.ts'
import { HotKeys } from '../../../../src/redis/stats/hot-keys.ts'
import { Statistics } from '../../../../src/redis/stats/statistics.ts'
import { Users } from '../../../../src/redis/users/users.ts'
import { EffectLog } from '../../../../src/store/effects/effect-log.ts'
import type { Eviction } from '../../../../src/store/eviction/eviction.ts'
import { hashSecret } from '../../../../src/store/index/hash-slot.ts'
import { Keyspace } from '../../../../src/store/keyspace.ts'

export class FakeConnection implements SessionConnection {
  isBlocked = false
  isListening = false
  isClosing = false
  isReplying = false
  destroyedBy = ''
  dirtyCount = 0
  holdsCount = 0
  readonly shared: Buffer[] = []
  queuedBytes = 0
  unsentBytes = 0
  pendingBytes = 0
  bufferBytes = 0
  localAddress = '127.0.0.1:6379'
  readonly isTls: boolean = false
  readonly certificateName: string = ''
  readonly remoteAddress: string
  readonly descriptor: number

  constructor(id: number) {
    this.remoteAddress = `127.0.0.1:${50000 + id}`
    this.descriptor = id + 7
  }
  block(): void {
    this.isBlocked = true
  }
  unblock(): void {
    this.isBlocked = false
  }
  hold(): void {
    this.holdsCount++
  }
  release(): void {
    this.holdsCount--
  }
  markDirty(): void {
    this.dirtyCount++
  }
  reserveReply(): number {
    return 0
  }
  distanceFrom(_placeholder: number, length: number): number {
    return length
  }
  fillReply(): void {}
  fillSpan(): void {}
  fillChunks(): void {}
  sendShared(output: Buffer): void {
    this.shared.push(output)
  }
  replaceReplies(): void {}
  closeAfterFlush(): void {
    this.isClosing = true
  }
  closeWithReadyReplies(): void {
    this.isClosing = true
  }
  destroy(reason: string): void {
    this.destroyedBy = reason
  }
  setListening(isListening: boolean): void {
    this.isListening = isListening
  }
}

/** A test client that sends requests and reads its session's output. */
export class Client {
  readonly session: Session
  readonly connection: FakeConnection
  readonly #harness: SessionHarness

  constructor(harness: SessionHarness, id: number) {
    this.#harness = harness
    this.connection = new FakeConnection(id)
    this.session = new Session(id, new ReplyWriter(new SlabPool(1)), this.connection, harness.nowMs)
  }

  /** Sends a request, given as a space-separated line or as separate arguments. Returns the client's unread output. */
  request(line: string | Buffer, ...args: (string | Buffer)[]): string {
    const parts = args.length === 0 && typeof line === 'string' ? line.split(' ') : [line, ...args]
    this.#harness.request(this.session, Args.from(...parts))
    return this.read()
  }

  /** Sends the requests in order and returns the last reply. */
  requestAll(...lines: string[]): string {
    let last = ''
    for (const line of lines) last = this.request(line)
    return last
  }

  /** Returns the output since the last call, with each CRLF replaced by a space. */
  read(): string {
    const text = this.session.writer.detach().toString('latin1').trimEnd().replaceAll('\r\n', ' ')
    this.session.writer.reset(true)
    return text
  }
}

export class SessionHarness {
  nowMs = 1_700_000_000_123
  readonly settings: Record<string, string | number | string[]> = {
    requirepass: '',
    roles: [],
    user: '',
    aclfile: '',
    databases: 16,
    'client-query-buffer-limit': 1 << 20,
  }
  readonly space = new Keyspace(hashSecret(() => 12345))
  readonly node: NodeState
  readonly dispatch: Dispatch
  readonly #executor: Executor
  #nextId = 1

  constructor() {
    const { space } = this
    const table = new CommandTable([
      pubSubCommands,
      transactionCommands,
      connectionCommands,
      clientCommands,
      monitorCommands,
      stringCommands,
    ])
    this.node = this.#buildNode(table)
    const effects = new EffectLog(space)
    const call = new Call(this.node, space, effects, createInternalSession(), table.specs[0]!, table)
    this.#executor = new Executor(this.node, call, { checkIfDue() {} })
    const eviction = { isOverLimit: () => false, reclaimMemory: () => true } as unknown as Eviction
    this.dispatch = new Dispatch(this.node, table, this.#executor, eviction)
    this.node.runNested = (session, row, args) =>
      this.#executor.executeQueued(session, row as CommandSpec, args)
    const { watches } = this.node
    space.observer = {
      onCreated: null,
      onChanged: (database, ref) => watches.onEntryTouched(database, ref),
      onRemoved: (database, ref) => watches.onEntryTouched(database, ref),
    }
  }

  setPassword(password: string): void {
    this.settings.requirepass = password
    this.node.users.refresh()
  }

  client(): Client {
    const client = new Client(this, this.#nextId++)
    client.session.isAuthenticated = this.settings.requirepass === ''
    this.node.clients.add(client.session)
    return client
  }

  request(session: Session, args: Args): void {
    this.#executor.beginTurn(this.nowMs)
    this.dispatch.onRequest(session, args)
    this.#executor.endTurn()
  }

  /** Does what the node's background cycle does at the end of a pause. */
  endPause(): void {
    this.#executor.beginTurn(this.nowMs)
    this.dispatch.endPause()
    this.#executor.endTurn()
  }

  setNotifyFlags(flags: string): void {
    this.node.notifyFlags = parseKeyspaceEvents(flags)
  }

  #buildNode(table: CommandTable): NodeState {
    const { space, settings } = this
    const channels = new Channels()
    const clients = new Clients()
    const read = (name: string): unknown => settings[name]
    const ports = { monotonicUs: () => this.nowMs * 1000, wallMs: () => this.nowMs, random32: () => 7 }
    const config = { number: read, text: read, is: read, source: read, list: read } as Config
    const node = {
      config,
      users: new Users(config, commandNamesOf(table), () => ''),
      authenticator: null,
      disk: null,
      mesh: { health: { isReady: true } },
      log: { warning() {} },
      ports,
      space,
      channels,
      clients,
      handoff: new ClientHandoff(clients, config, () => this.node.mesh, ports),
      waiters: new Waiters(space, ports),
      watches: new Watches(space),
      monitors: new Monitors(),
      tracking: new Tracking(space, clients, channels),
      replicasMin: 0,
      scripting: { long: null, remote: null },
      slowLog: { recordIfSlow() {} },
      latency: { sample() {} },
      hotKeys: new HotKeys(() => 0),
      statistics: new Statistics(table.byNumber.length),
      notifyFlags: 0,
      router: null,
      relay: null,
      others: null,
      broadcaster: null,
      servedSlots: null,
      pausedUntilMs: 0,
      pausesWritesOnly: false,
      runNested() {},
      reauthorizeBlocked() {},
      notifyKeyspace(
        eventClass: number,
        event: string,
        database: number,
        key: Uint8Array,
        start: number,
        end: number,
      ) {
        publishKeyspaceEvent(node as unknown as NodeState, eventClass, event, database, key, start, end)
      },
    }
    return node as unknown as NodeState
  }
}
