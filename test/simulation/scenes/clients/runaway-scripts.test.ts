/*
 * Tests scripts that write and never terminate, on three simulated nodes. The script runs for real until it would move
 * to the worker thread. A fake thread then advances simulated time until it is interrupted.
 */

import assert from 'node:assert/strict'
import test from 'node:test'
import { REFUSED_MS } from '../../../../src/redis/scripting/refused-scripts.ts'
import type { ScriptThread } from '../../../../src/redis/scripting/script.ts'
import { shaOf } from '../../../../src/redis/scripting/script-cache.ts'
import { connect } from '../../fixtures/client-fixture.ts'
import { stallFailover } from '../../fixtures/failover-helpers.ts'
import { assertCountedExactly, Writer } from '../../fixtures/raft-scene.ts'
import { DataClient, transactionOf } from '../../harness/data-client.ts'
import {
  ignoreMessages,
  keyAt,
  repeat,
  runUntil,
  runUntilStable,
  send,
  threeNodes,
} from '../../harness/data-helpers.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { EdgeNodes } from '../../harness/edge-nodes.ts'

/** Requests are split at spaces, so the scripts have tabs. */
const LOOP = 'while\ttrue\tdo\tend'
const WRITER = `redis.call('rpush',KEYS[1],'half')redis.call('set',KEYS[1]..'new',1)redis.call('del',KEYS[1]..'old')${LOOP}`
const ROLLED_BACK = /^ERR Script killed.*Nothing was written/
const REFUSED = /^ERR Script refused/

interface ScenarioOptions {
  readonly hasThread?: boolean
  readonly placement?: string
}

class Scenario {
  readonly mesh: DataMesh
  /** A list whose primary is node 0. */
  readonly key: string
  /** Added to the clock of the nodes. It runs fast while a script runs in the main thread. */
  aheadUs = 0
  stepUs = 5000
  /** The script in the thread ends by itself. */
  isEnding = false
  moveCount = 0

  constructor({ hasThread = true, placement = 'sharded' }: ScenarioOptions = {}) {
    this.mesh = threeNodes({ 'busy-timeout': '1', placement })
    if (placement === 'single-primary') this.mesh.nodes.sort((a, b) => this.#rankOf(a!) - this.#rankOf(b!))
    this.key = `{${keyAt(this.mesh, 0)}}`
    for (const node of this.mesh.up) this.#equip(node, hasThread)
    this.mesh.onStart = (node) => this.#equip(node, hasThread)
    assert.deepEqual(this.say(0, `RPUSH ${this.key} a`, `SET ${this.key}old 1`), ['1', 'OK'])
    this.mesh.world.runFor(100)
  }

  #rankOf({ mesh }: DataNode): number {
    return mesh.roles.ownersOf(0).indexOf(mesh.settings.id)
  }

