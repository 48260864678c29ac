/*
 * Tests that a mesh in single-primary mode behaves like one Redis when accessed through a replica or a standby:
 * pipeline ordering, PUBLISH, transactions and WAIT.
 */
// runner: slots 1024

import assert from 'node:assert/strict'
import test from 'node:test'
import { SERVING } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import type { Wire } from '../../../../src/transport/wires.ts'
import { createClientFixture } from '../../../simulation/fixtures/client-fixture.ts'
import { runUntil, runUntilStable } from '../../../simulation/harness/data-helpers.ts'
import { DataMesh } from '../../../simulation/harness/data-mesh.ts'
import { CLIENTS_PORT, type DataNode } from '../../../simulation/harness/data-node.ts'
import { encodeRequest, type Reply, ReplyParser, show } from '../../../support/reply.ts'

let clientCount = 0

/** A connection that sends without waiting for replies. */
class Client {
  readonly replies: Reply[] = []
  isClosed = false
  onReply: (reply: Reply) => void = () => {}
  readonly #mesh: DataMesh
  readonly #wire: Wire

  constructor(mesh: DataMesh, number: number) {
    const parser = new ReplyParser()
    let isOpen = false
    this.#mesh = mesh
    const wires = mesh.wires.wiresOf(mesh.world.processAt(`client-${++clientCount}`), CLIENTS_PORT, true)
    this.#wire = wires.dial(mesh.addresses[number]!, {
      onOpen: () => void (isOpen = true),
      onBytes: (chunk) => {
        parser.feed(Buffer.from(chunk))
        for (let reply = parser.next(); reply !== undefined; reply = parser.next()) {
          this.replies.push(reply)
          this.onReply(reply)
        }
      },
      onDrain() {},
      onClosed: () => void (this.isClosed = true),
    })
    runUntil(mesh, 'the connection is open', () => isOpen, 1)
  }

  send(...requests: (string | string[])[]): void {
    const args = requests.map((request) => (typeof request === 'string' ? request.split(' ') : request))
    this.#wire.write(Buffer.concat(args.map((one) => encodeRequest(one))))
  }

  /** Returns the next `count` replies, or fewer if the connection is closed. */
  take(count: number): string[] {
    runUntil(this.#mesh, `${count} replies`, () => this.replies.length >= count || this.isClosed, 1)
    return this.replies.splice(0, count).map((reply) => show(reply, 10_000))
  }

  say(...requests: (string | string[])[]): string[] {
    this.send(...requests)
    return this.take(requests.length)
  }

  close(): void {
    this.#wire.close()
  }
}

