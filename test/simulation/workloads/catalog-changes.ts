/*
 * A random workload of concurrent changes of users and functions under faults, and its checker.
 *
 * Each ACL SETUSER appends a unique key pattern to a user, so the user's final rules show which changes have taken effect, and in
 * which order. Libraries are loaded without REPLACE and deleted, so each name must alternate between the two.
 */
import assert from 'node:assert/strict'
import { findDirective } from '../../../src/config/directives.ts'
import { textOf } from '../../../src/redis/users/user.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { connect, type Directives } from '../fixtures/client-fixture.ts'
import { Scene } from '../fixtures/raft-scene.ts'
import { runUntil, runUntilStable } from '../harness/data-helpers.ts'
import type { DataNode } from '../harness/data-node.ts'
import { EdgeNodes } from '../harness/edge-nodes.ts'

const USERS = ['ann', 'bob']
/** Both libraries of a pair define the same function. */
const LIBRARIES = ['a1', 'b1', 'a2', 'b2']
const CLIENT_COUNT = 6
const FAULT_COUNT = 5
const DAY_MS = 86_400_000
const SHAPES: readonly (readonly [size: number, directives: Directives])[] = [
  [3, {}],
  [5, { placement: 'sharded' }],
  [3, { appendonly: 'yes', appendfsync: 'always' }],
  [5, { 'write-consistency': 'one' }],
]

interface Change {
  readonly kind: 'append' | 'load' | 'delete'
  readonly name: string
  readonly id: string
  readonly startMs: number
  endMs: number
  reply: string | undefined
}

export function libraryOf(name: string, functionName = name, result = name): string {
  return `#!lua name=${name}\nredis.register_function('${functionName}', function() return '${result}' end)`
}

/** Lets ACL LOAD find this file on the node. */
export function giveAclFile({ node }: DataNode, text: string): void {
  const { config, ports } = node.state
  config.assign(findDirective('user')!, '', 'file')
  config.assign(findDirective('aclfile')!, 'users.acl', 'file')
  Object.assign(ports, { readFile: () => text })
}

/** The rules of all users, and the sources of all libraries. */
export function catalogsAt({ node }: DataNode): string[] {
  const { scripting, users } = node.state
  return [
    ...users.all().map((user) => `${user.name} ${textOf(user)}`),
    ...scripting.libraries.list().map(({ source }) => source),
  ]
}

class Client {
  readonly #node: DataNode
  readonly #connection: ReturnType<typeof connect>
  #pending: { readonly change: Change; readonly replyCount: number } | undefined

  constructor(scene: Scene, node: DataNode) {
    this.#node = node
    this.#connection = connect(scene.mesh, node)
  }