  #equip({ node }: DataNode, hasThread: boolean): void {
    const { world } = this.mesh
    let isInterrupted = false
    const thread: ScriptThread = {
      start: (_job, events) => {
        this.moveCount++
        isInterrupted = false
        const serve = (): void => {
          if (isInterrupted || this.isEnding) return events.onEnd(Buffer.from('+ended\r\n'), false)
          events.onTick()
          world.at(world.nowMs + 20, serve)
        }
        world.at(world.nowMs, serve)
      },
      interrupt: () => {
        isInterrupted = true
      },
    }
    const { ports } = node.state
    const { monotonicUs } = ports
    const isScript = (): boolean => node.executor.isInCommand && node.state.scripting.long === null
    Object.assign(ports.lua, { thread: hasThread ? thread : null })
    Object.assign(ports, {
      monotonicUs: () => monotonicUs() + (this.aheadUs += isScript() ? this.stepUs : 0),
    })
  }

  /** Sends the requests as one pipeline. */
  begin(number: number, ...requests: (string | string[])[]): DataClient {
    const left = requests.map((request) => (typeof request === 'string' ? request.split(' ') : request))
    const client: DataClient = new DataClient(this.mesh.world, this.mesh.wires, [], {
      ...{ name: 'client', addresses: [this.mesh.nodes[number]!.address], readLevel: 'quorum' },
      ...{ thinkMsMin: 0, thinkMsMax: 0, pipeline: left.length },
      next: () => {
        client.isStopped = left.length === 1
        return left.shift()!
      },
    })
    return client
  }

  repliesOf(client: DataClient): string[] {
    runUntil(this.mesh, 'the replies', () => client.isDone, 10)
    return client.history.map(({ reply }) => String(reply?.value))
  }

  say(number: number, ...requests: (string | string[])[]): string[] {
    return this.repliesOf(this.begin(number, ...requests))
  }

  get isScriptRunning(): boolean {
    return this.mesh.up.some(({ node }) => node.state.scripting.long !== null)
  }

  /** Node 1 misses a committed write, and gets it only after the script has ended. */
  letReplicaLag(): void {
    ignoreMessages(this.mesh.nodes[1]!, ({ type }) => type === 'append' && !this.#hasRun)
    assert.deepEqual(this.say(0, `RPUSH ${this.key} b`), ['2'])
  }

  get #hasRun(): boolean {
    return this.mesh.nodes[0]!.node.state.scripting.refused.list().length > 0
  }

  /** The mesh heals, and all owners have the keys as they were before the script. */
  assertRolledBack(length: number): void {
    const { key, mesh } = this
    runUntil(mesh, 'the script has ended', () => !this.isScriptRunning)
    runUntilStable(mesh)
    const replies = this.say(2, `LLEN ${key}`, `EXISTS ${key}old`, `EXISTS ${key}new`)
    assert.deepEqual(replies, [String(length), '1', '0'])
    runUntil(mesh, 'the owners are equal', () => mesh.slotsThatDiffer().length === 0, 1000)
  }
}

for (const options of [{}, { placement: 'single-primary' }, { hasThread: false }]) {
  test(`a runaway script is rolled back, and every node refuses it: ${JSON.stringify(options)}`, () => {
    const scenario = new Scenario(options)
    const [reply, length] = scenario.say(1, `EVAL ${WRITER} 1 ${scenario.key}`, `LLEN ${scenario.key}`)
    assert.match(reply!, ROLLED_BACK)
    assert.equal(length, '1')
    scenario.assertRolledBack(1)
    assert.match(scenario.say(1, `EVALSHA ${shaOf(WRITER)} 1 ${scenario.key}`)[0]!, REFUSED)
    for (const { node } of scenario.mesh.up) assert.equal(node.state.scripting.refused.list().length, 1)
  })
}

test('a runaway call does not ban its script for other keys or arguments', () => {
  const scenario = new Scenario({ placement: 'single-primary' })
  const script = `redis.call('set',KEYS[1],1)if\tARGV[1]=='bad'then\t${LOOP}\tend\treturn\t7`
  assert.match(scenario.say(1, `EVAL ${script} 1 k bad call`)[0]!, ROLLED_BACK)
  scenario.assertRolledBack(1)
  for (const rest of ['1 k good call', '1 k ba dcall', '2 k bad call'])
    assert.deepEqual(scenario.say(1, `EVAL ${script} ${rest}`), ['7'])
  assert.match(scenario.say(2, `EVAL ${script} 1 k bad call`)[0]!, REFUSED)
})

