/*
 * Conformance runner: runs a script's cases against a real Redis and this server, and reports the first difference.
 *
 * Each case runs command by command on new connections and an empty database, in RESP2 and RESP3. A sample of cases
 * also runs with requests sent byte by byte, and with all requests in a single write. After a command on a second
 * connection, round trips on a control connection ensure, without sleeping, that the server has read it before the next
 * command is sent.
 */
import assert from 'node:assert/strict'
import test, { after, before } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { difference, scaleTolerance } from '../../support/comparison.ts'
import { type Subject, startBrokeredSubject, startDefaultSubject } from '../../support/mesh-subject.ts'
import { startSubject } from '../../support/our-node.ts'
import { hasServer, type ServerKind, startServer } from '../../support/real-redis.ts'
import { type Argument, encodeRequest, type Reply, show, showCommand } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { type Action, actionOf, type Case, MAIN } from './script.ts'

/** How requests are sent: one by one, one byte per write, or all in one write. */
type Delivery = 'stepwise' | 'bytewise' | 'pipelined'

/** The result of one case on one server: a reply for each action, then all other output of each connection. */
interface Transcript {
  readonly replies: (Reply | undefined)[]
  readonly leftovers: Map<string, { replies: Reply[]; pushes: Reply[] }>
}

const FLAGS = ['--enable-debug-command', 'yes']
const SAMPLE_EVERY = 4
const BYTEWISE_BYTES_MAX = 600

/** Commands that produce several messages instead of one reply. */
const STREAMING = /^(p|s|pun|un|sun)?subscribe$|^monitor$/i
const PUBLISHING = /^s?publish$/i
/**
 * In a mesh these take several round trips to all nodes, so a reply to a later request does not prove they have
 * finished.
 */
const MESH_WIDE = /^(flushall|flushdb|swapdb)$/i
/**
 * Commands that cannot be sent in a single write, because their replies could not be told apart or another connection
 * is needed in between. Redis 7.4 also drops the reply to a failed AUTH if earlier replies are still unsent.
 */
const NOT_PIPELINED =
  /^(p|s|pun|un|sun)?subscribe$|^monitor$|^quit$|^client$|^reset$|^auth$|^hello$|^debug$|^scan$/i

/** Leaving out a command could make these wait forever, or change what they do. */
const DEPENDS_ON_OTHERS = /^b[lrz]|^xread|^multi$|subscribe$|^monitor$/i

export interface ConformanceOptions {
  /** The reference server; by default a redis-server. */
  readonly startOracle?: (flags: readonly string[]) => Promise<Subject>
  /** For commands that follow a newer server than Redis 7.4. */
  readonly oracle?: ServerKind
  /** The server under test; by default one node of ours. */
  readonly startOurs?: (flags: readonly string[]) => Promise<Subject>
  /** Extra flags for the server under test. */
  readonly ourFlags?: readonly string[]
  /**
   * An error that intentionally differs from Redis. If the case cannot block, it is compared without the commands that
   * fail in this way, and otherwise only up to the first. The callback runs for each command that returned the error.
   */
  readonly expectedDifference?: { readonly error: RegExp; onMatch(command: string): void }
  /** Alternates cases between RESP2 and RESP3 and skips byte-by-byte delivery. */
  readonly isBrief?: boolean
  /** Sends each nonblocking read of the main connection twice, and compares both replies. */
  readonly repeatsReads?: boolean
}

/** HYPERCACHE_SUBJECT=mesh uses a mesh instead of one node, with requests to a node that owns nothing. */
const startDefault = process.env.HYPERCACHE_SUBJECT === 'mesh' ? startBrokeredSubject : startSubject

