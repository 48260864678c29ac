// Runs the commands in examples/deploy from the package tarball, including their probes and signals. Each node gets its
// own Linux namespaces.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'
import { connect } from '../../../resp/index.ts'
import { Authority } from '../../support/certificates.ts'
import { eventually } from '../../support/eventually.ts'
import { type Namespaces, namespacesFor } from '../namespaces/namespaces.ts'
import { CHART_CASES } from './chart-cases.ts'
import { Cluster, POD_ADDRESSES } from './cluster.ts'
import { buildImage, Container, volumeIn } from './container.ts'
import {
  backupCommand,
  type Choices,
  compose,
  composeEdge,
  type Deployment,
  dockerRun,
  fly,
  flyEdges,
  type NodeSpec,
  PRESET_DIRECTIVES,
  type Preset,
  render,
  SECRET_FILES,
  SECRETS,
  systemd,
} from './deployments.ts'
import { NEEDS_HELM } from './helm.ts'

const MACHINES = 4
const DEADLINE_MS = 60_000
const MB = 2 ** 20
const KEYS = Array.from({ length: 50 }, (_, i) => `key:${i}`)
const PASSWORD = { HYPERCACHE_REQUIREPASS: SECRETS.CACHE_PASSWORD }
const { cert, key } = new Authority().issue({ hosts: ['cache.test'] })
const TLS_FILES = { 'tls.crt': cert, 'tls.key': key }

/** Starts containers on four hosts of the test network and maintains their DNS names. */
class Platform {
  readonly containers: Container[] = []
  readonly #image: string
  readonly #network: Namespaces
  readonly #machines: readonly number[]
  readonly #addresses: string[]
  readonly #hosts: string[] = []

  constructor(image: string, network: Namespaces, firstMachine: number) {
    this.#image = image
    this.#network = network
    this.#machines = Array.from({ length: MACHINES }, (_, i) => firstMachine + i)
    this.#addresses = this.#machines.map((machine) => network.place(machine).host)
  }