  isConnectedTo(nodes: readonly DataNode[]): boolean {
    return nodes.includes(this.#node) && !this.#connection.state.isClosed
  }

  /** Returns true if the client is idle. */
  poll(nowMs: number): boolean {
    const { replies } = this.#connection
    if (this.#pending !== undefined && replies.length === this.#pending.replyCount) {
      Object.assign(this.#pending.change, { reply: replies.splice(0).at(-1), endMs: nowMs })
      this.#pending = undefined
    }
    return this.#pending === undefined
  }

  send(change: Change, isInTransaction: boolean): void {
    const { id, kind, name } = change
    const request = {
      append: ['ACL', 'SETUSER', name, `~${id}`],
      load: ['FUNCTION', 'LOAD', libraryOf(name, `f${name[1]}`, id)],
      delete: ['FUNCTION', 'DELETE', name],
    }[kind]
    const requests = isInTransaction ? [['MULTI'], request, ['EXEC']] : [request]
    for (const args of requests) this.#connection.send(args)
    this.#pending = { change, replyCount: requests.length }
  }
}

/** Injects one fault, mostly at the primary of slot 0. Returns the function that ends it. */
function injectFault({ mesh }: Scene, random: SimulatedRandom): () => void {
  const primaryId = mesh.up[0]!.mesh.roles.primaryId(0)
  const primary = mesh.nodes.findIndex((node) => node!.mesh.settings.id === primaryId)
  const number = primary !== -1 && random.chance(0.8) ? primary : random.below(mesh.size)
  const address = mesh.addresses[number]!
  mesh.world.stepWallClock(mesh.addresses[random.below(mesh.size)]!, random.between(-DAY_MS, DAY_MS))
  switch (random.below(4)) {
    case 0:
      mesh.crash(number, random.chance(0.5))
      return () => mesh.start(number)
    case 1:
      mesh.world.pause(address)
      return () => mesh.world.resume(address)
    case 2:
      mesh.isolate(address, true)
      return () => mesh.isolate(address, false)
    default: {
      // The edge node stays on both sides.
      const minority = new Set([address, ...(mesh.size === 5 ? [mesh.addresses[random.below(5)]!] : [])])
      mesh.world.partition(
        [...minority],
        mesh.addresses.filter((other) => !minority.has(other)),
      )
      return () => mesh.world.heal()
    }
  }
}

/** Returns the number of changes for each outcome. */
export function runCatalogChanges(seed: number): Record<Outcome, number> {
  const random = new SimulatedRandom(seed, 106)
  const [size, directives] = SHAPES[seed % SHAPES.length]!
  const scene = new Scene({ seed, size, directives })
  const { mesh } = scene
  const edges = new EdgeNodes(mesh, 1)
  runUntil(mesh, 'the edge node serves', () => edges.areStable)
  const history: Change[] = []
  const clients: Client[] = []
  const step = (sends: boolean): void => {
    const nodes = [...mesh.up, ...edges.nodes]
    for (let at = 0; at < CLIENT_COUNT; at++) {
      if (!clients[at]?.isConnectedTo(nodes)) clients[at] = new Client(scene, nodes[at % nodes.length]!)
      if (!clients[at]!.poll(mesh.world.nowMs) || !sends || !random.chance(0.05)) continue
      const kind = (['append', 'append', 'load', 'delete'] as const)[random.below(4)]!
      const names = kind === 'append' ? USERS : LIBRARIES
      const name = names[random.below(names.length)]!
      const times = { startMs: mesh.world.nowMs, endMs: Number.POSITIVE_INFINITY }
      history.push({ kind, name, id: `c${history.length}`, reply: undefined, ...times })
      clients[at]!.send(history.at(-1)!, random.chance(0.3))
    }
    scene.runFor(10)
  }
  const runFor = (durationMs: number, sends = true): void => {
    for (const untilMs = mesh.world.nowMs + durationMs; mesh.world.nowMs < untilMs;) step(sends)
  }
  for (let count = 0; count < FAULT_COUNT; count++) {
    runFor(random.between(200, 800))
    const end = injectFault(scene, random)
    runFor(random.between(100, 6000))
    end()
    runFor(1000)
    runUntilStable(mesh)
  }
  runFor(10_000, false)
  for (const node of [...mesh.up, ...edges.nodes])
    assert.deepEqual(catalogsAt(node), catalogsAt(mesh.up[0]!), `${node.name} differs`)
  const counts = { done: 0, refused: 0, unknown: 0 }
  for (const change of history) counts[outcomeOf(change)]++
  checkUsers(history, mesh.up[0]!)
  checkLibraries(history, mesh.up[0]!)
  return counts
}

type Outcome = 'done' | 'refused' | 'unknown'

function outcomeOf({ reply }: Change): Outcome {
  if (reply === undefined || reply.includes('TIMEOUT')) return 'unknown'
  return /^\[?-/.test(reply) ? 'refused' : 'done'
}

function checkUsers(history: readonly Change[], { node }: DataNode): void {
  for (const name of USERS) {
    const applied = [...textOf(node.state.users.get(name)!).matchAll(/~(c\d+)/g)].map(([, id]) => id!)
    const changes = new Map(
      history.filter((change) => change.name === name).map((change) => [change.id, change]),
    )
    for (const change of changes.values()) {
      const outcome = outcomeOf(change)
      if (outcome !== 'unknown')
        assert.equal(applied.includes(change.id), outcome === 'done', JSON.stringify(change))
    }
    let latestStartMs = 0
    for (const change of applied.map((id) => changes.get(id)!)) {
      const isInOrder = outcomeOf(change) === 'unknown' || change.endMs >= latestStartMs
      assert.ok(isInOrder, `applied after a change that was sent later: ${JSON.stringify(change)}`)
      latestStartMs = Math.max(latestStartMs, change.startMs)
    }
  }
}

/** At any time, the loads and deletes that have succeeded must be able to alternate, with the help of those that may have. */
function checkLibraries(history: readonly Change[], { node }: DataNode): void {
  const { libraries } = node.state.scripting
  assert.equal(libraries.functionCount, libraries.count, 'two libraries define the same function')
  for (const name of LIBRARIES) {
    const changes = history.filter((change) => change.name === name && outcomeOf(change) !== 'refused')
    const surely = (kind: string, atMs: number): number =>
      changes.filter((change) => change.kind === kind && outcomeOf(change) === 'done' && change.endMs <= atMs)
        .length
    const possibly = (kind: string, atMs: number): number =>
      changes.filter((change) => change.kind === kind && change.startMs <= atMs).length
    for (const { endMs } of changes) {
      assert.ok(
        surely('load', endMs) <= possibly('delete', endMs) + 1,
        `${name} was loaded twice by ${endMs}`,
      )
      assert.ok(surely('delete', endMs) <= possibly('load', endMs), `${name} was deleted twice by ${endMs}`)
    }
    const [finalCount, end] = [libraries.has(name) ? 1 : 0, Number.POSITIVE_INFINITY]
    assert.ok(surely('load', end) <= possibly('delete', end) + finalCount, `a load of ${name} is lost`)
    assert.ok(surely('delete', end) + finalCount <= possibly('load', end), `a delete of ${name} is lost`)
  }
}