export function conformance(family: string, cases: readonly Case[], options: ConformanceOptions = {}): void {
  const { oracle = 'redis-7', startOurs = startDefault, isBrief = false } = options
  const { startOracle = (flags: readonly string[]) => startServer(oracle, flags) } = options
  if (!hasServer(oracle)) {
    test(`${family}: SKIPPED: ${oracle} not found`, { skip: true }, () => {})
    return
  }
  let ours: Subject
  let theirs: Subject
  let repeated: ReadonlySet<string> = new Set()
  before(async () => {
    theirs = await startOracle(FLAGS)
    if (options.repeatsReads) repeated = await nonblockingReadsOf(theirs)
    ours = await startOurs([...FLAGS, ...(options.ourFlags ?? [])])
  })
  after(async () => {
    await Promise.all([ours?.kill(), theirs?.kill()])
  })
  for (const [index, one] of cases.entries()) {
    test(`${family}: ${one.name}`, { timeout: 120_000 }, async () => {
      const scripted = one.run.map(actionOf).flatMap((action) => {
        const isRepeated = action.client === MAIN && repeated.has(String(action.argv[0]).toLowerCase())
        return isRepeated ? [action, action] : [action]
      })
      const actions = await withoutRefused(ours, one, scripted, options.expectedDifference)
      const protocols = ([2, 3] as const).filter((protocol) => !isBrief || protocol % 2 === index % 2)
      for (const protocol of one.protocol === undefined ? protocols : [one.protocol]) {
        for (const delivery of deliveriesOf(index, actions, isBrief)) {
          const run = { testCase: one, actions, protocol, delivery }
          const startMs = performance.now()
          const theirTranscript = await transcriptOf(theirs, run)
          const ourTranscript = await transcriptOf(
            ours,
            run,
            options.expectedDifference?.error,
            theirTranscript,
          )
          const scaled = scaleTolerances(actions, performance.now() - startMs)
          const found = firstDifference(scaled, ourTranscript, theirTranscript, options.expectedDifference)
          assert.ok(found === undefined, `${one.name} (RESP${protocol}, ${delivery})\n  ${found}`)
        }
      }
      assert.ok(!ours.hasExited, `our node ended:\n${ours.output}`)
    })
  }
}

/**
 * Runs the cases on a standalone node and through a replica of the default mesh. single-primary.test.ts does the latter for
 * the redis-server 7.4 cases.
 */
export function conformanceWith(oracle: ServerKind, family: string, cases: readonly Case[]): void {
  conformance(family, cases, { oracle })
  conformance(`${family}, through a replica`, cases, { oracle, startOurs: startDefaultSubject })
}

/** The names come from the reference server, so they also cover the reads that we must not cache. */
async function nonblockingReadsOf(oracle: Subject): Promise<Set<string>> {
  const [control] = (await controlsOf(oracle)).nodes
  const namesIn = async (category: string): Promise<string[]> => {
    const { value } = await control!.call('ACL', 'CAT', category)
    return (value as readonly Reply[]).map((name) => String(name.value).toLowerCase())
  }
  const blocking = await namesIn('blocking')
  return new Set((await namesIn('read')).filter((name) => !blocking.includes(name)))
}

/** Finds the commands that our server refuses on purpose by a trial run, and leaves them out. */
async function withoutRefused(
  server: Subject,
  testCase: Case,
  actions: readonly Action[],
  expectedDifference: ConformanceOptions['expectedDifference'],
): Promise<readonly Action[]> {
  const isIndependent = ({ argv, client, kind }: Action): boolean =>
    kind === 'send' && client === MAIN && !DEPENDS_ON_OTHERS.test(String(argv[0]))
  if (expectedDifference === undefined || !actions.every(isIndependent)) return actions
  const protocol = testCase.protocol ?? 2
  const { replies } = await transcriptOf(server, { testCase, actions, protocol, delivery: 'stepwise' })
  return actions.filter((_, at) => {
    const isRefused =
      replies[at]?.type === 'error' && expectedDifference.error.test(String(replies[at].value))
    if (isRefused) expectedDifference.onMatch(nameOf(actions, at))
    return !isRefused
  })
}

function deliveriesOf(index: number, actions: readonly Action[], isBrief: boolean): Delivery[] {
  const isSingleClient = actions.every((action) => action.client === MAIN && action.kind === 'send')
  const names = actions.map((action) => String(action.argv[0] ?? ''))
  if (!isSingleClient || names.some((name) => NOT_PIPELINED.test(name))) return ['stepwise']
  if (index % SAMPLE_EVERY !== 0) return ['stepwise']
  if (isBrief) return ['stepwise', 'pipelined']
  const bytes = actions.reduce((sum, action) => sum + encodeRequest(action.argv).length, 0)
  return bytes <= BYTEWISE_BYTES_MAX ? ['stepwise', 'bytewise', 'pipelined'] : ['stepwise', 'pipelined']
}

/** The servers run a case one after the other, so times in their replies differ by up to the duration of both runs. */
function scaleTolerances(actions: readonly Action[], durationMs: number): Action[] {
  const seconds = Math.ceil(durationMs / 1000)
  return actions.map((action) => ({ ...action, comparison: scaleTolerance(action.comparison, seconds) }))
}

