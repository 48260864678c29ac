/*
 * Runs two nodes in this process, each stubbed to report a two-node mesh with about half of the slots on each.
 *
 * Cluster-aware clients route requests only when there are several primaries. Data stays on the node that receives it,
 * so a key on the wrong node reveals a misrouted request.
 */
import { type RunningServer, startServer } from '../../../resp/index.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { Node } from '../../../src/node/standalone/node.ts'
import { systemPorts } from '../../../src/process/system.ts'
import type { NodeInfo } from '../../../src/redis/session/mesh-interface.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import { idOf, member, meshOf } from '../../unit/redis/commands/mesh-double.ts'

export const FIRST_NODE_LAST_SLOT = 8000
const LETTERS = ['a', 'b'] as const
const RANGES = [
  { first: 0, last: FIRST_NODE_LAST_SLOT, owners: [0] },
  { first: FIRST_NODE_LAST_SLOT + 1, last: 16383, owners: [1] },
]

export interface Primary {
  readonly node: Node
  readonly port: number
}

/** Starts both nodes, runs the test, and always stops them. */
export async function withTwoPrimaries(run: (primaries: readonly Primary[]) => Promise<void>): Promise<void> {
  const started: { node: Node; server: RunningServer }[] = []
  try {
    for (const letter of LETTERS) {
      const node = makeNode(letter)
      started.push({ node, server: await listen(node) })
    }
    const ports = started.map(({ server }) => server.port)
    for (const [self, { node }] of started.entries()) {
      node.state.port = ports[self]!
      const members = LETTERS.map((letter, i): NodeInfo => {
        return member(letter, { host: '127.0.0.1', port: ports[i]!, isSelf: i === self })
      })
      node.state.mesh = meshOf(members, RANGES)
    }
    await run(started.map(({ node, server }) => ({ node, port: server.port })))
  } finally {
    for (const { server } of started) await server.close(0)
  }
}

function makeNode(letter: string): Node {
  const { config } = loadConfig({ argv: [], environment: {}, readFile: () => '' })
  const log = new Log({ sink: () => {}, nowMs: () => Date.now() })
  return new Node(
    config,
    log,
    systemPorts(() => {}),
    idOf(letter),
  )
}

function listen(node: Node): Promise<RunningServer> {
  return startServer({
    hosts: ['127.0.0.1'],
    port: 0,
    limits: node.serverLimits,
    stats: node.state.connectionStats,
    clock: { nowMs: () => Date.now() },
    onConnection: (connection) => node.acceptClient(connection),
  })
}
