/*
 * Tests that clients observe mesh-wide state: subscribers, keyspace events, client lists, the slow log, monitors and
 * statistics. The observing client connects to a replica, in both placement modes. Other clients connect to a standby
 * and to edge nodes.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { verbs } from '../../../../src/transport/verbs.ts'
import { encodeRequest, type Reply, ReplyParser, show } from '../../../support/reply.ts'
import { isPrimary, runUntil, runUntilStable } from '../../harness/data-helpers.ts'
import { DataMesh } from '../../harness/data-mesh.ts'
import { CLIENTS_PORT, type DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'

/** Some round trips, and less than any timeout. */
const IMMEDIATE_MS = 100

class Scenario {
  readonly mesh: DataMesh
  readonly edges: EdgeNodes
  /** The primary of key `k`. */
  readonly primary: DataNode
  readonly replica: DataNode
  /** Data nodes come first. In single-primary mode, one of them is a standby. */
  readonly nodes: DataNode[]
  #clientCount = 0

  constructor(placement: string, directives: Record<string, string> = {}) {
    const shape = {
      seed: Number(process.env.SEED ?? 1),
      size: 4,
      replicationFactor: 3,
      areDatagramsBlocked: false,
    }
    const mesh = new DataMesh({ ...shape, directivesOf: () => ({ placement, ...directives }) })
    this.mesh = mesh
    this.edges = new EdgeNodes(mesh, 2)
    runUntil(mesh, 'all nodes are calm', () => mesh.isStable && this.edges.areStable, 250)
    mesh.world.runFor(1000)
    this.nodes = [...mesh.up, ...this.edges.nodes]
    this.primary = mesh.up.find((_, number) => isPrimary(mesh, number, 'k'))!
    const slot = this.primary.node.space.groups.slotOf(Buffer.from('k'), 0, 1)
    this.replica = mesh.up.find((node) => node !== this.primary && node.mesh.roles.owns(slot))!
  }

  /** A new connection, which has sent these requests and got their replies. */
  connect(node: DataNode, ...requests: string[]): Client {
    const client = new Client(this, node, `client-${this.#clientCount++}`)
    for (const request of requests) client.call(request)
    return client
  }

  atEach(...requests: string[]): Client[] {
    return this.nodes.map((node) => this.connect(node, ...requests))
  }

  until(isSo: () => boolean, limitMs = IMMEDIATE_MS): void {
    const isDone = this.mesh.world.runUntil(isSo, limitMs, limitMs > 5000 ? 50 : 0.1)
    assert.deepEqual([...this.mesh.faults, ...this.edges.faults], [])
    assert.ok(isDone, `not within ${limitMs} ms: ${isSo}`)
  }

  pass(ms = IMMEDIATE_MS): void {
    this.mesh.world.runFor(ms)
  }

  get relayedCount(): number {
    return this.nodes.reduce((sum, { mesh }) => sum + mesh.pubsub.broadcaster.streams.counters.sent, 0)
  }
}

class Client {
  readonly replies: Reply[] = []
  isClosed = false
  readonly #scenario: Scenario
  readonly #wire

  constructor(scenario: Scenario, { address }: DataNode, name: string) {
    const { wires, world } = scenario.mesh
    const parser = new ReplyParser()
    let isOpen = false
    this.#scenario = scenario
    this.#wire = wires.wiresOf(world.processAt(name), CLIENTS_PORT, true).dial(address, {
      onOpen: () => void (isOpen = true),
      onDrain() {},
      onClosed: () => void (this.isClosed = true),
      onBytes: (chunk) => {
        parser.feed(Buffer.from(chunk))
        for (let reply = parser.next(); reply !== undefined; reply = parser.next()) this.replies.push(reply)
      },
    })
    scenario.until(() => isOpen)
  }

  /** Sends one pipeline. A `~` stands for a space within an argument. */
  send(...requests: string[]): void {
    const args = requests.map((request) => request.split(' ').map((word) => word.replaceAll('~', ' ')))
    this.#wire.write(Buffer.concat(args.map(encodeRequest)))
  }

  take(limitMs?: number): Reply {
    this.#scenario.until(() => this.replies.length > 0, limitMs)
    return this.replies.shift()!
  }

  ask(request: string, limitMs?: number): Reply {
    this.send(request)
    return this.take(limitMs)
  }

  call(request: string, limitMs?: number): string {
    return show(this.ask(request, limitMs), 5000)
  }

  text(request: string, limitMs?: number): string {
    return String(this.ask(request, limitMs).value)
  }

  /** The last element of each message received so far. */
  messages(): string[] {
    return this.replies.splice(0).map((reply) => String(elementsOf(reply).at(-1)!.value))
  }

  /** The lines of MONITOR so far, without time and address. */
  lines(): string[] {
    return this.replies.splice(0).map(({ value }) => String(value).replace(/^.*?\] |"/g, ''))
  }

  close(): void {
    this.#wire.close()
  }
}

