/**
 * Sends management requests to any node's agent, locally or over the bus, so an operator needs to reach only one node.
 * A slow node delays only one query: further read-only requests skip it until that one completes. While a long script
 * runs (`pause.isOn`), a node serves only stats requests (kind `stats`).
 */
import { Buffer } from 'node:buffer'
import type { NodeState } from '../../redis/session/node-state.ts'
import type { Clock } from '../../runtime/scheduling/clock.ts'
import { verbs } from '../../transport/verbs.ts'
import { Agent, type ManagedMesh } from './agent.ts'
import {
  AGENT_REQUESTS,
  type AgentMethods,
  type InputOf,
  type OutputOf,
  type RequestName,
} from './agent-requests.ts'
import { type EdgeList, NO_EDGE_NODES } from './cache-reports.ts'
import { readJson, type Schema } from './schema.ts'

/**
 * `silent` means a timeout, or that the node is running a long script. `unsupported` means its version does not know
 * the request.
 */
export type Reply<Name extends RequestName> = OutputOf<Name> | 'silent' | 'unsupported'
export type Replies<Name extends RequestName> = ReadonlyMap<string, Reply<Name>>

const QUERY_TIMEOUT_MS = 1000
/**
 * Also the link deadline for all management requests. A shorter one would let an operator's queries trip the circuit
 * breaker for clients.
 */
const ADMIN_TIMEOUT_MS = 5000

export class Management {
  readonly node: NodeState
  readonly clock: Clock
  readonly #mesh: ManagedMesh | undefined
  readonly #agent: AgentMethods
  readonly #overdue = new Set<string>()

  /** `mesh` is undefined on a standalone node. The timers of `clock` must keep running during a long script. */
  constructor(node: NodeState, mesh: ManagedMesh | undefined, clock: Clock) {
    this.node = node
    this.clock = clock
    this.#mesh = mesh
    this.#agent = new Agent(node, mesh, clock)
    mesh?.handlers.bind('manage', (from, { body, correlation, fields }) => {
      const [name] = fields
      if (!isRequestName(name)) return from.fail(correlation, 'unknown management request')
      const input = readJson<InputOf<RequestName>>(AGENT_REQUESTS[name].input, body.toString())
      if (input === undefined) return from.fail(correlation, 'unknown management request')
      const output = this.#serve(name, input)
      from.reply(correlation, [], Buffer.from(output === 'silent' ? '' : JSON.stringify(output)))
    })
  }

  /** Calls `done` exactly once, possibly synchronously. */
  request<Name extends RequestName>(
    id: string,
    name: Name,
    input: InputOf<Name>,
    done: (reply: Reply<Name>) => void,
  ): void {
    if (id === this.node.mesh.selfId) return done(this.#serve(name, input))
    const { kind, output } = AGENT_REQUESTS[name]
    const pool = this.#mesh?.pool
    if (pool?.to(id) === undefined || (kind !== 'admin' && this.#overdue.has(id))) return done('silent')
    let isSettled = false
    this.clock.after(kind === 'admin' ? ADMIN_TIMEOUT_MS : QUERY_TIMEOUT_MS, () => {
      if (isSettled) return
      isSettled = true
      this.#overdue.add(id)
      done('silent')
    })
    pool.request(
      id,
      verbs.manage,
      [name],
      Buffer.from(JSON.stringify(input)),
      ADMIN_TIMEOUT_MS,
      (outcome) => {
        this.#overdue.delete(id)
        if (isSettled) return
        isSettled = true
        if (outcome.kind === 'failed') done(outcome.reason === 'refused' ? 'unsupported' : 'silent')
        else if (outcome.body.length === 0) done('silent')
        else done(readJson(output as Schema<OutputOf<Name>>, outcome.body.toString()) ?? 'unsupported')
      },
    )
  }

  /** Queries the nodes in parallel. `onReply` is called for each reply as it arrives. */
  requestAll<Name extends RequestName>(
    nodes: readonly { readonly id: string }[],
    name: Name,
    input: InputOf<Name>,
    done: (replies: Replies<Name>) => void,
    onReply?: (id: string, reply: Reply<Name>) => void,
  ): void {
    const replies = new Map<string, Reply<Name>>()
    if (nodes.length === 0) done(replies)
    for (const { id } of nodes) {
      this.request(id, name, input, (reply) => {
        onReply?.(id, reply)
        if (replies.set(id, reply).size === nodes.length) done(replies)
      })
    }
  }

  collectEdgeNodes(done: (list: EdgeList) => void): void {
    if (this.#mesh === undefined) done(NO_EDGE_NODES)
    else this.#mesh.edgeReports.collect(done)
  }

  /** Tells the nodes that can be reached now. The others learn of it from gossip and the descriptors. */
  forgetEverywhere(id: string, done: () => void): void {
    const forgetting = this.#mesh?.replication.forgettingOf(id) ?? { id, members: [], keepsNode: false }
    this.requestAll(this.#reachableNodes(), 'forget', forgetting, done)
  }

  /** Discards a mesh or a history. The two sides of a conflict need not have the same members. */
  dissolveEverywhere(meshId: string, done: () => void): void {
    this.requestAll(this.#reachableNodes(), 'dissolve', { meshId }, done)
  }

  /** This node comes last, because the request may end its links. */
  #reachableNodes(): { id: string }[] {
    return [...(this.#mesh?.members.reachableIds ?? []), this.node.mesh.selfId].map((id) => ({ id }))
  }

  #serve<Name extends RequestName>(name: Name, input: InputOf<Name>): OutputOf<Name> | 'silent' {
    const { kind } = AGENT_REQUESTS[name]
    if (kind !== 'stats' && this.node.pause.isOn) return 'silent'
    if (kind === 'admin') this.node.idleMode.end()
    return this.#agent[name](input)
  }
}

export function outputOf<Output extends object>(reply: Output | string | undefined): Output | undefined {
  return typeof reply === 'object' ? reply : undefined
}

function isRequestName(name: string): name is RequestName {
  return Object.hasOwn(AGENT_REQUESTS, name)
}