function firstDifference(
  actions: readonly Action[],
  ours: Transcript,
  theirs: Transcript,
  expectedDifference: ConformanceOptions['expectedDifference'],
): string | undefined {
  for (const [at, action] of actions.entries()) {
    const [mine, other] = [ours.replies[at], theirs.replies[at]]
    if (mine === undefined || other === undefined) continue
    if (mine.type === 'error' && expectedDifference?.error.test(String(mine.value))) {
      expectedDifference.onMatch(nameOf(actions, at))
      return undefined
    }
    const found = difference(mine, other, action.comparison)
    if (found !== undefined) return `${showAction(action)}   (command ${at + 1})\n  ${found}`
  }
  for (const [client, rest] of theirs.leftovers) {
    const mine = ours.leftovers.get(client)!
    const found =
      firstInList(byKey(mine.replies), byKey(rest.replies)) ??
      firstInList(byKey(mine.pushes), byKey(rest.pushes))
    if (found !== undefined) return `what ${client} received besides\n  ${found}`
  }
  return undefined
}

function firstInList(ours: readonly Reply[], theirs: readonly Reply[]): string | undefined {
  for (let at = 0; at < Math.max(ours.length, theirs.length); at++) {
    const [mine, other] = [ours[at], theirs[at]]
    const isSame = mine !== undefined && other !== undefined && difference(mine, other) === undefined
    if (!isSame) return `(message ${at + 1})\n  ours   ${show(mine)}\n  theirs ${show(other)}`
  }
  return undefined
}

/** Name of the command that produced the reply at this position, or MULTI if it is part of a transaction. */
function nameOf(actions: readonly Action[], at: number): string {
  const { client } = actions[at]!
  const sent = actions.slice(0, at + 1).filter((one) => one.kind === 'send' && one.client === client)
  const names = sent.map(({ argv }) => String(argv[0]).toUpperCase())
  const isQueued = names.lastIndexOf('MULTI') > names.slice(0, -1).lastIndexOf('EXEC')
  return isQueued ? 'MULTI' : names.at(-1)!
}

/** Sorts keyspace events by key, keeping their order for each key; all other output comes first, in its order. */
function byKey(messages: readonly Reply[]): Reply[] {
  const keyed = messages.map((message) => [keyOfEvent(message) ?? '', message] as const)
  return keyed.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0)).map(([, message]) => message)
}

/**
 * Extracts the key from a keyspace notification (`__keyspace@0__:key` event, or `__keyevent@0__:event` key). Returns
 * undefined for other messages.
 */
function keyOfEvent({ value }: Reply): string | undefined {
  const [channel, payload] =
    typeof value === 'string' ? [] : value.slice(-2).map((part) => String(part.value))
  const named = /^__key(space|event)@\d+__:(.*)$/s.exec(channel ?? '')
  if (named === null) return undefined
  return named[1] === 'space' ? named[2] : payload
}

/** True for a notification about a key that the runner itself accessed. */
function isHarnessEvent(reply: Reply): boolean {
  return keyOfEvent(reply)?.startsWith('far:') === true
}

const isClientIdRef = (argument: Argument): boolean => typeof argument === 'string' && /^@c\d$/.test(argument)
const HARNESS_LINES = /^seen \[0\] "(PING"$|UNSUBSCRIBE"$|EXISTS" "far:)/

/** Strips the timestamp and address from MONITOR lines and drops the runner's own commands. */
function normalizeMonitorLines(replies: readonly Reply[]): Reply[] {
  const cleaned = replies.map((reply) =>
    reply.type === 'status' && typeof reply.value === 'string'
      ? { ...reply, value: reply.value.replace(/^\d+\.\d{6} \[(\d+) [^\]]+\]/, 'seen [$1]') }
      : reply,
  )
  return cleaned.filter(({ value }) => !HARNESS_LINES.test(String(value)))
}

function showAction(action: Action): string {
  return action.kind !== 'send'
    ? `${action.kind} ${action.client}`
    : `${action.client}> ${showCommand(action.argv)}`
}

interface Run {
  readonly testCase: Case
  readonly actions: readonly Action[]
  readonly protocol: 2 | 3
  readonly delivery: Delivery
}

/**
 * Runs a case and records its output. Stops sending after an error that matches `stopError`, because later commands
 * might block on the failed command's effect. Waits for as many replies as `expected` has, since in a mesh a reply can
 * take any number of hops.
 */
