/*
 * Triggers each `hypercache doctor` check with a real fault. Each finding must name the node and give advice.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { startMesh, startNode } from '../../../src/index.ts'
import type { Finding } from '../../../src/node/management/reports.ts'
import { freePort } from '../../support/child-server.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { namespacesFor } from '../namespaces/namespaces.ts'
import { preferCurrentBuild } from '../process/current-build.ts'
import { Launched } from '../process/launched.ts'
import { callApi, hypercache, NO_EVICTION, overviewWhen, send, until } from './operator.ts'

preferCurrentBuild()

const SECRET = 'the-secret-of-this-mesh'

/** Waits until the findings that are not ok include these, and returns all of them as lines. */
async function finds(flags: string, code: number, ...wanted: RegExp[]): Promise<string> {
  const look = async () => {
    const result = await hypercache(undefined, `doctor --json ${flags}`)
    const findings: Finding[] = result.out === '' ? [] : JSON.parse(result.out).findings
    for (const { advice, level, text } of findings) assert.equal(advice === '', level === 'ok', text)
    const lines = findings.flatMap(({ check, level, text }) =>
      level === 'ok' ? [] : `${level} ${check} ${text}`,
    )
    return { code: result.code, text: lines.join('\n') + result.err }
  }
  return (await until(look, (found) => found.code === code && wanted.every((one) => one.test(found.text))))
    .text
}

test('reports nothing for a healthy mesh, then detects clock skew, UDP loss, a version mismatch and a frozen node', async (context) => {
  const environment = { NODE_OPTIONS: `--import ${new URL('faulty-machine.mjs', import.meta.url)}` }
  const mesh = await MeshProcesses.start(3, ['--evict-timeout', '600000'], [], environment)
  context.after(() => mesh.kill())
  const [first, faulty] = [`--port ${mesh.at(0).port}`, mesh.at(2)]
  await finds(first, 0, /^$/)
  faulty.server.signal('SIGUSR2')
  const clock =
    /problem clocks The clock of node-3 is [45]\.\d s ahead of (?:the other nodes|that of node-[12])/
  const udp = /problem udp node-3 receives no UDP from node-1 and node-2/
  const found = await finds(
    first,
    1,
    clock,
    udp,
    /warning versions .* on node-1 and node-2; 9\.9\.9 on node-3/,
  )
  assert.equal(found.split('\n').length, 3, found)
  await finds(`--port ${faulty.port}`, 1, clock)
  faulty.freeze()
  await finds(`--url http://127.0.0.1:${mesh.at(0).port + 2000}`, 1, /problem ports node-3 does not respond/)
  await finds(first, 1, /warning ports .* HTTP port of node-3 .*the port is open, but no node responds/)
})

test('detects weak secrets, mismatched tokens and settings, closed ports and a broken link', async () => {
  await using mesh = await startMesh({
    nodes: 1,
    meshSecret: SECRET,
    enableDebugCommand: 'yes',
    ...NO_EVICTION,
  })
  const second = await mesh.add({
    http: false,
    suspectTimeout: 1500,
    protectedMode: false,
    bind: '0.0.0.0',
    advertise: '127.0.0.1',
  })
  await mesh.add({ requirepass: 'hunter2', httpToken: SECRET })
  const flags = `--http-port ${new URL(mesh.nodes[0].httpUrl).port}`
  const found = await finds(
    flags,
    1,
    /warning ports .* HTTP port of node-2/,
    /problem settings node-1 and node-2 differ in suspect-timeout/,
    /node-2: other machines can use the client port without a password/,
    /node-3: requirepass has fewer than 12 characters/,
    /node-3: http-token is the same as mesh-secret/,
    /node-3 does not accept the same token/,
  )
  assert.ok(!found.includes(SECRET) && !found.includes('hunter2'))
  await send(second, ['MESH', 'CHAOS', 'PARTITION', 'node-3'])
  await finds(
    flags,
    1,
    /problem ports The link between node-2 and node-3 is broken, and is relayed through node-1/,
  )
  await second.kill()
  await finds(flags, 1, /warning ports .* client port of node-2/)
  await Promise.all(mesh.nodes.map((node) => node.kill()))
})

test('a join failure is diagnosed on both sides', async (context) => {
  await using seed = await startNode({ id: 'seed', meshName: 'ours', meshSecret: SECRET })
  const join = async (flags: string, finding: RegExp): Promise<void> => {
    const port = `--port ${await freePort()}`
    const node = new Launched(`start --mesh yes --bind 127.0.0.1 --id new ${port} ${flags}`.split(' '))
    context.after(() => node.kill())
    await finds(port, 1, finding)
  }
  await join(`--seeds 127.0.0.1:${await freePort()}`, /new has not joined: no response from/)
  const refused = /new has not joined: the handshake with .* fails/
  await join(`--seeds ${seed.busAddress} --mesh-name ours --mesh-secret not-${SECRET}`, refused)
  await finds(
    `--url ${seed.httpUrl}`,
    0,
    /warning secrets .* seed refused messages with a different mesh-secret/,
  )
  // The key is derived from the mesh name too, so a different name would look like a different secret.
  await join(
    `--seeds ${seed.busAddress} --mesh-name ours --mesh-secret ${SECRET} --key-groups other:`,
    refused,
  )
  await finds(`--url ${seed.httpUrl}`, 0, /warning settings .* seed refused messages from another mesh/)
})

test('a node that has left is reported as such, not as a network fault', async () => {
  await using mesh = await startMesh({ nodes: 2 })
  const [, gone] = mesh.nodes
  await callApi(gone, 'POST /cluster/leave', { node: gone.name })
  await overviewWhen(gone, ({ nodes }) => nodes.some(({ state }) => state === 'left'))
  const { code, err, out } = await hypercache(gone, 'doctor')
  assert.match(out + err, /^hypercache: this node has left its mesh/)
  assert.equal(code, 1)
})

test('before startup, detects ports in use, unresponsive seeds and a missing secret', async () => {
  await using node = await startNode()
  const [free, bus] = [await freePort(), node.busAddress.split(':')[1]]
  await finds(`--before-start --port ${free} --seeds ${node.busAddress}`, 0, /^$/)
  await finds(
    `--before-start --port ${node.port} --bus-port ${bus} --seeds 127.0.0.1:${free},192.0.2.1:16379`,
    1,
    ...[`TCP port ${node.port}`, `TCP port ${bus}`, `UDP port ${bus}`].map(
      (port) => new RegExp(`${port} cannot be opened .EADDRINUSE`),
    ),
    /warning ports The seed 127.* does not respond/,
    /problem secrets The seed 192.* there is no mesh-secret/,
  )
})

test('the commands work from another machine, with the token', async (context) => {
  const network = namespacesFor(context, 2)
  if (network === undefined) return
  context.after(() => network.remove())
  const token = '--http-admin-token the-token-of-the-admin'
  const flags = `--protected-mode no --mesh-secret ${SECRET} ${token}`.split(' ')
  const mesh = await MeshProcesses.start(2, flags, [], {}, (index) => network.place(index))
  context.after(() => mesh.kill())
  const address = `--host ${mesh.at(0).host} --port ${mesh.at(0).port}`
  assert.equal((await hypercache(undefined, `status ${address}`)).code, 3)
  await finds(
    `${address} ${token}`,
    0,
    /^warning keys .* only 2 copies.*\nwarning topology .* loss of host .*\nwarning secrets .* without a password\.$/,
  )
  assert.match((await hypercache(undefined, `drain node-1 ${address} ${token}`)).out, /node-1 is drained/)
})