const elementsOf = (reply: Reply): Reply[] => reply.value as Reply[]
const namesIn = (list: string): string[] =>
  [...list.matchAll(/ name=(\S+)/g)].map((match) => match[1]!).sort()

/** One mesh for the tests that leave it as they found it. */
const scenarios = new Map<string, Scenario>()

function withEitherPlacement(title: string, run: (scenario: Scenario) => void): void {
  for (const placement of ['single-primary', 'sharded']) {
    test(`${title} (${placement})`, () => {
      const scenario = scenarios.get(placement) ?? new Scenario(placement)
      scenarios.delete(placement)
      run(scenario)
      const last = scenario.connect(
        scenario.replica,
        'FLUSHALL',
        'CLIENT KILL TYPE pubsub',
        'CLIENT KILL TYPE normal',
      )
      last.close()
      scenario.pass()
      scenarios.set(placement, scenario)
    })
  }
}

function configure(scenario: Scenario, name: string, value: string): void {
  for (const client of scenario.atEach()) {
    assert.equal(client.call(`CONFIG SET ${name} ${value}`), '+OK')
    client.close()
  }
}

withEitherPlacement('keyspace events reach every subscriber once, also those of expired keys', (scenario) => {
  configure(scenario, 'notify-keyspace-events', 'KEAn')
  const writer = scenario.connect(scenario.replica)
  const byKey = scenario.atEach('SUBSCRIBE __keyspace@0__:k')
  const byEvent = scenario.atEach('PSUBSCRIBE __keyevent@*:expired')
  const keys = [...'abcdefgh', 'k']
  scenario.pass()
  for (const key of keys) writer.call(`SET ${key} v PX 500`)
  scenario.pass(3000)
  for (const client of byKey) assert.deepEqual(client.messages(), ['new', 'set', 'expire', 'expired'])
  for (const client of byEvent) assert.deepEqual(client.messages().sort(), keys)
})

withEitherPlacement(
  'an event is relayed from the reply of SUBSCRIBE on, and only while it has a subscriber',
  (scenario) => {
    configure(scenario, 'notify-keyspace-events', 'KEA')
    const [writer, listener] = [
      scenario.connect(scenario.primary),
      scenario.connect(scenario.replica, 'SUBSCRIBE other'),
    ]
    const before = scenario.relayedCount
    writer.call('SET k unheard')
    const [from, to] = [scenario.replica.address, scenario.primary.address]
    scenario.mesh.world.setLink(from, to, { latencyMsMin: 40, latencyMsMax: 40 })
    listener.call('SUBSCRIBE __keyevent@0__:set')
    assert.equal(scenario.relayedCount, before)
    writer.call('SET k heard')
    scenario.pass()
    scenario.mesh.world.clearLink(from, to)
    assert.deepEqual(listener.messages(), ['k'])
    listener.call('UNSUBSCRIBE __keyevent@0__:set')
    const after = scenario.relayedCount
    writer.call('SET k unheard')
    scenario.pass()
    assert.equal(scenario.relayedCount, after)
  },
)