async function transcriptOf(
  server: Subject,
  run: Run,
  stopError?: RegExp,
  expected?: Transcript,
): Promise<Transcript> {
  const { actions, delivery, testCase: one, protocol } = run
  const harness = await Harness.open(server, one, actions, protocol)
  try {
    const replies =
      delivery === 'pipelined'
        ? await harness.runPipelined(actions)
        : await harness.run(actions, delivery, stopError)
    const hasEnded = replies.some((reply) => reply?.type === 'error' && stopError?.test(String(reply.value)))
    if (expected !== undefined && !hasEnded) await harness.awaitLeftovers(expected.leftovers)
    return { replies, leftovers: await harness.collectLeftovers() }
  } finally {
    await harness.close()
  }
}

/** Persistent control connections to a server. Cases cannot change their state. */
interface Controls {
  /** One connection per node, because settings must be applied to every node. The first node receives the requests. */
  readonly nodes: readonly RespSocket[]
  /** A second connection to the first node, for `settle`. */
  readonly alternate: RespSocket
}

const controls = new WeakMap<Subject, Promise<Controls>>()

function controlsOf(server: Subject): Promise<Controls> {
  return controls.getOrInsertComputed(server, async () => ({
    nodes: await (server.connectAll?.() ?? Promise.all([server.connect()])),
    alternate: await server.connect(),
  }))
}

/** The connections of one case on one server. */
class Harness {
  private readonly clients = new Map<string, RespSocket>()
  private readonly server: Subject
  private readonly nodes: readonly RespSocket[]
  private readonly alternate: RespSocket
  private readonly control: RespSocket
  private readonly ids = new Map<string, string>()
  private readonly savedConfig: [name: string, value: string][] = []

  private constructor(server: Subject, { alternate, nodes }: Controls) {
    this.server = server
    this.nodes = nodes
    this.alternate = alternate
    this.control = nodes[0]!
  }

  static async open(
    server: Subject,
    one: Case,
    actions: readonly Action[],
    protocol: 2 | 3,
  ): Promise<Harness> {
    const harness = new Harness(server, await controlsOf(server))
    await harness.control.call('FLUSHALL')
    // Active expiry has unpredictable timing, so expire keys only on access.
    await harness.callAllNodes('DEBUG', 'SET-ACTIVE-EXPIRE', '0')
    for (const [name, value] of Object.entries(one.config ?? {})) {
      const known = await harness.control.call('CONFIG', 'GET', name)
      harness.savedConfig.push([name, String((known.value as readonly Reply[])[1]?.value ?? '')])
      const set = await harness.callAllNodes('CONFIG', 'SET', name, value)
      if (set.type !== 'status') throw new Error(`${server.name}: CONFIG SET ${name} ${value}: ${show(set)}`)
    }
    const usesIds = actions.some((action) => action.argv.some(isClientIdRef))
    for (const name of new Set([MAIN, ...actions.map((action) => action.client)].sort())) {
      const client = await server.connect()
      harness.clients.set(name, client)
      if (protocol === 3) await client.call('HELLO', '3')
      // `settle` holds only for connections that have been accepted, and Deno can serve many requests of others before that.
      else await client.call('PING')
      if (usesIds) harness.ids.set(`@${name}`, String((await client.call('CLIENT', 'ID')).value))
    }
    return harness
  }

  /** Runs a command on every node and returns the first node's reply. */
  private async callAllNodes(...argv: string[]): Promise<Reply> {
    const replies = await Promise.all(this.nodes.map((node) => node.call(...argv)))
    return replies[0]!
  }

  private withIds(argv: readonly Argument[]): Argument[] {
    return argv.map((argument) =>
      typeof argument === 'string' ? (this.ids.get(argument) ?? argument) : argument,
    )
  }

