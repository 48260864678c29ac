/**
 * Node pool [Machine]: the connections of the client to one address, opened at their first use. Consistency levels belong to
 * a connection, so there is one for each pair of levels in use, and one for each blocking command.
 */
import { Connection, type RequestListener } from './connection.ts'
import type { Request } from './request.ts'
import type { Endpoint, Settings } from './settings.ts'

export interface PoolParts {
  readonly settings: Settings
  readonly requests: RequestListener
  /** All open connections of the client. */
  readonly connections: Set<Connection>
  /** `lostId`: the node that has answered at the address until now, if any. */
  onDown(message: string, lostId: string | undefined): void
}

export class NodePool {
  readonly endpoint: Endpoint
  /** A node that is down gets no requests until a handshake with it has succeeded. */
  state: 'untried' | 'up' | 'down' = 'untried'
  /** The node of the last handshake. */
  nodeId: string | undefined
  readonly #parts: PoolParts
  readonly #shared = new Map<string, Connection>()
  /** With the levels of each. */
  readonly #blocking = new Map<Connection, string>()

  constructor(endpoint: Endpoint, parts: PoolParts) {
    this.endpoint = endpoint
    this.#parts = parts
  }

  send(request: Request): void {
    const { blockMs, levels } = request
    const connection = blockMs > 0 ? this.#idleFor(levels) : this.#sharedFor(levels)
    connection.send(request)
  }

  /** Finds out whether a node that is down has come back. */
  probe(): void {
    const { levels } = this.#parts.settings
    const connection = this.#shared.get(levels)
    if (connection?.state === 'ready') connection.retire()
    this.#sharedFor(levels)
  }

  /** Closes the connections that blocking commands no longer use. */
  trim(): void {
    for (const connection of this.#blocking.keys()) if (connection.isIdle) connection.close()
  }

  /** The node has left the ring: each connection closes after its last reply. */
  retire(): void {
    for (const connection of this.#shared.values()) connection.retire()
    // At a frozen node, a blocking command would wait for ever.
    for (const connection of this.#blocking.keys()) {
      if (connection.isUsable) connection.close('UNREACHABLE the node has left the mesh')
    }
  }

  #sharedFor(levels: string): Connection {
    let connection = this.#shared.get(levels)
    if (connection?.isUsable !== true) this.#shared.set(levels, (connection = this.#open(levels)))
    return connection
  }

  #idleFor(levels: string): Connection {
    for (const [connection, its] of this.#blocking) {
      if (its === levels && connection.isUsable && connection.isIdle) return connection
    }
    const connection = this.#open(levels)
    this.#blocking.set(connection, levels)
    return connection
  }

  #open(levels: string): Connection {
    const { connections, onDown, requests, settings } = this.#parts
    const connection: Connection = new Connection({
      ...{ settings, requests, levels, endpoint: this.endpoint },
      onReady: (nodeId) => {
        this.state = 'up'
        this.nodeId = nodeId
      },
      onDown: (message) => {
        if (this.state === 'down') return
        this.state = 'down'
        onDown(message, this.nodeId)
      },
      onClosed: () => {
        connections.delete(connection)
        this.#blocking.delete(connection)
      },
    })
    connections.add(connection)
    return connection
  }
}