test('each evicted key is announced once to every subscriber', () => {
  const scenario = new Scenario('single-primary', {
    'notify-keyspace-events': 'Ee',
    'maxmemory-policy': 'allkeys-random',
  })
  const listeners = scenario.atEach('SUBSCRIBE __keyevent@0__:evicted')
  const writer = scenario.connect(scenario.replica)
  const keys = [...'abcdefgh']
  for (const key of keys) writer.call(`SET ${key} v`)
  for (const { node } of scenario.mesh.up) node.eviction.settings.maxmemoryBytes = 1
  scenario.pass(3000)
  for (const listener of listeners) assert.deepEqual(listener.messages().sort(), keys)
})

function assertThawAnnouncesNothing(ttlMs: number): void {
  const scenario = new Scenario('single-primary', { 'notify-keyspace-events': 'Ex' })
  const listeners = [scenario.replica, scenario.primary].map((node) =>
    scenario.connect(node, 'SUBSCRIBE __keyevent@0__:expired'),
  )
  scenario.connect(scenario.replica, `SET k v PX ${ttlMs}`)
  scenario.mesh.world.pause(scenario.primary.address)
  scenario.until(() => listeners[0]!.replies.length > 0, 6000)
  // The old primary may recover from either of the other nodes, and each expires its copy in its own cycle.
  for (const { node } of scenario.mesh.up) if (node !== scenario.primary.node) node.onCycle()
  // Any timer may be the first to fire after a freeze.
  scenario.primary.node.onCycle()
  scenario.mesh.world.resume(scenario.primary.address)
  scenario.pass(5000)
  assert.deepEqual(listeners[0]!.messages(), ['k'])
  assert.ok(listeners[1]!.messages().length <= 1)
}

test('a primary that thaws does not announce again what its successor has announced', () => {
  for (const ttlMs of [3500, 800]) assertThawAnnouncesNothing(ttlMs)
})

test('a primary that was cut off does not replay the expiries that its successor has announced', () => {
  const scenario = new Scenario('single-primary', { 'notify-keyspace-events': 'Ex' })
  const { mesh, primary, replica } = scenario
  const listener = scenario.connect(replica, 'SUBSCRIBE __keyevent@0__:expired')
  scenario.connect(replica, 'SET k v PX 4000')
  mesh.isolate(primary.address, true)
  scenario.pass(6000)
  mesh.isolate(primary.address, false)
  scenario.pass(5000)
  assert.deepEqual(listener.messages(), ['k'])
})

withEitherPlacement('PUBSUB, PUBLISH and SPUBLISH count the subscribers of all nodes', (scenario) => {
  const listeners = scenario.atEach('SUBSCRIBE news', 'PSUBSCRIBE n*', 'SSUBSCRIBE shard')
  listeners[5]!.call('SUBSCRIBE far')
  listeners[5]!.call('PSUBSCRIBE f*')
  scenario.pass()
  for (const client of scenario.atEach()) {
    assert.equal(client.call('PUBSUB NUMSUB news far none'), '["news", :6, "far", :1, "none", :0]')
    assert.equal(client.call('PUBSUB NUMPAT'), ':2')
    assert.deepEqual(
      elementsOf(client.ask('PUBSUB CHANNELS'))
        .map(({ value }) => value)
        .sort(),
      ['far', 'news'],
    )
    assert.equal(client.call('PUBSUB CHANNELS f*'), '["far"]')
    assert.equal(client.call('PUBSUB SHARDCHANNELS'), '["shard"]')
    assert.equal(client.call('PUBSUB SHARDNUMSUB shard'), '["shard", :6]')
    assert.equal(client.call('PUBLISH news a'), ':12')
    assert.equal(client.call('SPUBLISH shard b'), ':6')
  }
  scenario.pass()
  for (const listener of listeners) assert.equal(listener.messages().length, 18)
  const client = scenario.connect(
    scenario.replica,
    'MULTI',
    'SET {shard} v',
    'PUBLISH news c',
    'SPUBLISH shard d',
  )
  assert.equal(client.call('EXEC'), '[+OK, :12, :6]')
  assert.equal(client.call("EVAL return~redis.call('pubsub','numsub','news') 1 k"), '["news", :6]')
  for (const listener of listeners) listener.close()
  scenario.pass()
  assert.equal(client.call('PUBLISH news e'), ':0')
  assert.deepEqual(
    scenario.nodes.map(({ mesh }) => mesh.observers.counts.bytes),
    [0, 0, 0, 0, 0, 0],
  )
})