for (const load of ['idle', 'under load']) {
  const startWriters = (mesh: DataMesh): Writer[] =>
    load === 'idle'
      ? []
      : [0, 1].map(
          (number) =>
            new Writer(mesh, mesh.addresses.indexOf(mesh.nodes[number]!.address), `counter${number}`),
        )

  for (const hasThread of [true, false]) {
    test(`a runaway script is rolled back while a replica is down: ${hasThread ? 'in' : 'without'} a thread (${load})`, () => {
      const scenario = new Scenario({ placement: 'single-primary', hasThread })
      const { key, mesh } = scenario
      const writers = startWriters(mesh)
      mesh.crash(2, false)
      mesh.world.runFor(100)
      const [reply, length] = scenario.say(1, `EVAL ${WRITER} 1 ${key}`, `LLEN ${key}`)
      assert.match(reply!, ROLLED_BACK)
      assert.equal(length, '1')
      mesh.start(2)
      assertCountedExactly(scenario.mesh, writers, 0)
      scenario.assertRolledBack(1)
    })
  }

  test(`a long script causes no election, and its writes commit when it ends (${load})`, () => {
    const scenario = new Scenario({ placement: 'single-primary' })
    const { key, mesh } = scenario
    const termsNow = (): number[] => mesh.up.map((node) => node.mesh.replication.replicaView.termOf(0))
    const terms = termsNow()
    const writers = startWriters(mesh)
    for (const { node } of mesh.up) node.state.config.set('busy-timeout', '60')
    const client = scenario.begin(1, `EVAL ${WRITER} 1 ${key}`)
    mesh.world.runFor(3000)
    assert.ok(scenario.isScriptRunning)
    scenario.isEnding = true
    assert.deepEqual(scenario.repliesOf(client), ['ended'])
    assert.deepEqual(termsNow(), terms)
    assertCountedExactly(scenario.mesh, writers, 0)
  })
}

test('a script is not rolled back once all replicas have restarted without its keys', () => {
  const scenario = new Scenario({ placement: 'single-primary' })
  const { key, mesh } = scenario
  mesh.nodes[0]!.node.state.config.set('busy-timeout', '4')
  const client = scenario.begin(0, `EVAL ${WRITER} 1 ${key}`)
  runUntil(mesh, 'the script is in the thread', () => scenario.isScriptRunning, 10)
  for (const number of [1, 2]) mesh.crash(number, false)
  for (const number of [1, 2]) mesh.start(number)
  mesh.world.runFor(6000)
  assert.ok(scenario.isScriptRunning)
  assert.equal(client.history[0]!.reply, undefined)
})

test('a restarted node also refuses the function, until its library changes or the ban expires', () => {
  const scenario = new Scenario()
  const { key, mesh } = scenario
  const load = (code: string): string[] =>
    scenario.say(0, [
      'FUNCTION',
      'LOAD',
      'REPLACE',
      `#!lua name=l\nredis.register_function('f', function(KEYS) ${code} end)`,
    ])
  load(WRITER)
  assert.match(scenario.say(2, `FCALL f 1 ${key}`)[0]!, ROLLED_BACK)
  scenario.assertRolledBack(1)
  mesh.crash(1, false)
  mesh.start(1)
  runUntilStable(mesh)
  assert.equal(mesh.nodes[1]!.node.state.scripting.refused.list().length, 1)
  assert.match(scenario.say(1, `FCALL f 1 ${key}`)[0]!, REFUSED)
  load('return 7')
  assert.deepEqual(scenario.say(1, `FCALL f 1 ${key}`), ['7'])
  load(WRITER)
  scenario.aheadUs += REFUSED_MS * 1000
  assert.match(scenario.say(2, `FCALL f 1 ${key}`)[0]!, ROLLED_BACK)
})

for (const hasThread of [true, false]) {
  test(`a transaction is rolled back with its script, ${hasThread ? 'in' : 'without'} a thread`, () => {
    const scenario = new Scenario({ hasThread })
    const { key } = scenario
    const transaction = transactionOf([`RPUSH ${key} first`, `EVAL ${WRITER} 1 ${key}`, `RPUSH ${key} last`])
    assert.match(scenario.say(1, transaction)[0]!, /^EXECABORT .*Nothing was written/)
    scenario.assertRolledBack(1)
  })

  test(`a rolled-back transaction names the changes that stay, ${hasThread ? 'in' : 'without'} a thread`, () => {
    const scenario = new Scenario({ hasThread, placement: 'single-primary' })
    const { key } = scenario
    const library = "#!lua\tname=l\nredis.register_function('f',function()end)"
    const changes = ['ACL SETUSER a', 'ACL SETUSER b', `FUNCTION LOAD ${library}`, 'SCRIPT LOAD return']
    const requests = [`RPUSH ${key} first`, ...changes, `EVAL ${WRITER} 1 ${key}`, 'ACL DELUSER a']
    const [reply] = scenario.say(1, transactionOf(requests))
    assert.match(
      reply!,
      /^EXECABORT .*No key was changed.* not rolled back: ACL SETUSER, FUNCTION LOAD, SCRIPT LOAD\. /,
    )
    scenario.assertRolledBack(1)
    assert.deepEqual(scenario.say(2, 'ACL DELUSER a b', 'FUNCTION DELETE l'), ['2', 'OK'])
  })
}

