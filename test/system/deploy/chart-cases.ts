// Lifecycle scenarios for a Helm release under write load. running.test.ts runs them, so the image is built only once.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import tls from 'node:tls'
import { parse } from 'yaml'
import { type Client, connect, ReplyError } from '../../../resp/index.ts'
import type { Overview } from '../../../src/node/management/reports.ts'
import { Authority } from '../../support/certificates.ts'
import { eventually } from '../../support/eventually.ts'
import { readText } from '../../support/repository.ts'
import { type Cluster, DEADLINE_MS } from './cluster.ts'
import { type Container, get } from './container.ts'
import { SECRET_FILES } from './deployments.ts'
import { NAME, rendered } from './helm.ts'

const WRITE_EVERY_MS = 50
const SERVICE = `${NAME}.prod.svc`
const AUTHORITY = new Authority()
const TLS_CLIENT = { ...AUTHORITY.issue(), ca: AUTHORITY.cert, servername: SERVICE }

/** An application with a connection to each pod that tracks its acknowledged writes. */
class Application {
  /** A null value means the key was deleted. */
  readonly #acknowledged = new Map<string, string | null>()
  readonly #cluster: Cluster
  #count = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  get #secrets(): Record<string, string> {
    return this.#cluster.secrets.own ?? this.#cluster.secrets[NAME]!
  }

  async #connect({ place: { host } }: Container): Promise<Client> {
    const { certificate } = this.#cluster.secrets
    const socket = certificate && tls.connect({ ...TLS_CLIENT, host, port: 6379 })
    if (socket) await once(socket, 'secureConnect')
    const password = this.#secrets.requirepass!
    return connect({ host, port: 6379, password, deadlineMs: DEADLINE_MS, ...(socket && { socket }) })
  }

  async call(...args: [string, ...string[]]) {
    const client = await this.#connect(this.#cluster.pods.get(0)!)
    return client.call(...args).finally(() => client.close())
  }

  /** Writes during `work`, and then checks all writes so far. A pod may close its connection. Returns the error replies. */
  async writeDuring(work: () => Promise<unknown>): Promise<string[]> {
    const clients = await Promise.all([...this.#cluster.pods.values()].map((pod) => this.#connect(pod)))
    const [errors, sizeBefore] = [new Set<string>(), this.#acknowledged.size]
    let isDone = false
    const write = async (client: Client): Promise<void> => {
      for (; !isDone; await sleep(WRITE_EVERY_MS)) {
        const key = `key:${this.#count++}`
        const [reply] = await client.pipeline([['SET', key, key]])
        if (reply instanceof ReplyError) errors.add(reply.message)
        else this.#acknowledged.set(key, key)
      }
      await client.close()
    }
    const writers = Promise.allSettled(clients.map(write))
    try {
      await eventually('a write is confirmed', () => this.#acknowledged.size > sizeBefore, DEADLINE_MS)
      await work()
    } finally {
      isDone = true
    }
    await writers
    await this.check()
    return [...errors]
  }

  /** Applies the changes, asserting that no client gets an error and that no node is missing afterwards. */
  async upgrade(changes: object): Promise<void> {
    assert.deepEqual(await this.writeDuring(() => this.#cluster.apply(changes)), [])
  }

  /** Deletes or overwrites all existing keys, to check that a stale volume does not resurrect their old values. */
  async changeOldKeys(): Promise<void> {
    const keys = [...this.#acknowledged.keys()]
    const removed = keys.splice(0, keys.length >> 1)
    await this.call('DEL', ...removed)
    await this.call('MSET', ...keys.flatMap((key) => [key, 'changed']))
    for (const key of removed) this.#acknowledged.set(key, null)
    for (const key of keys) this.#acknowledged.set(key, 'changed')
  }

  /** Waits until all pods are serving and no node is missing from the mesh. */
  async #settled(): Promise<void> {
    const { pods, secrets } = this.#cluster
    const headers = { authorization: `Bearer ${this.#secrets['http-read-token']}` }
    const request = {
      ...TLS_CLIENT,
      host: pods.get(0)!.place.host,
      port: 8379,
      path: '/cluster/overview',
      headers,
    }
    let overview!: Overview
    const condition = async (): Promise<boolean> => {
      overview = JSON.parse((await get('certificate' in secrets, request)).body)
      const { nodes, state } = overview
      return state === 'ok' && nodes.length === pods.size && nodes.every((node) => node.state === 'serving')
    }
    await eventually(() => overview.summary, condition, DEADLINE_MS)
  }

  async check(): Promise<void> {
    await this.#settled()
    const values = (await this.call('MGET', ...this.#acknowledged.keys())) as (Buffer | null)[]
    assert.deepEqual(
      [...this.#acknowledged].filter(([, value], at) => (values[at]?.toString() ?? null) !== value),
      [],
    )
  }
}

async function rollingUpdate(application: Application): Promise<void> {
  await application.upgrade({ config: { 'maxmemory-policy': 'allkeys-lfu' } })
  assert.match(String(await application.call('INFO', 'memory')), /maxmemory_human:384.*allkeys-lfu/s)
}

/** Scrapes metrics the way the ServiceMonitor configures Prometheus to. */
function scrape({ pods, release, secrets }: Cluster, changes = {}): Promise<number> {
  const [{ authorization, path, scheme, tlsConfig }] = release.ServiceMonitor.spec.endpoints
  const read = ({ key, name }: { key: string; name: string }): string => secrets[name]![key]!
  return get(scheme === 'https', {
    host: pods.get(1)!.place.host,
    port: 8379,
    path,
    headers: { authorization: `Bearer ${read(authorization.credentials)}` },
    ...(tlsConfig && { servername: tlsConfig.serverName, ca: read(tlsConfig.ca.secret) }),
    ...(tlsConfig?.cert && { cert: read(tlsConfig.cert.secret), key: read(tlsConfig.keySecret) }),
    ...changes,
  }).then(({ status }) => status)
}

function addCertificate({ secrets }: Cluster): void {
  const { cert, key } = AUTHORITY.issue({ hosts: [SERVICE] })
  secrets.certificate = { 'tls.crt': cert, 'tls.key': key, 'ca.crt': AUTHORITY.cert }
  secrets.prometheus = { 'tls.crt': TLS_CLIENT.cert, 'tls.key': TLS_CLIENT.key }
}

async function runEdgeNodes(cluster: Cluster): Promise<void> {
  const existingSecret = `${NAME}-edge`
  const edgeKey = await cluster.pods.get(0)!.exec(['hypercache', 'secret', '--edge', 'default'])
  cluster.secrets[existingSecret] = { ...SECRET_FILES, 'edge-key': edgeKey }
  const release = await rendered({ edge: { replicas: 1, existingSecret, config: { 'max-staleness': 5000 } } })
  assert.match(await cluster.runEdge(release['Deployment-edge'].spec.template.spec), /the reply cache is on/)
  const sidecar = readText('examples/deploy/sidecar.yaml').replace(/hypercache(?=-peers|-edge|\.\$)/g, NAME)
  const pod = parse(sidecar).spec.template.spec
  assert.match(await cluster.runEdge({ ...pod, containers: pod.initContainers }), /the reply cache is off/)
}

export const CHART_CASES: Readonly<Record<string, (cluster: Cluster) => Promise<void>>> = {
  async 'the chart with its defaults keeps all writes: scaled, updated, and with all pods deleted or killed'(
    cluster,
  ) {
    const application = new Application(cluster)
    await cluster.apply({})
    await runEdgeNodes(cluster)
    await application.upgrade({ replicas: 5 })
    await application.upgrade({ replicas: 3 })
    await application.changeOldKeys()
    await rollingUpdate(application)
    await application.writeDuring(async () => {
      await cluster.delete()
      const early = cluster.start(2)
      await eventually('the pod is alive', async () => (await early.probe())[0]!, DEADLINE_MS)
      assert.deepEqual(await early.probe(), [true, false], 'alive, but not ready')
      // The hook allows an upgrade while the mesh is down.
      await cluster.apply({})
    })
    await application.upgrade({ replicas: 4 })
    await application.writeDuring(async () => {
      await cluster.delete([1], 'kill')
      await assert.rejects(cluster.apply({ replicas: 3 }), /--force overrides this check/)
      await cluster.delete(undefined, 'kill')
      await cluster.reconcile()
    })
  },

  async 'the chart keeps all writes of a sharded mesh with TLS and zones, and restores its backup to new volumes'(
    cluster,
  ) {
    const application = new Application(cluster)
    addCertificate(cluster)
    cluster.secrets.own = SECRET_FILES
    cluster.zones = ['a', 'b', 'c', 'a', 'a']
    await cluster.apply({
      replicas: 5,
      config: { placement: 'sharded' },
      existingSecret: 'own',
      tls: { existingSecret: 'certificate', authClients: true },
      backup: { existingClaim: 'backups', keep: 2 },
      serviceMonitor: { enabled: true, clientCertificateSecret: 'prometheus' },
    })
    assert.equal(await scrape(cluster), 200)
    assert.notEqual(await scrape(cluster, { cert: undefined, key: undefined }), 200)
    await application.upgrade({})
    await application.upgrade({ replicas: 3 })
    await application.changeOldKeys()
    await rollingUpdate(application)
    await application.upgrade({ replicas: 4 })
    let status = ''
    const hasCopyInEachZone = async (): Promise<boolean> => {
      // The command fails while a slot changes its primary, which may happen after the copies are complete.
      status = await cluster.pods.get(0)!.exec(['hypercache', 'status']).catch(String)
      return status.includes(' is ok.') && status.match(/-[12] +serving +\w+ +\d+ +16384 /g)?.length === 2
    }
    await eventually(() => `each zone has all slots: ${status}`, hasCopyInEachZone, DEADLINE_MS)
    await application.writeDuring(() => cluster.delete().then(() => cluster.reconcile()))

    await assert.rejects(cluster.runCronJob('restore'), /there is no backup/)
    const directory = cluster.claims.backups!
    const kept = ['other.20010101T000000Z.rdb', `${NAME}.20020101T000000Z.rdb`]
    for (const name of [...kept, `${NAME}.20010101T000000Z.rdb`, `${NAME}.20030101T000000Z.rdb.7.part`])
      writeFileSync(join(directory, name), '')
    const [, newest] = /(\S+) is a (?:per-slot )?point-in-time snapshot of the mesh/.exec(
      await cluster.runCronJob('backup'),
    )!
    await assert.rejects(cluster.runCronJob('restore'), /empty it with FLUSHALL/)
    await cluster.delete(undefined, 'kill')
    await assert.rejects(cluster.runCronJob('backup'), /cannot reach/)
    assert.deepEqual(readdirSync(directory).sort(), [...kept, newest])
    for (const name of Object.keys(cluster.claims)) if (name !== 'backups') delete cluster.claims[name]
    await cluster.apply({ replicas: 3 })
    await cluster.runCronJob('restore')
    await application.check()
  },

  async 'the chart as a cache keeps all writes when it is scaled and updated, but not when all pods are deleted'(
    cluster,
  ) {
    const application = new Application(cluster)
    addCertificate(cluster)
    await cluster.apply({
      replicas: 4,
      preset: 'cache',
      tls: { existingSecret: 'certificate' },
      serviceMonitor: { enabled: true },
    })
    assert.deepEqual([await scrape(cluster), await scrape(cluster, { headers: {} })], [200, 401])
    // The update starts with the last pod, which ends up as the oldest node and therefore the primary.
    await rollingUpdate(application)
    await application.upgrade({ replicas: 3 })
    await cluster.delete()
    await cluster.reconcile()
    assert.equal(await application.call('DBSIZE'), 0)
  },
}