test("subscribers are counted until their node dies, and a restarted node receives its peers' counts", () => {
  const scenario = new Scenario('single-primary')
  const { mesh } = scenario
  scenario.atEach('SUBSCRIBE news')
  // This node also passes on the counts of the first edge node.
  const number = mesh.up.findIndex(
    (node) => node.mesh.settings.id === scenario.edges.nodes[0]!.mesh.edge!.gatewayId,
  )
  mesh.crash(number, false)
  scenario.pass(3000)
  const count = (node: DataNode): string => scenario.connect(node).call('PUBSUB NUMSUB news')
  for (const node of [...mesh.up, ...scenario.edges.nodes]) assert.equal(count(node), '["news", :5]')
  mesh.start(number)
  runUntilStable(mesh)
  for (const node of [...mesh.up, ...scenario.edges.nodes]) assert.equal(count(node), '["news", :5]')
})

test('counts are sent again after a lost frame', (t) => {
  const scenario = new Scenario('single-primary')
  const { pool } = scenario.replica.mesh
  const request = pool.request.bind(pool)
  const lossy = t.mock.method(pool, 'request', (...args: Parameters<typeof request>) => {
    if (args[1] !== verbs.subscribers) request(...args)
    else pool.context.fail(args[5], 'overload', 'the test has dropped it')
  })
  scenario.connect(scenario.replica, 'SUBSCRIBE news')
  const client = scenario.connect(scenario.primary)
  assert.equal(client.call('PUBSUB NUMSUB news'), '["news", :0]')
  lossy.mock.restore()
  scenario.pass(1500)
  assert.equal(client.call('PUBSUB NUMSUB news'), '["news", :1]')
})

test('the counts of other nodes are limited, and keyspace events still reach their subscribers', () => {
  const scenario = new Scenario('single-primary', { 'notify-keyspace-events': 'KA' })
  const { counts } = scenario.primary.mesh.observers
  counts.limits.bytesMax = 200
  const listener = scenario.connect(scenario.replica, 'SUBSCRIBE first', 'SUBSCRIBE __keyspace@0__:k')
  const client = scenario.connect(scenario.primary, 'SET k v')
  assert.equal(client.call('PUBSUB CHANNELS'), '["first"]')
  assert.equal(counts.refusedCount, 1)
  scenario.pass()
  assert.deepEqual(listener.messages(), ['set'])
})

withEitherPlacement('CLIENT LIST has the clients of all nodes, each with an id of its own', (scenario) => {
  const clients = scenario.atEach()
  const names = clients.map((_, at) => `worker-${at}`)
  for (const [at, client] of clients.entries()) client.call(`CLIENT SETNAME ${names[at]}`)
  const ids = clients.map((client) => client.text('CLIENT ID'))
  assert.equal(new Set(ids).size, ids.length)
  for (const client of clients) assert.deepEqual(namesIn(client.text('CLIENT LIST')), names)
  const client = scenario.connect(scenario.replica, 'HELLO 3')
  assert.match(client.text('CLIENT LIST'), /^txt:(id=\d+ [^\n]*\n){7}$/)
  assert.deepEqual(namesIn(client.text(`CLIENT LIST ID ${ids[0]} ${ids[5]}`)), [names[0], names[5]])
  clients[4]!.call('SUBSCRIBE news')
  assert.deepEqual(namesIn(client.text('CLIENT LIST TYPE pubsub')), [names[4]])
  client.send('PING', 'CLIENT LIST TYPE master', 'CLIENT LIST TYPE x', 'ECHO last')
  const replies = [0, 1, 2, 3].map(() => String(client.take().value))
  assert.deepEqual(replies, ['PONG', 'txt:', "ERR Unknown client type 'x'", 'last'])
})

withEitherPlacement('a client of the primary gets its own message after the reply to PUBLISH', (scenario) => {
  const client = scenario.connect(scenario.primary, 'HELLO 3', 'SUBSCRIBE c')
  assert.equal(client.call('PUBLISH c m'), ':1')
  assert.match(show(client.take()), /message/)
})