test('earlier writes in the same event loop iteration survive a rollback, and are acknowledged', () => {
  const scenario = new Scenario()
  const { key } = scenario
  const earlier = transactionOf([`RPUSH ${key} b`, `SET ${key}other 1`])
  const [acknowledged, reply] = scenario.say(0, earlier, `EVAL ${WRITER} 1 ${key}`)
  assert.doesNotMatch(acknowledged!, /TIMEOUT|ERR|EXECABORT|TRYAGAIN/)
  assert.match(reply!, ROLLED_BACK)
  scenario.assertRolledBack(2)
  assert.equal(send(scenario.mesh, 1, `GET ${key}other`), '1')
})

test('a blocked reader does not treat a stream discarded by a rollback as deleted', () => {
  const scenario = new Scenario()
  const stream = `${scenario.key}stream`
  scenario.say(0, `XGROUP CREATE ${stream} group $ MKSTREAM`)
  const reader = scenario.begin(0, `XREADGROUP GROUP group reader BLOCK 4000 STREAMS ${stream} >`)
  scenario.mesh.world.runFor(100)
  assert.match(
    scenario.say(0, `EVAL redis.call('xadd',KEYS[1],'*','a',1)${LOOP} 1 ${stream}`)[0]!,
    ROLLED_BACK,
  )
  scenario.repliesOf(reader)
  assert.equal(reader.history[0]!.reply?.type, 'nil-array')
})

test('concurrent scripts on all nodes are rolled back', () => {
  const scenario = new Scenario()
  const keys = [scenario.key, ...[1, 2].map((number) => `{${keyAt(scenario.mesh, number)}}`)]
  const clients = keys.map((key, number) => scenario.begin(number, `EVAL ${WRITER} 1 ${key}`))
  for (const client of clients) assert.match(scenario.repliesOf(client)[0]!, ROLLED_BACK)
  scenario.assertRolledBack(1)
})

test('a replica that lags does not make the primary serve an old value', () => {
  const scenario = new Scenario()
  const { key, mesh } = scenario
  scenario.letReplicaLag()
  const client = scenario.begin(0, `EVAL ${WRITER} 1 ${key}`)
  runUntil(mesh, 'the script runs', () => scenario.isScriptRunning, 1)
  runUntil(mesh, 'the script has ended', () => !scenario.isScriptRunning, 1)
  // The only other copy of the write is currently unreachable.
  mesh.world.pause(mesh.addresses[2]!)
  assert.match(scenario.repliesOf(client)[0]!, ROLLED_BACK)
  assert.match(send(mesh, 0, `LLEN ${key}`), /^(-|2$)/)
  mesh.world.resume(mesh.addresses[2]!)
  scenario.assertRolledBack(2)
})

test('a rollback loses no committed write, although the only replica that has it dies', () => {
  const scenario = new Scenario()
  const { key, mesh } = scenario
  scenario.letReplicaLag()
  scenario.begin(0, `EVAL ${WRITER} 1 ${key}`)
  runUntil(mesh, 'the script runs', () => scenario.isScriptRunning, 1)
  mesh.crash(2, true)
  mesh.world.runFor(15_000)
  scenario.isEnding = true
  mesh.start(2)
  runUntilStable(mesh)
  assert.equal(send(mesh, 1, `LINDEX ${key} 1`), 'b')
})