  /** Only the test can still reach the machines over IPv4. */
  useIpv6(): void {
    for (const [i, machine] of this.#machines.entries()) {
      this.#addresses[i] = `fdaa:0:1:a7b:1:0:${i + 1}:2`
      const args = ['addr', 'add', `${this.#addresses[i]}/64`, 'dev', 'eth0', 'nodad']
      execFileSync(...this.#network.place(machine).launch('ip', args))
      this.#network.partition([machine], this.#machines.slice(0, i))
    }
  }

  /** Adds a DNS name for a machine, from the next start on. */
  alias(index: number, name: string): void {
    this.#hosts[index] += `${this.#addresses[index]} ${name}\n`
  }

  volume(files?: Readonly<Record<string, string>>): string {
    return volumeIn(this.#image, files)
  }

  start(deployment: Deployment, index: number, choices?: Choices): Container {
    const bare = deployment(index, this.#addresses[index]!, choices)
    const mounts = { '/data': this.volume(), '/run/tls': this.volume(TLS_FILES) }
    const spec = { ...bare, mounts, files: { ...bare.files, ...TLS_FILES } }
    const hostsFile = join(this.#image, `hosts-${this.#machines[0]}`)
    this.#hosts[index] = `${this.#addresses[index]} ${spec.dnsName}\n`
    writeFileSync(hostsFile, this.#hosts.join(''))
    this.containers.push(
      new Container(this.#image, hostsFile, this.#network.place(this.#machines[index]!), spec),
    )
    return this.containers.at(-1)!
  }
}

async function call({ place: { host } }: Container, ...args: [string, ...string[]]): Promise<string> {
  const client = await connect({
    host,
    port: 6379,
    password: SECRETS.CACHE_PASSWORD,
    deadlineMs: DEADLINE_MS,
  })
  return String(await client.call(...args).finally(() => client.close()))
}

const logs = (node: Container, text: RegExp) =>
  eventually(`the log says ${text}`, () => text.test(node.output), DEADLINE_MS)

async function ready(node: Container): Promise<Container> {
  await logs(node, /ready to accept connections/)
  await eventually('all probes pass', async () => (await node.probe()).every(Boolean), DEADLINE_MS)
  return node
}

/** Checks that the nodes act as one cache and that the first node shuts down gracefully. */
async function servesAndStops(
  nodes: readonly Container[],
  preset: Preset,
  maxmemoryMb: number,
): Promise<void> {
  for (const node of nodes) {
    await ready(node)
    await eventually(
      'all nodes are members, and ready',
      async () => (await call(node, 'CLUSTER', 'SHARDS')).match(/online/g)?.length === nodes.length,
      DEADLINE_MS,
    )
    for (const [name, value] of Object.entries({ ...PRESET_DIRECTIVES[preset], maxmemory: maxmemoryMb * MB }))
      assert.equal(await call(node, 'CONFIG', 'GET', name), `${name},${value}`)
    assert.doesNotMatch(node.output, /there is no directive/)
  }
  const isAllowed = async (token: string, path: string): Promise<boolean> => {
    const headers = { authorization: `Bearer ${SECRET_FILES[token]}` }
    return (
      await fetch(`http://${nodes[0]!.place.host}:8379${path}`, {
        method: path === '/metrics' ? 'GET' : 'POST',
        headers,
      })
    ).ok
  }
  const rightsOf = (token: string) =>
    Promise.all(
      ['/metrics', '/get/a', '/set/a/1', '/config/set/timeout/0'].map((path) => isAllowed(token, path)),
    )
  assert.deepEqual(await rightsOf('http-metrics-token'), [true, false, false, false])
  assert.deepEqual(await rightsOf('http-read-token'), [true, true, false, false])
  assert.deepEqual(await rightsOf('http-token'), [true, true, true, false])
  for (const key of KEYS) assert.equal(await call(nodes[0]!, 'SET', key, key), 'OK')
  assert.equal(await nodes[0]!.stop(), 0)
  assert.equal(await call(nodes[1]!, 'MGET', ...KEYS), KEYS.join())
}

const edgeKeyOf = (node: Container): Promise<string> =>
  node.exec(['hypercache', 'secret', '--edge', 'default'])

/** Runs an edge node on the last machine, while one data node is down. */
async function edgeServes(platform: Platform, spec: NodeSpec, cache: 'on' | 'off'): Promise<void> {
  const edge = await ready(platform.start(() => spec, MACHINES - 1))
  assert.match(edge.output, new RegExp(`the reply cache is ${cache}`))
  if (!spec.command.includes('127.0.0.1')) assert.equal(await call(edge, 'MGET', ...KEYS), KEYS.join())
  assert.equal(await edge.stop(), 0)
}

const DURABLE_WITH_TLS: Choices = { preset: 'durable', hasTls: true }

const three = (platform: Platform, deployment: Deployment, choices?: Choices) =>
  [0, 1, 2].map((i) => platform.start(deployment, i, choices))

const BACKED_UP = new RegExp(
  `Verified ${KEYS.length + 1} keys.*backup.rdb is a (?:per-slot )?point-in-time snapshot of the mesh`,
  's',
)

const CASES: Readonly<Record<string, (platform: Platform) => Promise<void>>> = {
  async 'the image runs a node that warns at 80 % of its derived maxmemory, and evicts nothing'(platform) {
    const node = await ready(platform.start(() => ({ ...dockerRun(PASSWORD), memoryMax: 342 * MB }), 0))
    assert.match(node.output, /maxmemory is 43mb/)
    for (let part = 0; part < 5; part++) await call(node, 'SETRANGE', `first${part || ''}`, `${7 * MB}`, 'x')
    await logs(node, /memory is \d+ % full.*allkeys-lru/)
    await call(node, 'SETRANGE', 'second', `${9 * MB}`, 'x').catch(String)
    assert.match(await call(node, 'SET', 'third', 'x').catch(String), /OOM/)
    assert.equal(await node.stop(), 0)
  },

  async 'hypercache without a command starts a mesh that shares the limit, and names the page'(platform) {
    for (const [index, flags, count, megabytes] of [
      [0, [], 3, 43],
      [1, ['--nodes', '1'], 1, 384],
    ] as const) {
      const mesh = platform.start(() => ({ ...dockerRun(PASSWORD, flags), memoryMax: 1024 * MB }), index)
      await logs(mesh, new RegExp(`the mesh is ready: ${count} node.*browser: http://127.0.0.1:8379/`, 's'))
      assert.equal(await call(mesh, 'CONFIG', 'GET', 'maxmemory'), `maxmemory,${megabytes * MB}`)
    }
  },

  async 'the services of the compose file form a mesh, and a node without one is not healthy'(platform) {
    const early = platform.start(compose, 2, DURABLE_WITH_TLS)
    await logs(early, /maxmemory is/)
    assert.deepEqual(await early.probe(), [false])
    await servesAndStops(
      [platform.start(compose, 0, DURABLE_WITH_TLS), platform.start(compose, 1, DURABLE_WITH_TLS), early],
      'durable',
      128,
    )
    assert.match(await early.exec(backupCommand('compose.yaml')), BACKED_UP)
    const edgeKey = await edgeKeyOf(early)
    await edgeServes(platform, composeEdge('sidecar', edgeKey), 'off')
    // test/long/namespaces/one-address.test.ts runs the real balancer.
    platform.alias(2, 'balancer')
    await edgeServes(platform, composeEdge('remote-cache', edgeKey), 'on')
  },

  async 'three machines with the systemd unit form a mesh'(platform) {
    const nodes = three(platform, systemd, DURABLE_WITH_TLS)
    await servesAndStops(nodes, 'durable', 384)
    // An operator's shell has none of the systemd unit's environment variables.
    const shell = {
      environment: {},
      mounts: { '/etc/hypercache': platform.volume(SECRET_FILES), '/root': platform.volume() },
    }
    assert.match(
      await nodes[2]!.exec(['env', '-C', '/root', ...backupCommand('hypercache.service')], shell),
      BACKED_UP,
    )
  },

  async 'with the settings for Render a new instance joins before the old one stops'(platform) {
    const old = await Promise.all(three(platform, render).map(ready))
    await servesAndStops([old[0]!, platform.start(render, 3), ...old.slice(1)], 'cache', 0)
  },

  async 'the machines of fly.toml find each other by one DNS name, over IPv6 only'(platform) {
    platform.useIpv6()
    const nodes = three(platform, fly, DURABLE_WITH_TLS)
    await servesAndStops(nodes, 'durable', 350)
    assert.match(await nodes[2]!.exec(backupCommand('fly.toml')), BACKED_UP)
    const { remote, sidecar } = flyEdges(await edgeKeyOf(nodes[2]!))
    await edgeServes(platform, remote, 'on')
    await edgeServes(platform, sidecar, 'off')
  },
}

test('the deployment examples work as written', { timeout: 600_000, concurrency: 3 }, async (context) => {
  const podCount = POD_ADDRESSES * Object.keys(CHART_CASES).length
  const network = namespacesFor(context, podCount + MACHINES * Object.keys(CASES).length)
  if (network === undefined) return
  const image = mkdtempSync(join(tmpdir(), 'hypercache-image-'))
  context.after(() => {
    network.remove()
    rmSync(image, { recursive: true })
  })
  buildImage(image)
  await Promise.all([
    ...Object.entries(CHART_CASES).map(([name, run], index) =>
      context.test(name, NEEDS_HELM, () => runOn(new Cluster(image, network, index * POD_ADDRESSES), run)),
    ),
    ...Object.entries(CASES).map(([name, run], index) =>
      context.test(name, () => runOn(new Platform(image, network, podCount + index * MACHINES), run)),
    ),
  ])
})

async function runOn<On extends Platform | Cluster>(on: On, run: (on: On) => Promise<void>): Promise<void> {
  try {
    await run(on)
  } catch (error) {
    for (const { output } of on.containers.slice(-POD_ADDRESSES)) console.error(output.slice(-3000))
    throw error
  } finally {
    await Promise.all(on.containers.map((container) => container.kill()))
  }
}