withEitherPlacement('CLIENT KILL MAXAGE closes only the older clients, at all nodes', (scenario) => {
  const older = scenario.atEach('PING')
  scenario.pass(2000)
  const younger = scenario.atEach('PING')
  assert.equal(younger[0]!.call('CLIENT KILL MAXAGE 2'), `:${older.length}`)
  scenario.until(() => older.every(({ isClosed }) => isClosed))
  assert.ok(younger.every(({ isClosed }) => !isClosed))
})

withEitherPlacement('CLIENT INFO shows the library and the watched keys at any node', (scenario) => {
  for (const client of scenario.atEach('CLIENT SETINFO LIB-NAME mine')) {
    client.call('WATCH {t}a {t}b')
    assert.match(client.text('CLIENT INFO'), / watch=2 .* lib-name=mine lib-ver=/)
    assert.match(client.text('INFO clients'), /watching_clients:1\b/)
  }
})

withEitherPlacement('a blocked client that loses access to its key gets NOPERM at any node', (scenario) => {
  const operator = scenario.connect(scenario.replica)
  operator.call('ACL SETUSER u on nopass +@all allkeys')
  scenario.pass()
  const clients = scenario.atEach('AUTH u x')
  for (const client of clients) client.send('BLPOP k 0')
  scenario.pass()
  operator.call('ACL SETUSER u resetkeys')
  scenario.pass()
  operator.call('RPUSH k a')
  for (const client of clients) assert.match(show(client.take()), /^-NOPERM No permissions to access a key/)
  assert.equal(operator.call('LLEN k'), ':1')
})

withEitherPlacement('CLIENT KILL and CLIENT UNBLOCK find their clients at any node', (scenario) => {
  const operator = scenario.connect(scenario.replica)
  for (const client of scenario.atEach()) {
    const id = client.text('CLIENT ID')
    client.send('BLPOP k 0')
    scenario.pass()
    assert.equal(operator.call(`CLIENT UNBLOCK ${id} ERROR`), ':1')
    assert.match(show(client.take()), /^-UNBLOCKED/)
    assert.equal(operator.call(`CLIENT KILL ID ${id}`), ':1')
    scenario.until(() => client.isClosed)
  }
  const far = scenario.connect(scenario.primary)
  const address = /addr=(\S+)/.exec(far.text('CLIENT INFO'))![1]
  assert.equal(operator.call(`CLIENT KILL ${address}`), '+OK')
  scenario.until(() => far.isClosed)
  assert.equal(operator.call(`CLIENT KILL ${address}`), '-ERR No such client')
  const all = [operator, ...scenario.atEach('PING')]
  assert.equal(operator.call('CLIENT KILL TYPE normal SKIPME no'), ':7')
  scenario.until(() => all.every(({ isClosed }) => isClosed))
})

withEitherPlacement(
  'CLIENT PAUSE holds the clients of all nodes without an error, and UNPAUSE frees them',
  (scenario) => {
    const [operator, clients] = [scenario.connect(scenario.replica), scenario.atEach()]
    const [from, to] = [scenario.edges.nodes[0]!.address, scenario.primary.address]
    scenario.mesh.world.setLink(from, to, { latencyMsMin: 40, latencyMsMax: 40 })
    clients[4]!.send('SET k 0')
    scenario.pass(10)
    assert.equal(operator.call('CLIENT PAUSE 60000 WRITE'), '+OK')
    assert.equal(show(clients[4]!.take(200)), '+OK', 'a write that was under way')
    scenario.mesh.world.clearLink(from, to)
    for (const client of clients) client.send('GET k', 'INCR k')
    scenario.pass(6000)
    for (const client of clients)
      assert.deepEqual(
        client.replies.splice(0).map((one) => show(one)),
        ['"0"'],
      )
    assert.equal(operator.call('CLIENT UNPAUSE'), '+OK')
    assert.deepEqual(clients.map((client) => show(client.take())).sort(), [
      ':1',
      ':2',
      ':3',
      ':4',
      ':5',
      ':6',
    ])
    operator.call('CLIENT PAUSE 1000')
    for (const client of clients) client.send('PING')
    scenario.pass(900)
    assert.ok(clients.every(({ replies }) => replies.length === 0))
    for (const client of clients) assert.equal(show(client.take(500)), '+PONG')
  },
)

