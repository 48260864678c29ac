/**
 * Disconnects the clients of a Sentinel master that has stopped serving.
 *
 * Sentinel clients look up the master only when they connect, so they would keep sending requests to an isolated node.
 * Redis Sentinel solves this with CLIENT KILL when it demotes a master. Here the node closes the connections itself,
 * because no other node may be able to reach it.
 *
 * A Sentinel client's connection looks like any other, so this applies to all applications on a node that some
 * SENTINEL reply has named. On other nodes, clients keep their connections and receive errors.
 */

import { type Group, READONLY } from '../../redis/commands/command.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { acceptsStaleReads, type Session } from '../../redis/session/session.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import type { Node } from '../standalone/node.ts'

export interface SentinelClientsDeps extends Pick<Node, 'table'> {
  readonly handlers: Verbs
  readonly node: NodeState
  readonly pool: Pool
  readonly selfId: string
  readonly readiness: { readonly isServing: boolean }
  wake(): void
}

/** The delay before the first check of the connections, which lets a brief outage pass, and between later ones. */
const CHECK_INTERVAL_MS = 1000
/** A connection whose last command was in one of these groups may belong to an operator or a health check. */
const ADMIN_GROUPS: readonly Group[] = ['cluster', 'connection', 'server']

export class SentinelClients {
  readonly #deps: SentinelClientsDeps
  #wasNamed = false
  /** Clients that connect during the outage are not disconnected, because no sentinel has sent them. */
  #outage: { readonly lastClientId: number; checkAtMs: number } | undefined

  constructor(deps: SentinelClientsDeps) {
    this.#deps = deps
    deps.handlers.bind('named-master', () => this.onNamed(deps.selfId))
  }

  /** Records that a client has been given this node's or a peer's address as the master. */
  onNamed(id: string): void {
    const { pool, selfId, wake } = this.#deps
    if (id === selfId) this.#wasNamed = true
    else if (pool.send(id, verbs.namedMaster, [])) wake()
  }

  onTick(nowMs: number): void {
    const { node, readiness } = this.#deps
    if (!this.#wasNamed || readiness.isServing) {
      this.#outage = undefined
      return
    }
    this.#outage ??= { lastClientId: node.clients.latestId, checkAtMs: nowMs + CHECK_INTERVAL_MS }
    if (nowMs < this.#outage.checkAtMs) return
    this.#outage.checkAtMs = nowMs + CHECK_INTERVAL_MS
    for (const session of node.clients.all()) {
      if (session.id > this.#outage.lastClientId || !this.#needsMaster(session)) continue
      // This waits for the replies to forwarded writes, so they are fenced before the client can resend them.
      session.connection.closeAfterFlush()
    }
  }

  #needsMaster(session: Session): boolean {
    if (session.isHttp) return false
    if (session.subscriptions !== null) return true
    const spec = this.#deps.table.named(session.lastCommand)
    if (spec === undefined || ADMIN_GROUPS.includes(spec.group)) return false
    return !acceptsStaleReads(session) || (spec.flags & READONLY) === 0
  }
}
