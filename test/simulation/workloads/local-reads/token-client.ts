/*
 * A serverless function that sends each REST request to another node, and relies on the sync token to read its writes.
 */
import type { DataNode } from '../../harness/data-node.ts'
import type { Traffic } from './application.ts'
import type { Request } from './requests.ts'
import { RestClient } from './rest-client.ts'

const TIMEOUT_MS = 1500
const THINK_MS_MAX = 150
const WRITE_SHARE = 0.2

export class TokenClient {
  readonly #traffic: Traffic
  readonly #nodes: () => readonly DataNode[]
  readonly #rest: RestClient
  readonly #writtenKeys: string[] = []
  #requestCount = 0

  constructor(traffic: Traffic, nodes: () => readonly DataNode[]) {
    this.#traffic = traffic
    this.#nodes = nodes
    this.#rest = new RestClient(traffic.mesh.world)
    this.#send()
  }

  #send(): void {
    const { isStopped, mesh, recorder } = this.#traffic
    if (isStopped) return
    const { world } = mesh
    const number = ++this.#requestCount
    const continueAfter = (delayMs: number): void =>
      world.at(world.nowMs + delayMs, () => number === this.#requestCount && this.#send())
    const nodes = this.#nodes()
    const node = nodes[world.rng.below(nodes.length)]!
    const request = this.#nextRequest()
    const operation = recorder.begin({ client: 'rest', node: node.address, session: 'token' }, request)
    this.#rest.send(node, request.args, (reply) => {
      recorder.end(operation, reply)
      continueAfter(world.rng.between(0.1, request.isWrite ? 1 : THINK_MS_MAX))
    })
    continueAfter(TIMEOUT_MS)
  }

  #nextRequest(): Request {
    const { mesh, requests } = this.#traffic
    const { rng } = mesh.world
    const write = rng.chance(WRITE_SHARE) ? requests.write() : undefined
    if (write === undefined || write.args[0] === 'MULTI')
      return requests.read(this.#writtenKeys.at(-1 - rng.below(2)))
    this.#writtenKeys.push(write.keys[0]!)
    return write
  }
}
