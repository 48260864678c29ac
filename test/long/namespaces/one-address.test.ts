/*
 * Runs a caching edge node 80 ms from its mesh, with real packets. A firewall drops everything between the edge node and
 * the data nodes, so its only way to them is HAProxy, with the configuration from examples/deploy.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { ChildServer } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { cacheHitsOf, MeshProcesses, type NodeLocation } from '../../support/mesh-processes.ts'
import { nodeCommand } from '../../support/our-node.ts'
import type { Reply } from '../../support/reply.ts'
import { readText } from '../../support/repository.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { skipReason } from '../../system/frameworks/frameworks.ts'
import { distantNamespacesFor } from '../../system/namespaces/namespaces.ts'
import { preferCurrentBuild } from '../../system/process/current-build.ts'

const [DATA_NODES, BALANCER, EDGE] = [[0, 1, 2], 3, 4]
const POSITIONS_MS = [0, 0, 0, 0, 80]
const SECRET = ['--mesh-secret', 'of the mesh behind one address']
const CLIENT_COUNT = 8
const ROUNDS_PER_STEP = 10
const RETRY_MS = 20
const OPTIONS = {
  timeout: 300_000,
  skip: skipReason({ title: 'HAProxy', command: 'haproxy', probe: ['-v'] }),
}

/** Adds numbers to its own set, and reads the set twice after each, on another connection as a pool would. */
class Client {
  readonly key: string
  readonly acknowledged: string[] = []
  readonly missed: string[] = []
  longestGapMs = 0
  isStopped = false
  readonly #edge: ChildServer
  readonly #sockets = new Map<string, RespSocket>()

  constructor(edge: ChildServer, key: string) {
    this.#edge = edge
    this.key = key
  }

  async run(): Promise<void> {
    let lastWriteMs = performance.now()
    for (let number = 0; !this.isStopped; number++) {
      if ((await this.#call('SADD', String(number))).value !== '1') {
        await sleep(RETRY_MS)
        continue
      }
      this.acknowledged.push(String(number))
      this.longestGapMs = Math.max(this.longestGapMs, performance.now() - lastWriteMs)
      lastWriteMs = performance.now()
      for (let read = 0; read < 2; read++) {
        const { value } = await this.#call('SMEMBERS')
        if (typeof value !== 'string') this.missed.push(...this.missingIn(value))
      }
    }
    for (const socket of this.#sockets.values()) socket.destroy()
  }

  missingIn(members: readonly Reply[]): string[] {
    const present = new Set(members.map(({ value }) => value))
    return this.acknowledged.filter((number) => !present.has(number))
  }

  /** The node closes a connection when the outcome of its write is unknown. */
  async #call(command: string, ...args: string[]): Promise<Reply> {
    if (this.#sockets.get(command)?.isClosed !== false) this.#sockets.set(command, await this.#edge.connect())
    return this.#sockets.get(command)!.call(command, this.key, ...args)
  }
}

function haproxyConfig(mesh: MeshProcesses, policy: string): string {
  return readText('examples/deploy/haproxy.cfg')
    .replace('roundrobin', policy)
    .replace(/cache-(\d):16379 port 8379/g, (_, number) => {
      const { bus, port } = mesh.at(number - 1)
      return `${bus} port ${port + 2000}`
    })
}

function startEdge({ host, launch }: NodeLocation, flags: readonly string[]): Promise<ChildServer> {
  const key = String(
    execFileSync(process.execPath, [...nodeCommand(), 'secret', '--edge=default', ...SECRET]),
  )
  const own = ['--mesh-secret', key.trim(), '--max-staleness', '5000']
  const [command, argv] = launch(process.execPath, [...nodeCommand(), 'edge', ...own, ...flags])
  return ChildServer.start('edge', command, (port) => [...argv, `--port=${port}`], process.env, 0, host)
}

async function failEachNode(
  context: TestContext,
  mesh: MeshProcesses,
  edge: ChildServer,
  fault: 'kill' | 'freeze',
) {
  const clients = Array.from({ length: CLIENT_COUNT }, (_, at) => new Client(edge, `set:${at}`))
  const running = Promise.all(clients.map((client) => client.run()))
  const awaitProgress = async (step: string): Promise<void> => {
    const targets = clients.map(({ acknowledged }) => acknowledged.length + ROUNDS_PER_STEP)
    const describe = () => `writes and hits after ${step}\n${edge.output}`
    await eventually(describe, () =>
      clients.every(({ acknowledged }, at) => acknowledged.length >= targets[at]!),
    )
    const hits = await cacheHitsOf(edge)
    await eventually(describe, async () => (await cacheHitsOf(edge)) > hits)
    const gapMs = Math.max(...clients.map(({ longestGapMs }) => longestGapMs))
    context.diagnostic(`${step}: at most ${Math.round(gapMs)} ms between two writes`)
    for (const client of clients) client.longestGapMs = 0
  }
  try {
    await awaitProgress('the start')
    // The primary comes last, so that both roles fail.
    for (const member of (await mesh.byRank()).reverse()) {
      await member[fault]()
      await awaitProgress(`the ${fault} of ${member.name}`)
      if (fault === 'kill') await mesh.restart(member)
      else member.thaw()
      await mesh.formed(DATA_NODES.length)
      await awaitProgress(`the return of ${member.name}`)
    }
  } finally {
    for (const client of clients) client.isStopped = true
    await running
  }
  const auditor = await mesh.at(0).connect()
  context.after(() => auditor.destroy())
  await auditor.call('MESH', 'CONSISTENCY', 'READ', 'quorum')
  for (const client of clients) {
    const { value } = await auditor.call('SMEMBERS', client.key)
    assert.deepEqual(client.missingIn(value as readonly Reply[]), [], 'acknowledged writes were lost')
    assert.deepEqual(client.missed, [], 'a client missed its own writes')
  }
}

// With `source`, HAProxy always chooses the same node, which relays the other links.
for (const [policy, fault, hasCertificates] of [
  ['roundrobin', 'kill', false],
  ['roundrobin', 'freeze', true],
  ['source', 'kill', true],
  ['source', 'freeze', false],
] as const) {
  test(
    `no write is lost or missed through one address: ${fault} each node, balance ${policy}`,
    OPTIONS,
    async (context) => {
      preferCurrentBuild()
      const network = await distantNamespacesFor(context, POSITIONS_MS)
      if (network === undefined) return
      context.after(() => network.remove())
      network.partition([EDGE], [...DATA_NODES])
      const files = new CertificateFiles(new Authority())
      const flags = [
        '--protected-mode',
        'no',
        ...(hasCertificates ? ['--tls-cluster', 'yes', ...files.flags] : []),
      ]
      const mesh = await MeshProcesses.start(DATA_NODES.length, [...flags, ...SECRET], [], {}, (at) =>
        network.place(at),
      )
      context.after(() => mesh.kill())
      const configFile = join(files.directory, 'haproxy.cfg')
      writeFileSync(configFile, haproxyConfig(mesh, policy))
      const { host, launch } = network.place(BALANCER)
      const haproxy = spawn(...launch('haproxy', ['-db', '-f', configFile]), { stdio: 'ignore' })
      context.after(() => haproxy.kill('SIGKILL'))
      const edge = await startEdge(network.place(EDGE), [...flags, '--seeds', `${host}:16379`])
      context.after(() => edge.kill())
      await failEachNode(context, mesh, edge, fault)
    },
  )
}
