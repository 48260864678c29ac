/*
 * A RESP connection from an application on the same machine as its node. Unlike a DataClient, it sends requests without
 * waiting for earlier replies, as a shared ioredis connection does.
 */
import type { Wire } from '../../../../src/transport/wires.ts'
import { encodeRequest, type Reply, ReplyParser } from '../../../support/reply.ts'
import type { DataMesh } from '../../harness/data-mesh.ts'
import { CLIENTS_PORT } from '../../harness/data-node.ts'

const APPLICATION = 'application'
const LOOPBACK = { latencyMsMin: 0.02, latencyMsMax: 0.05, lossRate: 0 }

export type OnReply = (reply: Reply) => void
export type Command = readonly [args: readonly string[], onReply: OnReply]

export class LocalConnection {
  state: 'connecting' | 'open' | 'closed' = 'connecting'
  /** Receives pub/sub messages and RESP3 pushes. */
  onMessage: OnReply = () => {}
  readonly #wire: Wire
  readonly #parser = new ReplyParser()
  readonly #pending: OnReply[] = []

  /** The connection is open once all `setup` commands have succeeded. */
  constructor({ wires, world }: DataMesh, address: string, setup: readonly string[] = []) {
    world.setLink(APPLICATION, address, LOOPBACK)
    world.setLink(address, APPLICATION, LOOPBACK)
    this.#wire = wires.wiresOf(world.processAt(APPLICATION), CLIENTS_PORT, true).dial(address, {
      onOpen: () => this.#setUp(setup),
      onBytes: (chunk) => this.#onBytes(chunk),
      onDrain() {},
      onClosed: () => this.close(),
    })
  }

  get pendingCount(): number {
    return this.#pending.length
  }

  /** Sends the commands in one write. */
  send(commands: readonly Command[]): void {
    for (const [, onReply] of commands) this.#pending.push(onReply)
    this.#wire.write(Buffer.concat(commands.map(([args]) => encodeRequest(args))))
  }

  close(): void {
    this.state = 'closed'
    this.#wire.close()
  }

  #setUp([first, ...rest]: readonly string[]): void {
    if (this.state === 'closed') return
    if (first === undefined) this.state = 'open'
    else this.send([[first.split(' '), ({ type }) => (type === 'error' ? this.close() : this.#setUp(rest))]])
  }

  #onBytes(chunk: Buffer): void {
    this.#parser.feed(Buffer.from(chunk))
    for (let reply = this.#parser.next(); reply !== undefined; reply = this.#parser.next()) {
      const onReply = (reply.type === 'push' ? undefined : this.#pending.shift()) ?? this.onMessage
      onReply(reply)
    }
  }
}