  async run(
    actions: readonly Action[],
    delivery: Delivery,
    stopError: RegExp | undefined,
  ): Promise<(Reply | undefined)[]> {
    const replies: (Reply | undefined)[] = []
    for (const action of actions) {
      const last = replies.at(-1)
      if (last?.type === 'error' && stopError?.test(String(last.value))) break
      const client = this.clients.get(action.client)!
      const repliesAfter = client.replies.length + 1
      if (action.kind === 'await') {
        replies.push(await client.next())
        continue
      }
      if (action.kind === 'close') client.destroy()
      else await this.deliver(client, encodeRequest(this.withIds(action.argv)), delivery)
      const name = String(action.argv[0] ?? '')
      const waits = action.kind === 'send' && action.client === MAIN && !STREAMING.test(name)
      if (waits) replies.push(await this.fullScan(client, action, await client.next()))
      else {
        if (MESH_WIDE.test(name)) await client.waitForReplies(repliesAfter)
        await this.settle()
        if (STREAMING.test(name) && this.nodes.length > 1) await this.settleSubscription()
        replies.push(undefined)
      }
      // A message travels separately from the reply to its PUBLISH, and the next step must not overtake it.
      if (PUBLISHING.test(name)) await this.settleSubscription()
    }
    return replies
  }

  /** In a mesh, a SCAN page never spans nodes, so read all pages and merge them into one. */
  private async fullScan(client: RespSocket, { argv }: Action, first: Reply): Promise<Reply> {
    if (this.nodes.length === 1 || !/^scan$/i.test(String(argv[0])) || typeof first.value === 'string')
      return first
    let [cursor, page] = first.value as [Reply, Reply]
    const keys = [...(page.value as readonly Reply[])]
    while (cursor.value !== '0') {
      const next = await client.call('SCAN', String(cursor.value), ...argv.slice(2))
      ;[cursor, page] = next.value as unknown as [Reply, Reply]
      keys.push(...(page.value as readonly Reply[]))
    }
    return { ...first, value: [cursor, { ...page, value: keys }] }
  }

  async runPipelined(actions: readonly Action[]): Promise<Reply[]> {
    const client = this.clients.get(MAIN)!
    client.send(Buffer.concat(actions.map((action) => encodeRequest(action.argv))))
    return client.take(actions.length)
  }

  private async deliver(client: RespSocket, bytes: Buffer, delivery: Delivery): Promise<void> {
    if (delivery !== 'bytewise') {
      client.send(bytes)
      return
    }
    for (let at = 0; at < bytes.length; at++) {
      client.send(bytes.subarray(at, at + 1))
      await setImmediate()
    }
  }

  /**
   * Waits until the server has read everything sent so far. On loopback, bytes written before a PING are readable no
   * later than the PING. A server reads connections in any order within an event loop iteration and may defer a busy
   * one to the next, so three iterations suffice. The round trips alternate between two connections, because Deno can
   * serve several of one connection in a single iteration. Requests between nodes stay in order, so a reply for a key on
   * another node proves that earlier requests have arrived there.
   */
  private async settle(): Promise<void> {
    const requests = [['PING'], ...(this.server.remoteKeys ?? []).map((key) => ['EXISTS', key])]
    const bytes = Buffer.concat(requests.map((argv) => encodeRequest(argv)))
    for (const connection of [this.alternate, this.control, this.alternate]) {
      connection.send(bytes)
      await connection.take(requests.length)
    }
  }

  /**
   * A subscription change replies only after all other nodes acknowledge it. This later UNSUBSCRIBE does too, so it
   * acts as a barrier.
   */
  private async settleSubscription(): Promise<void> {
    await this.control.call('UNSUBSCRIBE')
    await this.settle()
  }

  async awaitLeftovers(expected: Transcript['leftovers']): Promise<void> {
    for (const [name, client] of this.clients) {
      await client.waitForReplies(expected.get(name)!.replies.length)
      await client.waitForPushes(expected.get(name)!.pushes.length)
    }
  }

  /** Collects the unread replies, messages and pushes of every connection. */
  async collectLeftovers(): Promise<Transcript['leftovers']> {
    await this.settle()
    await setImmediate()
    // A message for another connection may need an extra hop between nodes, and a large one may need several reads.
    if (this.clients.size > 1) await this.settle()
    const leftovers: Transcript['leftovers'] = new Map()
    for (const [name, client] of this.clients) {
      const replies = normalizeMonitorLines(client.replies).filter((reply) => !isHarnessEvent(reply))
      const pushes = client.pushes.filter((push) => !isHarnessEvent(push))
      leftovers.set(name, { replies, pushes })
    }
    return leftovers
  }

  async close(): Promise<void> {
    for (const client of this.clients.values()) client.destroy()
    await this.control.call('CLIENT', 'UNPAUSE')
    await this.callAllNodes('DEBUG', 'SET-ACTIVE-EXPIRE', '1')
    for (const [name, value] of this.savedConfig) await this.callAllNodes('CONFIG', 'SET', name, value)
  }
}
