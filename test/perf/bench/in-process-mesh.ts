/**
 * Runs several nodes in one process, each with its own client port. Comparing this with a multi-process mesh isolates
 * the cost of the transport. Usage: in-process-mesh PLACEMENT PORT PORT ...
 *
 * The nodes are built as in production, but datagrams and links use memory instead of sockets. Runs until killed.
 */

import { randomBytes } from 'node:crypto'
import { startServer } from '../../../resp/index.ts'
import { loadConfig } from '../../../src/config/index.ts'
import { meshSettings } from '../../../src/mesh/membership/settings.ts'
import { Node } from '../../../src/node/standalone/node.ts'
import { MeshStatus } from '../../../src/node/status/status.ts'
import { MeshNode } from '../../../src/node/wiring/mesh-node.ts'
import { generateId, systemPorts } from '../../../src/process/system.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import { socketIo } from '../../../src/runtime/tuning/sockets.ts'
import { InProcessNetwork } from '../../support/in-process-wires.ts'

const HOST = '127.0.0.1'
const [placement, ...ports] = process.argv.slice(2)

const after = (delayMs: number, run: () => void): void => {
  if (delayMs > 0) setTimeout(run, delayMs)
  else setImmediate(run)
}
const network = new InProcessNetwork({ after })
const nodesByAddress = new Map<string, MeshNode>()

function deliver(from: string, to: string, bytes: Uint8Array): void {
  const copy = Buffer.from(bytes)
  setImmediate(() => {
    const membership = nodesByAddress.get(to)?.membership
    membership?.onTurn()
    membership?.onDatagram(from, copy)
  })
}

function makeNode(port: number, name: string): MeshNode {
  const argv = ['--port', String(port), '--id', name, '--mesh', 'yes', '--placement', placement!]
  const { config } = loadConfig({ argv, environment: {}, readFile: () => '' })
  const log = new Log({
    sink: (line) => process.stdout.write(`${line}\n`),
    nowMs: () => Date.now(),
    node: name,
    level: 'notice',
  })
  const node = new Node(
    config,
    log,
    systemPorts(() => process.exit(0)),
    generateId(),
  )
  node.state.port = port
  const settings = meshSettings(config, node.state.runId, port, HOST, [HOST])
  const address = `${HOST}:${settings.busPort}`
  const mesh = new MeshNode(node, settings, {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    after,
    soon: (run) => void setImmediate(run),
    onError: (_what, error) => {
      throw error
    },
    random: () => Math.random(),
    randomBytes: (count) => randomBytes(count),
    sendDatagram: (to, bytes) => deliver(address, to, bytes),
    wires: network.wiresOf(address),
    busyNotifier: {
      beat() {},
      awakeMs: () => 0,
      configure() {},
      notifies: () => false,
      isWatching: () => false,
    },
  })
  node.state.mesh = new MeshStatus(mesh)
  network.listen(address, (wire, remote) => mesh.pool.accept(wire, remote))
  nodesByAddress.set(address, mesh)
  return mesh
}

async function serve({ node }: MeshNode): Promise<void> {
  await startServer({
    socketIo,
    hosts: [HOST],
    port: node.state.port,
    limits: node.serverLimits,
    stats: node.state.connectionStats,
    clock: { nowMs: () => Date.now() },
    onConnection: (connection) => node.acceptClient(connection),
  })
}

const meshes = ports.map((port, i) => makeNode(Number(port), `node-${i + 1}`))
for (const mesh of meshes) {
  await serve(mesh)
  mesh.start([...nodesByAddress.keys()].slice(0, 1))
}