withEitherPlacement(
  'SLOWLOG has the entries of all nodes, newest first, with the address of each client',
  (scenario) => {
    const clients = scenario.atEach()
    const operator = scenario.connect(scenario.replica, 'CLIENT SETNAME operator')
    const address = /addr=(\S+)/.exec(operator.text('CLIENT INFO'))![1]
    for (const { node } of scenario.nodes) node.state.slowLog.thresholdUs = 0
    for (const [at, client] of clients.entries()) {
      client.call(`ECHO ${at}`)
      scenario.pass(5)
    }
    operator.call('SET k v')
    for (const { node } of scenario.nodes) node.state.slowLog.thresholdUs = -1
    const entries = elementsOf(operator.ask('SLOWLOG GET -1')).map(elementsOf)
    const echoes = [5, 4, 3, 2, 1, 0].map((at) => `["ECHO", "${at}"]`)
    assert.deepEqual(
      entries.map((entry) => show(entry[3])),
      ['["SET", "k", "v"]', ...echoes],
    )
    assert.deepEqual([entries[0]![4]!.value, entries[0]![5]!.value], [address, 'operator'])
    assert.equal(new Set(entries.map(([id]) => id!.value)).size, 7)
    assert.deepEqual(elementsOf(operator.ask('SLOWLOG GET 2')).map(elementsOf), entries.slice(0, 2))
    assert.equal(operator.call('SLOWLOG LEN'), ':7')
    assert.equal(operator.call('SLOWLOG RESET'), '+OK')
    for (const client of clients) assert.equal(client.call('SLOWLOG LEN'), ':0')
  },
)

withEitherPlacement('SLOWLOG names the client of requests that have only just run', (scenario) => {
  const client = scenario.connect(scenario.replica)
  const address = /addr=(\S+)/.exec(client.text('CLIENT INFO'))![1]
  const { slowLog } = scenario.primary.node.state
  for (const operator of scenario.atEach()) {
    // Query at many points in time: before the requests run, before their client is known, and afterwards.
    for (let delayMs = 0; delayMs < 3; delayMs += 0.25) {
      slowLog.thresholdUs = 0
      client.send(...Array<string>(200).fill('SET k v'))
      scenario.pass(delayMs)
      const entries = elementsOf(operator.ask('SLOWLOG GET -1')).map(elementsOf)
      for (const entry of entries)
        if (show(entry[3]).includes('"SET"')) assert.equal(entry[4]!.value, address)
      scenario.pass()
      assert.equal(slowLog.length, 128)
      slowLog.reset()
    }
  }
  slowLog.thresholdUs = -1
})

test('SLOWLOG does not report a node as the client when the coordinator is unresponsive', () => {
  const scenario = new Scenario('single-primary')
  const { slowLog } = scenario.primary.node.state
  const operator = scenario.connect(
    scenario.nodes.find((node) => node !== scenario.primary && node !== scenario.replica)!,
  )
  slowLog.thresholdUs = 0
  scenario.connect(scenario.replica).send('SET k v')
  scenario.until(() => slowLog.length === 1)
  scenario.mesh.world.pause(scenario.replica.address)
  operator.send('SLOWLOG GET')
  scenario.until(() => operator.replies.length === 1, 2000)
  assert.match(show(operator.replies[0]), /"SET", "k", "v"\], "\?:0"/)
})

