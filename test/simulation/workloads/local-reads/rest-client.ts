/*
 * Calls the REST API of simulated nodes, below the HTTP parser, and carries the sync token as @upstash/redis does.
 */
import { InProcessClient } from '../../../../src/http/in-process-client.ts'
import { CommandBatch } from '../../../../src/http/rest/command-batch.ts'
import { SharedTexts } from '../../../../src/http/rest/event-streams.ts'
import { REPLIES_BYTES_MAX, RestSession, UnsentReplies } from '../../../../src/http/rest/rest-session.ts'
import type { Handler, HttpContext, HttpHead, Requester } from '../../../../src/http/route.ts'
import { TRUSTED } from '../../../../src/redis/users/user.ts'
import { ReplyParser } from '../../../support/reply.ts'
import type { SimulatedWorld } from '../../../support/simulated-world.ts'
import type { DataNode } from '../../harness/data-node.ts'
import type { OnReply } from './connection.ts'

const SYNC_TOKEN = 'upstash-sync-token'
const REQUESTER = { access: 'write', user: TRUSTED } as Requester

export class RestClient {
  token = '0'
  readonly #world: SimulatedWorld
  readonly #sessions = new Map<DataNode, RestSession>()
  /** Identifies the request in flight. */
  #current: { readonly node: DataNode } | undefined

  constructor(world: SimulatedWorld) {
    this.#world = world
  }

  /** The node must be running, but may be frozen. A request that is still in flight is abandoned. */
  send(node: DataNode, args: readonly string[], onReply: OnReply): void {
    if (this.#current !== undefined) this.#sessions.delete(this.#current.node)
    const request = { node }
    this.#current = request
    const session = this.#sessions.get(node) ?? this.#connect(node)
    const headers: HttpHead['headers'] = new Map([
      [SYNC_TOKEN, this.token],
      ['upstash-response-format', 'resp2'],
    ])
    const head = { method: 'POST', path: '/', query: '', headers } as HttpHead
    this.#world.portsFor(node.address).after(0.05, () => {
      const handle = session.route(head, REQUESTER) as Handler
      handle(Buffer.from(JSON.stringify(args)), (response) => {
        if (this.#current !== request) return
        this.#current = undefined
        this.token = response.headers![SYNC_TOKEN]!
        if (response.body === undefined)
          return onReply({ type: 'error', value: (response.json as { error: string }).error })
        const parser = new ReplyParser()
        parser.feed(Buffer.from(response.body))
        onReply(parser.next()!)
      })
    })
  }

  #connect(target: DataNode): RestSession {
    const { address, faults, mesh, node } = target
    const { after, wallMs } = this.#world.portsFor(address)
    const client = new InProcessClient(node, {
      after,
      wallMs,
      soon: (run) => after(0, run),
      onError: (error) => void faults.push(error),
    })
    const session = new RestSession(
      { node, mesh, client } as HttpContext,
      { remote: '127.0.0.1:1', local: '' },
      new CommandBatch(node.table),
      new UnsentReplies(REPLIES_BYTES_MAX),
      new SharedTexts((run) => after(0, run)),
    )
    this.#sessions.set(target, session)
    return session
  }
}