test('while an owner is down the script is rolled back, and only its slot waits for that owner', () => {
  const scenario = new Scenario()
  const { key, mesh } = scenario
  const other = keyAt(mesh, 1)
  mesh.crash(2, false)
  mesh.world.runFor(3000)
  assert.match(scenario.say(1, `EVAL ${WRITER} 1 ${key}`)[0]!, ROLLED_BACK)
  assert.equal(send(mesh, 0, `SET ${other} 1`), 'OK')
  mesh.start(2)
  scenario.assertRolledBack(1)
})

test('a script whose effects fill the memory is rolled back before busy-timeout', () => {
  const scenario = new Scenario()
  const { config } = scenario.mesh.nodes[0]!.node.state
  config.set('busy-timeout', '600')
  config.set('maxmemory', '100mb')
  config.set('request-memory-limit', '0')
  config.set('proto-max-bulk-len', '16mb')
  const script = `local\tv=('x'):rep(2^24)for\ti=1,5\tdo\tredis.call('set',KEYS[1],v)end\t${LOOP}`
  scenario.stepUs = 500
  assert.match(scenario.say(0, `EVAL ${script} 1 ${scenario.key}`)[0]!, ROLLED_BACK)
  scenario.assertRolledBack(1)
})

test('a script that keeps writing moves to the thread after 0.8 s, and is rolled back', () => {
  const scenario = new Scenario()
  scenario.stepUs = 40
  const script = WRITER.replace(LOOP, "while\ttrue\tdo\tredis.call('incr',KEYS[1]..'new')end")
  const client = scenario.begin(0, `EVAL ${script} 1 ${scenario.key}`)
  runUntil(scenario.mesh, 'the script has moved', () => scenario.isScriptRunning, 10)
  assert.equal(Math.floor(scenario.aheadUs / 100_000), 8)
  assert.match(scenario.repliesOf(client)[0]!, ROLLED_BACK)
  scenario.assertRolledBack(1)
})

test("other clients' transfers stay atomic, and no acknowledged transfer is lost", () => {
  const scenario = new Scenario()
  const { key, mesh } = scenario
  const transfer = `EVAL redis.call('decr',KEYS[1])return(redis.call('incr',KEYS[2])) 2 ${key}a ${key}b`
  let confirmedCount = 0
  for (let round = 0; round < 4; round++) {
    const clients = [0, 0, 1, 1, 2, 2].map((number) => repeat(mesh, number, transfer, 20))
    const script = `redis.call('incrby',KEYS[1],1000)${LOOP}--${round}`
    assert.match(scenario.say(round % 3, `EVAL ${script} 1 ${key}a`)[0]!, ROLLED_BACK)
    for (const client of clients)
      confirmedCount += scenario.repliesOf(client).filter((reply) => /^\d+$/.test(reply)).length
  }
  const [a, b] = scenario.say(1, `GET ${key}a`, `GET ${key}b`).map(Number)
  assert.equal(a, -b!)
  assert.ok(confirmedCount > 0 && b! >= confirmedCount, `${b} of ${confirmedCount}`)
  scenario.assertRolledBack(1)
})

for (const [where, number] of [
  ['the next primary', 1],
  ['a replica', 2],
] as const) {
  test(`scripts that have waited for a failover move to the thread, and keep their order: at ${where}`, () => {
    const scenario = new Scenario({ placement: 'single-primary' })
    const { key, mesh } = scenario
    scenario.isEnding = true
    const resume = stallFailover(mesh, 0, 1)
    const push = (value: number): string => `RPUSH ${key} ${value}`
    const script = `EVAL ${LOOP} 1 ${key}`
    // Each client has a frame of its own.
    const clients = [[script, push(1), script, push(2)], ['MULTI', script, push(3), 'EXEC'], [push(4)]].map(
      (requests) => {
        const client = scenario.begin(number, ...requests)
        mesh.world.runFor(30)
        return client
      },
    )
    assert.equal(mesh.nodes[1]!.mesh.routing.parking.count, 3)
    resume()
    const [first] = clients.map((client) => scenario.repliesOf(client))
    assert.deepEqual([first![0], first![2], scenario.moveCount], ['ended', 'ended', 3])
    const values = scenario.say(2, ...[1, 2, 3, 4].map((at) => `LINDEX ${key} ${at}`))
    // The next frame may hold the next requests of the same client, so frames never overtake each other.
    assert.deepEqual(number === 2 ? values : values.sort(), ['1', '2', '3', '4'])
  })
}