withEitherPlacement(
  'MONITOR shows every command of the mesh once, and nothing is relayed without it',
  (scenario) => {
    const clients = scenario.atEach()
    const monitors = scenario.atEach('MONITOR')
    scenario.pass()
    const requests = ['SET k v', 'MGET a b c k', 'PING', 'PUBLISH news x', 'MULTI', 'DEL k', 'EXEC']
    const script = "return~redis.call('get',KEYS[1])"
    for (const client of clients) {
      for (const request of [...requests, `EVAL ${script} 1 k`]) {
        client.call(request)
        scenario.pass(10)
      }
      const expected = [...requests, `EVAL ${script.replace('~', ' ')} 1 k`, 'get k']
      for (const [at, monitor] of monitors.entries()) {
        // Between edge nodes a line takes two hops, so those of the script may overtake it.
        const inOrder = (lines: string[]): string[] =>
          scenario.nodes[at] === scenario.primary ? lines : [...lines].sort()
        assert.deepEqual(inOrder(monitor.lines()), inOrder(expected))
      }
    }
    for (const monitor of monitors) monitor.close()
    scenario.pass()
    const before = scenario.relayedCount
    for (const client of clients) client.call('SET k v')
    assert.equal(scenario.relayedCount, before)
  },
)

withEitherPlacement(
  'after MESH SCOPE NODE a client observes and administers only its own node',
  (scenario) => {
    configure(scenario, 'notify-keyspace-events', 'KA')
    const { primary, replica } = scenario
    const far = scenario.connect(primary, 'CLIENT SETNAME far')
    const farListener = scenario.connect(primary, 'SUBSCRIBE news', 'PSUBSCRIBE n*')
    const client = scenario.connect(replica, 'CLIENT SETNAME near', 'MESH SCOPE NODE')
    assert.equal(client.call('MESH SCOPE'), '"node"')
    assert.equal(client.call('MESH SCOPE ALL'), '-ERR syntax error')
    const pubsub = ['NUMSUB news', 'NUMPAT', 'CHANNELS'].map((args) => client.call(`PUBSUB ${args}`))
    assert.deepEqual(pubsub, ['["news", :0]', ':0', '[]'])
    assert.deepEqual(namesIn(client.text('CLIENT LIST')), ['near'])
    assert.equal(client.call('CLIENT KILL TYPE pubsub'), ':0')
    const observers = ['MONITOR', 'SUBSCRIBE __keyspace@0__:k'].map((one) =>
      scenario.connect(replica, 'MESH SCOPE NODE', one),
    )
    client.call('CLIENT PAUSE 60000')
    primary.node.state.slowLog.thresholdUs = 0
    scenario.pass()
    observers[0]!.replies.length = 0
    assert.equal(far.call('SET k v'), '+OK')
    primary.node.state.slowLog.thresholdUs = -1
    scenario.pass()
    assert.deepEqual([...observers.map(({ replies }) => replies.length), farListener.isClosed], [0, 0, false])
    client.call('CLIENT UNPAUSE')
    assert.equal(client.call('SLOWLOG LEN'), ':0')
    client.call('RESET')
    assert.equal(client.call('SLOWLOG LEN'), ':1')
    configure(scenario, 'command-scope', 'node')
    assert.equal(scenario.connect(replica).call('PUBSUB NUMPAT'), ':0')
    configure(scenario, 'command-scope', 'mesh')
  },
)

withEitherPlacement(
  'inside MULTI, CLIENT KILL acts on all nodes, and its reply is that of this node',
  (scenario) => {
    const listeners = scenario.atEach('SUBSCRIBE news')
    const client = scenario.connect(
      scenario.replica,
      'MULTI',
      'PUBSUB NUMSUB news',
      'CLIENT KILL TYPE pubsub',
    )
    assert.equal(client.call('EXEC'), '[["news", :6], :1]')
    scenario.until(() => listeners.every(({ isClosed }) => isClosed))
  },
)