function fourNodes(seed = Number(process.env.SEED ?? 1)) {
  const mesh = new DataMesh({
    ...{ seed, size: 4, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: () => ({ placement: 'single-primary' }),
  })
  runUntilStable(mesh)
  return rolesIn(mesh)
}

/** The nodes by their roles. */
function rolesIn(mesh: DataMesh) {
  const rankOf = ({ mesh }: DataNode): number => mesh.roles.ownersOf(0).indexOf(mesh.settings.id)
  const at = (rank: number): number => mesh.nodes.findIndex((node) => rankOf(node!) === rank)
  return { mesh, primary: at(0), successor: at(1), replica: at(2), standby: at(-1) }
}

type Scenario = ReturnType<typeof fourNodes>

/** Pushes increasing numbers onto a list, some in a transaction. Reconnects when needed and never retries. */
class Pusher {
  longestMs = 0
  closedCount = 0
  readonly #mesh: DataMesh
  readonly #number: number
  #client: Client
  #lastMs: number
  #pushCount = 0
  #confirmedCount = 0
  /** Requests on this connection. */
  #sentCount = 0

  constructor(mesh: DataMesh, number: number) {
    this.#mesh = mesh
    this.#number = number
    this.#client = this.#connect()
    this.#lastMs = mesh.world.nowMs
  }

  #connect(): Client {
    const client = new Client(this.#mesh, this.#number)
    this.#sentCount = 0
    client.onReply = ({ type, value }) => {
      assert.notEqual(type, 'error', String(value))
      if (type === 'integer' || type === 'array') this.#confirmedCount++
      this.longestMs = Math.max(this.longestMs, this.#mesh.world.nowMs - this.#lastMs)
      this.#lastMs = this.#mesh.world.nowMs
    }
    return client
  }

  push(): void {
    if (this.#client.isClosed) {
      this.closedCount++
      this.#client = this.#connect()
    }
    const push = `RPUSH list${this.#number} ${++this.#pushCount}`
    const requests = this.#pushCount % 3 === 0 ? ['MULTI', push, 'EXEC'] : [push]
    this.#sentCount += requests.length
    this.#client.send(...requests)
    assert.ok(this.#pushCount < 50_000, this.#mesh.describe())
  }

  assertOrder(): void {
    const client = this.#client
    client.take(this.#sentCount)
    client.onReply = () => {}
    client.send(`LRANGE list${this.#number} 0 -1`)
    runUntil(this.#mesh, 'the list', () => client.replies.length > 0, 1)
    const numbers = (client.replies[0]!.value as readonly Reply[]).map(({ value }) => Number(value))
    const late = numbers.findIndex((number, at) => number <= (numbers[at - 1] ?? 0))
    assert.equal(late, -1, `node ${this.#number}: ${numbers[late]} ran after ${numbers[late - 1]}`)
    assert.ok(numbers.length >= this.#confirmedCount)
  }
}

/** A client of each node but the primary pushes until 300 ms after `isOver`. None may get an error. */
function pushAround(
  { mesh, replica, standby, successor }: Scenario,
  change: () => void,
  isOver: () => boolean,
) {
  const { world } = mesh
  const pushers = [successor, replica, standby].map((number) => new Pusher(mesh, number))
  const pushFor = (ms: number): void => {
    const endMs = world.nowMs + ms
    for (; world.nowMs < endMs; world.runFor(0.4)) for (const pusher of pushers) pusher.push()
  }
  pushFor(8)
  change()
  while (!isOver()) pushFor(0.4)
  pushFor(300)
  for (const pusher of pushers) pusher.assertOrder()
  return {
    longestMs: Math.max(...pushers.map(({ longestMs }) => longestMs)),
    closedCount: pushers.reduce((sum, { closedCount }) => sum + closedCount, 0),
  }
}

function freeze({ addresses, world }: DataMesh, number: number, forMs: number): void {
  world.pause(addresses[number]!)
  world.at(world.nowMs + forMs, () => world.resume(addresses[number]!))
}

function isServing(mesh: DataMesh, number: number): boolean {
  const { roles, settings } = mesh.nodes[number]!.mesh
  return roles.primaryId(0) === settings.id && roles.isServed(0)
}

test('pipelines keep their order, and wait less than 300 ms, when the primary is killed', () => {
  // What is in flight at the kill depends on the seed.
  for (const seed of [2, 3, 5]) {
    const scenario = fourNodes(seed)
    const { mesh, primary, replica, successor } = scenario
    const kill = (): void => mesh.crash(primary, false)
    const isOver = (): boolean => isServing(mesh, successor) || isServing(mesh, replica)
    const { closedCount, longestMs } = pushAround(scenario, kill, isOver)
    assert.ok(longestMs < 300, `${longestMs} ms`)
    assert.equal(closedCount, 0)
  }
})

/**
 * Connects a client to each non-primary node and writes through it, so the primary has announced a write from each to
 * all nodes.
 */
function clientsOfOthers({ mesh, replica, standby, successor }: Scenario): Client[] {
  const clients = [successor, replica, standby].map((number) => new Client(mesh, number))
  for (const client of clients) client.say('SET known 1')
  mesh.world.runFor(1000)
  return clients
}

/** A killed process stops running, but its sockets stay open briefly. */
function killAround(mesh: DataMesh, number: number, send: () => void): void {
  mesh.world.pause(mesh.addresses[number]!)
  send()
  mesh.world.runFor(10)
  mesh.crash(number, false)
}

test('writes that a killed primary never read run once on its successor, in order', () => {
  const scenario = fourNodes()
  const clients = clientsOfOthers(scenario)
  killAround(scenario.mesh, scenario.primary, () => {
    for (const [i, client] of clients.entries()) {
      client.send(`INCR n${i}`, `GET n${i}`)
      scenario.mesh.world.runFor(1)
      client.send('MULTI', `INCR n${i}`, `RPUSH l${i} x`, 'EXEC')
    }
  })
  for (const client of clients)
    assert.deepEqual(client.take(6), [':1', '"1"', '+OK', '+QUEUED', '+QUEUED', '[:2, :1]'])
})

test('a write gets its reply, and is not repeated, if only another replica knows that the killed primary ran it', () => {
  const scenario = fourNodes()
  const { mesh, primary, replica } = scenario
  const [other, client] = clientsOfOthers(scenario) as [Client, Client]
  const [from, to] = [mesh.addresses[primary]!, mesh.addresses[replica]!]
  mesh.world.cut(from, to)
  client.send('INCR n')
  mesh.world.runFor(20)
  // Otherwise a retransmission may still deliver the reply.
  mesh.wires.dropUnsent(mesh.world.processAt(from))
  mesh.world.mend(from, to)
  mesh.crash(primary, false)
  assert.deepEqual([client.take(1), other.say('GET n')], [[':1'], ['"1"']])
})

test('a message that was sent to a killed primary closes the connection, because its outcome is unknown', () => {
  const scenario = fourNodes()
  const [, client] = clientsOfOthers(scenario) as [Client, Client]
  killAround(scenario.mesh, scenario.primary, () => client.send('PUBLISH channel m'))
  assert.deepEqual([client.take(1), client.isClosed], [[], true])
})

test('a large write that was sent to a killed primary is refused, and has no effect', () => {
  const scenario = fourNodes()
  const [other, client] = clientsOfOthers(scenario) as [Client, Client]
  killAround(scenario.mesh, scenario.primary, () => client.send(['SET', 'long', 'x'.repeat(2 ** 20)]))
  assert.match(client.take(1)[0]!, /^-TRYAGAIN/)
  scenario.mesh.world.runFor(1000)
  assert.deepEqual(other.say('EXISTS long'), [':0'])
})

test('a write that was sent to a killed primary runs once, although a standby is frozen', () => {
  const scenario = fourNodes()
  const [, client] = clientsOfOthers(scenario) as [Client, Client]
  freeze(scenario.mesh, scenario.standby, 1000)
  killAround(scenario.mesh, scenario.primary, () => client.send('INCR n'))
  assert.deepEqual(client.take(1), [':1'])
})

test('pipelines keep their order when the primary hands over and leaves', () => {
  const scenario = fourNodes()
  const { mesh, primary } = scenario
  const leave = (): void => mesh.terminate(primary, () => {})
  const { closedCount } = pushAround(scenario, leave, () =>
    mesh.up.some((node) => isServing(mesh, mesh.nodes.indexOf(node)) && node !== mesh.nodes[primary]),
  )
  assert.equal(closedCount, 0)
})

test('pipelines stay in order across switches to sharded mode and back', () => {
  // With the seeds 3 and 8, requests are deferred while others of their client are parked, or are sent again.
  const cases = [
    [undefined, 'sharded'],
    ...[undefined, 3, 8].map((seed) => [seed, 'sharded', 'single-primary'] as const),
  ] as const
  for (const [seed, ...named] of cases) {
    const scenario = fourNodes(seed)
    const phases = [...named]
    const { mesh } = scenario
    const operator = new Client(mesh, scenario.replica)
    const phase = phases.pop()!
    for (const before of phases) {
      assert.deepEqual(operator.say(`MESH PLACEMENT ${before}`), ['+OK'])
      mesh.world.runFor(100)
      runUntilStable(mesh)
    }
    const order = (): void => operator.send(`MESH PLACEMENT ${phase}`)
    const isOver = (): boolean =>
      mesh.up.every((node) => node.mesh.placementController.status.phase === phase)
    assert.equal(pushAround(scenario, order, isOver).closedCount, 0)
  }
})

test('a worker at a replica gets its job, or the job stays, whenever the primary is killed', () => {
  const { mesh } = fourNodes()
  for (let afterMs = 0.1; afterMs < 2; afterMs += 0.2) {
    const { primary, replica } = rolesIn(mesh)
    const [worker, producer] = [new Client(mesh, replica), new Client(mesh, replica)]
    producer.say('DEL queue', 'LPUSH queue job')
    worker.send('BRPOP queue 1')
    mesh.world.runFor(afterMs)
    mesh.crash(primary, false)
    const [reply] = worker.take(1)
    mesh.start(primary)
    runUntilStable(mesh)
    const isStillThere = producer.say('LLEN queue')[0] === ':1'
    assert.equal(reply === '["queue", "job"]', !isStillThere, `${reply} after ${afterMs} ms`)
  }
})

test("elements popped for a killed node's clients are restored to their original positions", () => {
  const { mesh, primary, replica } = fourNodes()
  const producer = new Client(mesh, primary)
  const pops = [
    'BLPOP l 0',
    'BLPOP l 0',
    'BRPOP l 0',
    'BLMPOP 0 2 none l RIGHT COUNT 2',
    'BLMOVE l m LEFT LEFT 0',
    'BLMPOP 0 1 l LEFT COUNT 2',
  ]
  for (const [i, pop] of [...pops, 'BZPOPMIN z 0', 'BZPOPMAX z 0', 'BZMPOP 0 1 z MIN COUNT 2'].entries()) {
    const worker = new Client(mesh, replica)
    worker.say(`HELLO ${2 + (i % 2)}`, 'SELECT 1')
    worker.send(pop)
    mesh.world.runFor(10)
  }
  // A killed process stops running, but its sockets stay open briefly.
  mesh.world.pause(mesh.addresses[replica]!)
  producer.say('SELECT 1', 'RPUSH l 1 2 3 4 5 6 7 8 9', 'ZADD z -inf a 2.5 b 3 c 4 d 5 e')
  assert.deepEqual(producer.say('LLEN l', 'ZCARD z'), [':1', ':1'])
  mesh.crash(replica, false)
  mesh.world.runFor(3000)
  assert.deepEqual(producer.say('LRANGE l 0 -1', 'LRANGE m 0 -1', 'ZRANGE z 0 -1 WITHSCORES'), [
    '["1", "2", "4", "5", "6", "7", "8", "9"]',
    '["3"]',
    '["a", "-inf", "b", "2.5", "c", "3", "d", "4", "e", "5"]',
  ])
})

test('a worker gets its job, or the job stays, whenever the node of the worker is killed', () => {
  const { mesh } = fourNodes()
  for (let afterMs = 0.1; afterMs < 2.5; afterMs += 0.3) {
    const { primary, standby } = rolesIn(mesh)
    const [worker, producer] = [new Client(mesh, standby), new Client(mesh, primary)]
    producer.say('DEL queue')
    worker.send('BRPOP queue 0')
    mesh.world.runFor(10)
    producer.send('LPUSH queue job')
    mesh.world.runFor(afterMs)
    mesh.crash(standby, false)
    mesh.world.runFor(300)
    mesh.start(standby)
    runUntilStable(mesh)
    producer.take(1)
    assert.deepEqual(producer.say('LLEN queue'), [`:${1 - worker.replies.length}`], `after ${afterMs} ms`)
  }
})

test('elements are restored only up to a byte limit', () => {
  const { mesh, primary, replica } = fourNodes()
  const { undelivered } = mesh.nodes[primary]!.mesh.routing.blockingRequests
  undelivered.limits.bytesMax = 100
  for (let i = 0; i < 3; i++) new Client(mesh, replica).send('BLPOP l 0')
  mesh.world.runFor(10)
  mesh.world.pause(mesh.addresses[replica]!)
  const producer = new Client(mesh, primary)
  producer.say('RPUSH l 1 2 3')
  mesh.crash(replica, false)
  mesh.world.runFor(3000)
  assert.deepEqual(producer.say('LLEN l'), [':2'])
  assert.deepEqual([undelivered.counters.refused, undelivered.byteCount], [1, 0])
})

test('with one copy, a former owner brings no deleted key back', () => {
  const mesh = new DataMesh({
    seed: 1,
    size: 1,
    replicationFactor: 1,
    areDatagramsBlocked: false,
    directivesOf: () => ({ placement: 'sharded' }),
  })
  runUntilStable(mesh)
  const client = new Client(mesh, 0)
  const keys = Array.from({ length: 20 }, (_, i) => `key:${i}`)
  client.say(...keys.map((key) => `SET ${key} old`))
  const { roles } = mesh.nodes[mesh.addNode()]!.mesh
  runUntil(
    mesh,
    'the second node serves its slots',
    () => roles.roles.includes(SERVING) && roles.pendingSlot === -1,
    1,
  )
  mesh.world.runFor(100)
  assert.deepEqual(client.say(`DEL ${keys.join(' ')}`), [':20'])
  runUntilStable(mesh)
  mesh.world.runFor(5000)
  assert.deepEqual(client.say(`EXISTS ${keys.join(' ')}`), [':0'])
})

test('nodes that join learn of a SWAPDB from the time when the primary was alone', () => {
  const mesh = new DataMesh({
    ...{ seed: 1, size: 1, replicationFactor: 3, areDatagramsBlocked: false },
    directivesOf: () => ({ placement: 'single-primary' }),
  })
  runUntilStable(mesh)
  new Client(mesh, 0).say('SET k v', 'SWAPDB 0 1')
  const [second] = [mesh.addNode(), mesh.addNode()]
  runUntilStable(mesh)
  mesh.crash(0, false)
  assert.deepEqual(new Client(mesh, second).say('GET k', 'SELECT 1', 'GET k'), ['(nil)', '+OK', '"v"'])
})

test('FLUSHALL and BLPOP do not overtake earlier requests that the primary has deferred', () => {
  const { mesh, primary, replica } = fourNodes()
  const client = new Client(mesh, replica)
  const reads = new Array<string>(40).fill('GET long')
  for (const last of ['BLPOP list 0', 'FLUSHALL']) {
    client.say(`SET long ${'x'.repeat(50_000)}`, 'RPUSH list a')
    assert.equal(client.say(...reads, 'LLEN list', last).at(-2), ':1', last)
  }
  assert.ok(mesh.nodes[primary]!.mesh.routing.forwardProtocol.backlog.counters.deferred > 0)
})

test('a restarted node gets none of the replies that its previous process requested', () => {
  const { mesh, primary, standby } = fourNodes()
  const operator = new Client(mesh, primary)
  const count = 40
  operator.say(
    `SET long ${'x'.repeat(100_000)}`,
    'SET short v',
    'MESH SCOPE NODE',
    'CLIENT PAUSE 60000 WRITE',
  )
  // The reads wait at the primary behind PFCOUNT, which the pause holds like a write, but which is not fenced like one.
  // Each process gives its first client and its first frame the same numbers.
  new Client(mesh, standby).send('PFCOUNT k', ...new Array<string>(count).fill('GET long'))
  mesh.world.runFor(100)
  mesh.crash(standby, false)
  mesh.start(standby)
  runUntilStable(mesh)
  const hitCount = (): number => Number(/keyspace_hits:(\d+)/.exec(operator.say('INFO stats')[0]!)![1])
  assert.equal(hitCount(), 0)
  assert.deepEqual(operator.say('CLIENT UNPAUSE'), ['+OK'])
  mesh.world.runFor(100)
  assert.ok(hitCount() > 0)
  const replies = new Client(mesh, standby).say(...new Array<string>(count).fill('GET short'))
  assert.deepEqual(new Set(replies.map((reply) => reply.slice(0, 10))), new Set(['"v"']))
})

test('a subscriber at any node finds the key that was written before the message was published', () => {
  const { mesh, primary, replica, standby, successor } = fourNodes()
  const script = "return redis.call('publish', 'ch', ARGV[1])"
  const forms = [
    (key: string) => [`PUBLISH ch ${key}`],
    (key: string) => [`SPUBLISH ch ${key}`],
    (key: string) => ['MULTI', `PUBLISH ch ${key}`, 'EXEC'],
    (key: string) => [['EVAL', script, '0', key]],
  ]
  const received = [primary, successor, replica, standby].map((number) => {
    const [subscriber, reader] = [new Client(mesh, number), new Client(mesh, number)]
    reader.say('READONLY')
    subscriber.say('SUBSCRIBE ch', 'SSUBSCRIBE ch')
    const keys: string[] = []
    subscriber.onReply = ({ value }) => {
      keys.push(String((value[2] as Reply).value))
      reader.send(`EXISTS ${keys.at(-1)}`)
    }
    return { keys, reader }
  })
  mesh.world.runFor(100)
  const keys: string[] = []
  for (const number of [replica, standby]) {
    const publisher = new Client(mesh, number)
    for (let round = 0; round < 20; round++) {
      const requests = forms.flatMap((form) => {
        const key = `k${keys.length}`
        keys.push(key)
        return [`SET ${key} v`, ...form(key)]
      })
      publisher.say(...requests)
    }
  }
  for (const one of received) {
    assert.deepEqual(new Set(one.reader.take(keys.length)), new Set([':1']))
    // Shard channels are ordered independently.
    const isPlain = (key: string): boolean => Number(key.slice(1)) % forms.length !== 1
    assert.deepEqual(one.keys.filter(isPlain), keys.filter(isPlain))
  }
})

test('PUBLISH is refused at nodes that have lost the quorum, because no subscriber could be told of a gap', () => {
  const { mesh, primary, replica, standby, successor } = fourNodes()
  for (const number of [primary, successor]) mesh.crash(number, false)
  mesh.world.runFor(4000)
  for (const number of [replica, standby])
    assert.match(new Client(mesh, number).say('PUBLISH ch m')[0]!, /^-CLUSTERDOWN/)
})

test('a publisher on a replica waits for a node that accepts no messages, but other clients of that replica do not', () => {
  const { mesh, replica, standby } = fourNodes()
  const [subscriber, publisher] = [new Client(mesh, standby), new Client(mesh, replica)]
  // The node must count as slow, not as failed.
  assert.deepEqual(publisher.say('CONFIG SET failover-timeout 2000'), ['+OK'])
  subscriber.say('SUBSCRIBE ch')
  mesh.world.runFor(100)
  freeze(mesh, standby, 900)
  const count = 6000
  for (let i = 0; i < count; i += 100) {
    publisher.send(...new Array<string>(100).fill(`PUBLISH ch ${'m'.repeat(1000)}`))
    mesh.world.runFor(10)
  }
  assert.deepEqual(new Client(mesh, replica).say('SET k v'), ['+OK'])
  assert.ok(publisher.replies.length < count / 2, `${publisher.replies.length} replies`)
  runUntil(mesh, 'all messages', () => subscriber.replies.length === count)
})

test('a transaction on a replica or standby accepts connection and node-local commands', () => {
  const { mesh, primary, replica, standby } = fourNodes()
  const library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)"
  for (const number of [primary, replica, standby]) {
    const client = new Client(mesh, number)
    const exec = (...queue: (string | string[])[]): string => client.say('MULTI', ...queue, 'EXEC').at(-1)!
    assert.equal(
      exec('CLIENT SETNAME me', 'SET k 1', 'UNWATCH', 'INCR k', 'CONFIG GET databases', 'CLIENT GETNAME'),
      '[+OK, +OK, +OK, :2, ["databases", "16"], "me"]',
    )
    assert.match(
      exec('INFO cluster', 'COMMAND COUNT', 'GET k', 'SLOWLOG LEN', 'PUBSUB NUMPAT', 'CLIENT SETNAME \n'),
      /^\["# Cluster.*", :\d+, "2", :\d+, :0, -ERR Client names/s,
    )
    assert.match(
      exec('FUNCTION FLUSH', ['FUNCTION', 'LOAD', library], 'FCALL f 0', 'FUNCTION LIST'),
      /^\[\+OK, "lib", :7, \[\["library_name"/,
    )
    client.say('WATCH k', 'SET k 3')
    assert.doesNotMatch(exec('CLIENT SETNAME other', 'INCR k'), /OK/)
    assert.deepEqual(
      client.say('MULTI', 'GET k', 'CLIENT SETNAME next', 'EXEC', 'CLIENT GETNAME').at(-1),
      '"next"',
    )
    assert.equal(exec('GET k', 'SUBSCRIBE own'), '["3", ["subscribe", "own", :1]]')
    new Client(mesh, number).say('PUBLISH own m')
    assert.deepEqual(client.take(1), ['["message", "own", "m"]'])
    client.close()
    const victim = new Client(mesh, number)
    const kill = `CLIENT KILL ID ${victim.say('CLIENT ID')[0]!.slice(1)} SKIPME no`
    assert.equal(victim.say('MULTI', 'GET k', kill, 'EXEC').at(-1), '["3", :1]')
  }
})

test('WAIT waits for replicas, and returns the current count on timeout', () => {
  const { mesh, primary, replica, standby, successor } = fourNodes()
  for (const number of [primary, successor, standby]) {
    const client = new Client(mesh, number)
    client.say('MESH CONSISTENCY WRITE one')
    assert.deepEqual(client.say('SET k 1', 'WAIT 2 0', 'WAIT 3 100'), ['+OK', ':2', ':2'])
    assert.equal(client.say('MULTI', 'WAIT 3 0', 'EXEC').at(-1), '[:2]')
    freeze(mesh, replica, 800)
    assert.deepEqual(client.say('SET k 2', 'WAIT 1 0', 'WAIT 2 100'), ['+OK', ':1', ':1'])
    assert.ok(mesh.isPaused(replica))
    assert.deepEqual(client.say('WAIT 2 0'), [':2'])
    assert.ok(!mesh.isPaused(replica))
    runUntilStable(mesh)
  }
})

test('clients that WAIT for a missing replica share their queries', () => {
  const { mesh, primary, successor } = fourNodes()
  const { counters } = mesh.nodes[primary]!.mesh.pool.context
  const framesWhileWaiting = (clientCount: number): number => {
    const clients = Array.from({ length: clientCount }, () => new Client(mesh, successor))
    for (const client of clients) client.send('WAIT 3 2000')
    mesh.world.runFor(500)
    const before = counters.framesOut
    mesh.world.runFor(1000)
    const frameCount = counters.framesOut - before
    for (const client of clients) assert.deepEqual(client.take(1), [':2'])
    return frameCount
  }
  const [few, many] = [framesWhileWaiting(10), framesWhileWaiting(200)]
  assert.ok(many < 5 * few, `${few} frames for 10 clients, and ${many} for 200`)
})

test('WAIT counts a new owner only once it has the keys, and CLIENT UNBLOCK ends it', () => {
  const { mesh, replica, standby, successor } = fourNodes()
  const [client, other] = [new Client(mesh, successor), new Client(mesh, successor)]
  mesh.crash(replica, false)
  const id = client.say('CLIENT ID')[0]!.slice(1)
  client.say('SET k 1')
  client.send('WAIT 2 0')
  mesh.world.runFor(500)
  assert.deepEqual([other.say(`CLIENT UNBLOCK ${id}`), client.take(1)], [[':1'], [':1']])
  assert.deepEqual(client.say('WAIT 2 0'), [':2'])
  assert.equal(mesh.nodes[standby]!.node.space.keyCount[0], 1)
})

test('WAIT counts no copy of a write at level ONE that a failover may have lost', () => {
  const { mesh, primary, standby } = fourNodes()
  const client = new Client(mesh, standby)
  client.say('MESH CONSISTENCY WRITE one', 'SET k 1')
  mesh.crash(primary, false)
  mesh.world.runFor(1000)
  assert.deepEqual(client.say('WAIT 1 0', 'SET k 2', 'WAIT 1 0'), [':0', '+OK', ':1'])
})

test('a blocking pop held by CLIENT PAUSE on the primary ends on timeout or disconnect, and pops nothing later', () => {
  const { mesh, primary, replica } = fourNodes()
  const [direct, patient, gone] = [primary, replica, replica].map((number) => new Client(mesh, number))
  direct!.say('MESH SCOPE NODE', 'CLIENT PAUSE 60000 WRITE')
  mesh.world.runFor(2000)
  gone!.send('BLPOP q 0')
  assert.deepEqual(patient!.say('BLPOP q 1'), ['(nil-array)'])
  gone!.close()
  mesh.world.runFor(100)
  assert.deepEqual(direct!.say('CLIENT UNPAUSE', 'RPUSH q a b', 'LLEN q'), ['+OK', ':2', ':2'])
})

test('CLIENT REPLY also suppresses replies to FLUSHALL and to a request that waits for earlier ones', () => {
  const { mesh, replica } = fourNodes()
  const client = new Client(mesh, replica)
  client.send('SET a 1', 'CLIENT REPLY SKIP', 'INFO', 'GET a')
  assert.deepEqual(client.take(2), ['+OK', '"1"'])
  client.send('CLIENT REPLY SKIP', 'FLUSHALL', 'EXISTS a')
  assert.deepEqual(client.take(1), [':0'])
})

test('a transaction without keys does not overtake the earlier requests of its client', () => {
  const { mesh, replica } = fourNodes()
  const client = new Client(mesh, replica)
  const [receiverCount] = client.say('PUBLISH c before', 'MULTI', 'SUBSCRIBE c', 'EXEC')
  assert.equal(receiverCount, ':0')
  mesh.world.runFor(100)
  assert.deepEqual(client.replies, [])
})

test('a subscription in a transaction with keys gets exactly the messages that are published after EXEC', () => {
  const { mesh, primary, replica, standby } = fourNodes()
  for (const index of [primary, replica, standby]) {
    const [publisher, subscriber] = [new Client(mesh, primary), new Client(mesh, index)]
    new Client(mesh, index).say('SUBSCRIBE other')
    publisher.say(`PUBLISH c${index} before`)
    subscriber.say('MULTI', 'SET k v', `SUBSCRIBE c${index}`, 'EXEC')
    assert.deepEqual(publisher.say(`PUBLISH c${index} after`), [':1'])
    assert.deepEqual(subscriber.take(1), [`["message", "c${index}", "after"]`])
  }
})

test('EXEC and WATCH wait for a primary, as other requests do', () => {
  const { mesh, standby } = fourNodes()
  const [first, second] = [new Client(mesh, standby), new Client(mesh, standby)]
  const { mesh: node } = mesh.nodes[standby]!
  const { mayBePrimary } = node.peerStatuses
  node.peerStatuses.mayBePrimary = () => false
  node.onMembers(false)
  first.send('MULTI', 'SET a 1', 'EXEC')
  second.send('WATCH b')
  mesh.world.runFor(200)
  node.peerStatuses.mayBePrimary = mayBePrimary
  node.onMembers(false)
  assert.deepEqual([first.take(3).at(-1), ...second.take(1)], ['[+OK]', '+OK'])
})

test('RANDOMKEY through a replica does not see later requests in its pipeline', () => {
  const { mesh, replica } = fourNodes()
  assert.deepEqual(new Client(mesh, replica).say('SET only v', 'RANDOMKEY', 'DEL only'), [
    '+OK',
    '"only"',
    ':1',
  ])
})

test('a SELECT that fails in a forwarded transaction leaves the client in its database', () => {
  const { at, replica } = createClientFixture(() => ({ databases: '4' }))
  const { call } = at(replica)
  for (const request of ['MULTI', 'SELECT 4', 'SET k kept']) call(request)
  assert.match(call('EXEC'), /out of range/)
  assert.match(call('GET k'), /kept/)
})

test('no command puts keys into a database that SELECT cannot reach', () => {
  const { at, replica } = createClientFixture(() => ({ databases: '4' }))
  const { call } = at(replica)
  call('SET k kept')
  const requests = ['COPY k c DB 4', 'MOVE k 4', 'SWAPDB 0 4', 'SWAPDB 4 0']
  assert.deepEqual(
    requests.filter((request) => !/out of range/.test(call(request))),
    [],
  )
  assert.match(call('GET k'), /kept/)
})