for (const placement of ['single-primary', 'sharded'])
  test(`a request that exceeds request-memory-limit keeps its earlier writes, and its primary (${placement})`, () => {
    const scenario = new Scenario({ placement })
    const { key, mesh } = scenario
    const termsNow = (): number[] => mesh.up.map((node) => node.mesh.replication.replicaView.termOf(0))
    const terms = termsNow()
    scenario.stepUs = 0
    assert.deepEqual(scenario.say(1, 'CONFIG SET request-memory-limit 1mb'), ['OK'])
    mesh.world.runFor(100)
    const writes = [`RPUSH ${key} half`, ...[1, 2, 3, 4].map((n) => `SETRANGE ${key}${n} 400000 x`)]
    const script = writes.map((write) => `redis.call('${write.replaceAll(' ', "','")}')`).join('')
    assert.match(scenario.say(1, `EVAL ${script} 1 ${key}`)[0]!, /request-memory-limit.*were applied/)
    assert.deepEqual(scenario.say(2, `LLEN ${key}`, `EXISTS ${key}1`, `EXISTS ${key}4`), ['2', '1', '0'])
    scenario.say(1, `DEL ${key}1 ${key}2`, 'MULTI', ...writes, 'EXEC')
    assert.deepEqual(scenario.say(2, `LLEN ${key}`, `EXISTS ${key}1`, `EXISTS ${key}4`), ['3', '1', '0'])
    runUntil(mesh, 'the owners are equal', () => mesh.slotsThatDiffer().length === 0, 1000)
    assert.deepEqual(termsNow(), terms)
  })

/** A client of a replica runs a script that has passed busy-reply-threshold. `clients` use a replica and an edge node. */
function busyPrimary() {
  const scenario = new Scenario({ placement: 'single-primary' })
  const { mesh } = scenario
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node is linked', () => edges.areStable)
  const caller = connect(mesh, mesh.nodes[1]!)
  const clients = [connect(mesh, mesh.nodes[2]!), connect(mesh, edges.nodes[0]!)]
  assert.equal(caller.call('CONFIG SET busy-reply-threshold 10 busy-timeout 30'), '+OK')
  caller.send(`EVAL ${LOOP} 0`)
  mesh.world.runFor(100)
  for (const client of clients) assert.match(client.call('PING'), /^-BUSY .*SCRIPT KILL/)
  return { scenario, mesh, caller, clients }
}

test('PING and queued commands get -BUSY on other nodes exactly until the script ends', () => {
  const { caller, clients, mesh, scenario } = busyPrimary()
  caller.send('PING')
  for (const client of clients) {
    assert.match(client.call('INFO replication'), /role:master/)
    for (const request of ['GET k', 'PING', 'MULTI', 'SET k v']) client.send(request)
    const codes = Array.from({ length: 4 }, () => client.take().split(' ')[0])
    assert.deepEqual(codes, ['-BUSY', '-BUSY', '+OK', '-BUSY'])
  }
  scenario.isEnding = true
  runUntil(mesh, 'the script has ended', () => !scenario.isScriptRunning, 1)
  for (const client of clients) client.send('EXEC')
  for (const client of clients) {
    assert.match(client.take(), /^-EXECABORT .*previous errors/)
    assert.equal(client.call('PING'), '+PONG')
  }
  assert.deepEqual([caller.take(), caller.take()], ['+ended', '+PONG'])
})

for (const fault of ['crashes', 'is cut off'])
  test(`PING succeeds again when a busy primary ${fault}`, () => {
    const { clients, mesh } = busyPrimary()
    const startMs = mesh.world.nowMs
    if (fault === 'crashes') mesh.crash(0, false)
    else mesh.isolate(mesh.addresses[0]!, true)
    assert.equal(clients[0]!.call('PING'), '+PONG')
    assert.ok(mesh.world.nowMs - startMs < 1500)
  })
