/*
 * Test fixture: a stable simulated mesh with the default placement, and remote clients that send one request at a time.
 */
import { SERVING } from '../../src/mesh/replication/roles/slot-roles.ts'
import { encodeRequest, ReplyParser, show } from '../support/reply.ts'
import { runUntil, runUntilStable } from './data-helpers.ts'
import { DataMesh } from './data-mesh.ts'
import { CLIENTS_PORT, type DataNode } from './data-node.ts'

export type Directives = Record<string, string>

export function createClientFixture(
  directivesOf: (number: number) => Directives = () => ({}),
  size = 3,
  replicationFactor = 3,
) {
  const mesh = new DataMesh({
    ...{ seed: Number(process.env.SEED ?? 1), size, replicationFactor, areDatagramsBlocked: false },
    directivesOf: (number) => ({ placement: 'auto', ...directivesOf(number) }),
  })
  runUntilStable(mesh)
  const primary = mesh.nodes.findIndex((node) => node!.mesh.roles.roles[0] === SERVING)
  const [replica, other] = [(primary + 1) % size, (primary + 2) % size]
  const at = (number: number) => connect(mesh, mesh.nodes[number]!)
  const valuesOf = (name: string): string[] => mesh.up.map(({ node }) => node.state.config.get([name])[1]!)
  return { mesh, primary, replica, other, at, valuesOf }
}

export function connect(mesh: DataMesh, { address }: DataNode) {
  const parser = new ReplyParser()
  const replies: string[] = []
  const state = { isClosed: false }
  const wire = mesh.wires.wiresOf(mesh.world.processAt('client'), CLIENTS_PORT, true).dial(address, {
    ...{ onOpen() {}, onDrain() {} },
    onClosed: () => void (state.isClosed = true),
    onBytes(chunk) {
      parser.feed(Buffer.from(chunk))
      for (let reply = parser.next(); reply !== undefined; reply = parser.next())
        replies.push(show(reply, 9000))
    },
  })
  mesh.world.runFor(5)
  const send = (args: string | string[]): void =>
    void wire.write(encodeRequest(typeof args === 'string' ? args.split(' ') : args))
  const take = (): string => {
    runUntil(mesh, 'a reply', () => replies.length > 0, 1)
    return replies.shift()!
  }
  const call = (args: string | string[]): string => {
    send(args)
    return take()
  }
  return {
    replies,
    state,
    write: (bytes: Buffer) => void wire.write(bytes),
    send,
    take,
    call,
    close: () => wire.close(),
  }
}
