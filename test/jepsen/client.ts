/*
 * A client that sends the requests of a simulator session to one real node, and records their outcomes. It stays with
 * its node, so that each side of a partition has clients, and so does a node that has just restarted.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Operation, recordReply } from '../simulation/checkers/history.ts'
import { isWriteRequest } from '../simulation/checkers/request.ts'
import type { Session } from '../simulation/workloads/isolation/session.ts'
import type { Request } from '../simulation/workloads/workload.ts'
import type { ChildServer } from '../support/child-server.ts'
import type { MeshMember } from '../support/mesh-processes.ts'
import { CLOSED, SILENCE } from '../support/reply.ts'
import { Connection } from './connection.ts'
import type { History } from './history.ts'

const RECONNECT_MS = 100

export interface ClientOptions {
  readonly name: string
  readonly member: MeshMember
  /** Sent first on each connection. */
  readonly setup: readonly Request[]
  /** Sent before each request. */
  readonly prefix?: Request | undefined
  readonly requests: ReturnType<Session['clientOptions']>
  /** Resolves with the number of requests to send next, in one pipeline. Zero ends the client. */
  nextBatch(): Promise<number>
}

export class Client {
  readonly #options: ClientOptions
  readonly #history: History
  #connection: Connection | undefined
  /** The process behind the latest connection. */
  #server: ChildServer | undefined
  /** The requests that were pending when the other side closed that connection. */
  #interrupted: Operation[] = []

  constructor(options: ClientOptions, history: History) {
    this.#options = options
    this.#history = history
  }

  async run(): Promise<void> {
    const { nextBatch, requests } = this.#options
    for (let count = await nextBatch(); count > 0; count = await nextBatch()) {
      const connection = this.#connection
      if (!connection?.isOpen) await this.#connect()
      else
        await Promise.all(
          Array.from({ length: count }, () => this.#send(connection, requests.next(Math.random))),
        )
    }
    this.#connection?.close()
  }

  async #connect(): Promise<void> {
    const { member, requests, setup } = this.#options
    const { host, port, server } = member
    this.#connection?.close()
    this.#connection = server.hasExited ? undefined : await Connection.open(host, port, setup)
    if (this.#connection === undefined) return sleep(RECONNECT_MS)
    // A running node closes a connection only after it has fenced the pending writes, but a crash looks the same to
    // the client. The two are told apart now: the process that has closed the connection is still there.
    const hasSurvived = server === this.#server && !server.hasExited
    for (const operation of hasSurvived ? this.#interrupted : [])
      operation.fencedMs = this.#history.endMsOf(operation)
    this.#interrupted = []
    this.#server = server
    requests.onConnect?.()
  }

  async #send(connection: Connection, args: Request): Promise<void> {
    const { member, name, prefix, requests } = this.#options
    const history = this.#history
    const isWrite = isWriteRequest(args)
    const operation: Operation = {
      client: name,
      node: member.name,
      args,
      key: args[1]!,
      isWrite,
      isOrdered: isWrite || requests.readLevel !== 'one',
      invokedMs: history.nowMs,
      returnedMs: Number.POSITIVE_INFINITY,
      outcome: 'open',
      reply: undefined,
    }
    requests.onSend?.(operation)
    if (prefix !== undefined) void connection.send(prefix)
    const reply = await connection.send(args)
    const { nowMs } = history
    try {
      if (reply === CLOSED) this.#interrupted.push(operation)
      else if (reply !== SILENCE) recordReply(operation, reply, nowMs, requests.isExpectedError)
    } catch {
      history.addProblem(`${member.name} replied with an unexpected error to ${args[0]}: ${reply.value}`)
      operation.outcome = 'open'
      operation.returnedMs = Number.POSITIVE_INFINITY
    }
    if (operation.outcome === 'open') history.abandonedMs.set(operation, nowMs)
  }
}