withEitherPlacement(
  'commandstats, errorstats and LATENCY count a request at the node of its client',
  (scenario) => {
    configure(scenario, 'latency-monitor-threshold', '20')
    const observers = scenario.atEach('CONFIG RESETSTAT', 'LATENCY RESET')
    const client = scenario.connect(scenario.replica, 'SET k v', 'INCR k', 'MGET a b c k', 'BLPOP {k}q 0.01')
    const requests = ['MULTI', 'APPEND k v', 'LPOP k', 'EXEC', ...Array<string>(50).fill('STRLEN k')]
    client.send(...requests)
    scenario.until(() => client.replies.length === requests.length)
    const [from, to] = [scenario.replica.address, scenario.primary.address]
    scenario.mesh.world.setLink(from, to, { latencyMsMin: 40, latencyMsMax: 40 })
    scenario.connect(scenario.replica, 'TYPE k')
    scenario.mesh.world.clearLink(from, to)
    for (const [at, observer] of observers.entries()) {
      const info = observer.text('INFO commandstats errorstats')
      const lines = [...info.matchAll(/cmdstat_(\w+):calls=(\d+).*failed_calls=(\d+)|errorstat_(.*)\r/g)]
      const counts = lines
        .map(([, name, calls, failed, error]) => error ?? `${name} ${calls} ${failed}`)
        .sort()
      const [histogram, latest] = [observer.call('LATENCY HISTOGRAM strlen'), observer.call('LATENCY LATEST')]
      if (scenario.nodes[at] !== scenario.replica) {
        assert.deepEqual([counts, histogram, latest], [[], '[]', '[]'])
        continue
      }
      assert.deepEqual(counts, [
        ...[
          'ERR:count=1',
          'WRONGTYPE:count=1',
          'append 1 0',
          'blpop 1 0',
          'exec 1 0',
          'incr 1 1',
          'lpop 1 1',
        ],
        ...['mget 1 0', 'multi 1 0', 'set 1 0', 'strlen 50 0', 'type 1 0'],
      ])
      assert.match(info, /cmdstat_blpop:calls=1,usec=0,/)
      assert.match(info, /cmdstat_type:calls=1,usec=4\d{4},/)
      assert.match(histogram, /^\["strlen", \["calls", :50, "histogram_usec", \[.*:50\]\]\]$/)
      assert.match(latest, /^\[\["command", :\d+, :4\d, :4\d\]\]$/)
    }
  },
)

test('a frozen node delays one command by at most a second, and never delays counts', () => {
  const scenario = new Scenario('single-primary')
  const standby = scenario.mesh.up.find(({ mesh }) => !mesh.roles.owns(0))!
  scenario.atEach('CLIENT SETNAME listener', 'SUBSCRIBE news')
  const client = scenario.connect(scenario.replica)
  scenario.pass()
  scenario.mesh.world.pause(standby.address)
  scenario.edges.freeze()
  assert.equal(client.call('PUBLISH news x'), ':6')
  assert.equal(client.call('SPUBLISH news x'), ':0')
  const listener = scenario.connect(scenario.replica)
  listener.send('SUBSCRIBE late')
  assert.equal(namesIn(client.text('CLIENT LIST', 1100)).length, 3)
  assert.equal(listener.replies.splice(0).length, 1)
  assert.equal(client.call('SLOWLOG LEN'), ':0')
  assert.equal(listener.call('SUBSCRIBE later'), '["subscribe", "later", :2]')
  scenario.mesh.world.resume(standby.address)
  scenario.edges.thaw()
  scenario.pass(3000)
  assert.equal(namesIn(client.text('CLIENT LIST')).length, 6)
  assert.equal(scenario.connect(standby).call('PUBSUB NUMSUB later'), '["later", :1]')
})

test('a peer cannot run other commands through the verb for CLIENT and SLOWLOG queries', () => {
  const scenario = new Scenario('single-primary')
  const { pool } = scenario.replica.mesh
  const outcomes: string[] = []
  const requests = ['SLOWLOG LEN', 'CONFIG SET maxmemory 1', 'CLIENT KILL', 'CLIENT SETNAME x', 'SHUTDOWN']
  for (const body of [...requests.map((one) => encodeRequest(one.split(' '))), Buffer.from('*2\r\n$x')]) {
    pool.request(
      scenario.primary.mesh.settings.id,
      verbs.nodeCommand,
      [false, false],
      body,
      1000,
      ({ kind }) => {
        outcomes.push(kind)
      },
    )
  }
  scenario.until(() => outcomes.length === 6, 2000)
  assert.deepEqual(outcomes, ['reply', ...Array<string>(5).fill('failed')])
})
