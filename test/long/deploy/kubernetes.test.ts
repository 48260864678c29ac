/*
 * A real Kubernetes API server accepts the chart under the `restricted` Pod Security level. The level is enforced on pods
 * only, so the test submits the pod of each workload, as its controller would.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import test from 'node:test'
import { parse } from 'yaml'
import { lastRelease, releaseCommit } from '../../support/last-release.ts'
import { ROOT, readText } from '../../support/repository.ts'
import { ApiServer, NEEDS_KUBERNETES } from '../../system/deploy/api-server.ts'
import { NAME } from '../../system/deploy/helm.ts'

const CHART_PATH = 'examples/deploy/chart'
const VIOLATION = /violates PodSecurity "restricted:latest"/
const EDGE = { replicas: 2, existingSecret: 'edge', config: { 'max-staleness': 5000 } }
/** All but the ServiceMonitor, whose type belongs to the Prometheus Operator. */
const ALL_FEATURES = {
  replicas: 5,
  config: { placement: 'sharded' },
  tls: { existingSecret: 'certificate', authClients: true },
  backup: { existingClaim: 'backups' },
  busService: { enabled: true, sourceRanges: ['10.8.0.0/16'] },
  edge: EDGE,
}

interface Workload {
  readonly metadata: { readonly name: string }
  readonly spec: {
    readonly template: { readonly metadata: object; readonly spec: { readonly volumes: readonly object[] } }
    readonly jobTemplate?: Workload
    readonly volumeClaimTemplates?: readonly Pick<Workload, 'metadata'>[]
  }
}

function podOf({ metadata, spec }: Workload): object {
  const { template } = spec.jobTemplate?.spec ?? spec
  const claims = (spec.volumeClaimTemplates ?? []).map(({ metadata: { name } }) => ({
    name,
    persistentVolumeClaim: { claimName: name },
  }))
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { ...template.metadata, name: metadata.name },
    spec: { ...template.spec, volumes: [...template.spec.volumes, ...claims] },
  }
}

const listOf = (items: readonly object[]): object => ({ apiVersion: 'v1', kind: 'List', items })

class RestrictedNamespace {
  readonly #server: ApiServer
  readonly #name: string

  constructor(server: ApiServer, name: string) {
    this.#server = server
    this.#name = name
  }

  async create(): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    const objects = [
      { apiVersion: 'v1', kind: 'Namespace', metadata: { name: this.#name, labels } },
      { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default' } },
    ]
    await this.#run('kubectl', ['create', '--filename=-'], listOf(objects))
  }

  /** Skips the hook, whose job would never finish without a kubelet. `admittedWorkloads` submits it instead. */
  async helm(command: 'install' | 'upgrade', values: object, chart = ROOT + CHART_PATH): Promise<void> {
    await this.#run('helm', [command, 'shop', chart, '--no-hooks', '--values=-'], values)
  }

  /** Rejects unless the server would create the objects without a warning. */
  async admit(objects: readonly object[]): Promise<void> {
    await this.#run(
      'kubectl',
      ['create', '--dry-run=server', '--warnings-as-errors', '--filename=-'],
      listOf(objects),
    )
  }

  /** Submits the hook and the pods of all workloads, and returns the names of the workloads. */
  async admittedWorkloads(): Promise<string[]> {
    const stored = await this.#run('kubectl', ['get', 'statefulsets,deployments,cronjobs', '--output=json'])
    const hook = parse(await this.#run('helm', ['get', 'hooks', 'shop']))
    const hooks = hook === null ? [] : [hook]
    const workloads: Workload[] = [...JSON.parse(stored).items, ...hooks]
    await this.admit([...hooks, ...workloads.map(podOf)])
    return workloads.map(({ metadata }) => metadata.name.replace(`${NAME}-`, ''))
  }

  async scaleToZero(): Promise<void> {
    await this.#run('kubectl', ['scale', 'statefulset', NAME, '--replicas=0'])
  }

  replicas(): Promise<string> {
    return this.#run('kubectl', ['get', 'statefulset', NAME, '--output=jsonpath={.spec.replicas}'])
  }

  secrets(): Promise<string> {
    return this.#run('kubectl', ['get', 'secret', NAME, '--output=jsonpath={.data}'])
  }

  async #run(program: 'helm' | 'kubectl', args: readonly string[], input?: object): Promise<string> {
    const { stdout } = await this.#server.run(program, [...args, `--namespace=${this.#name}`], input)
    return stdout
  }
}

const CASES: Readonly<Record<string, (namespace: RestrictedNamespace, directory: string) => Promise<void>>> =
  {
    async 'installs the defaults, and upgrades to all features with the same secrets'(namespace) {
      await namespace.helm('install', {})
      assert.deepEqual(await namespace.admittedWorkloads(), [NAME, 'scale-down'])
      const secrets = await namespace.secrets()
      assert.match(secrets, /requirepass/)
      await namespace.helm('upgrade', ALL_FEATURES)
      assert.deepEqual(await namespace.admittedWorkloads(), [NAME, 'edge', 'backup', 'restore', 'scale-down'])
      assert.equal(await namespace.secrets(), secrets)
    },

    async 'upgrades the chart of the last release'(namespace, directory) {
      const archive = join(directory, 'released-chart.tgz')
      const tree = `${releaseCommit(lastRelease())}:${CHART_PATH}`
      execFileSync('git', ['archive', '--prefix=chart/', `--output=${archive}`, tree], { cwd: ROOT })
      await namespace.helm('install', {}, archive)
      const secrets = await namespace.secrets()
      await namespace.helm('upgrade', {})
      assert.deepEqual(await namespace.admittedWorkloads(), [NAME, 'scale-down'])
      assert.equal(await namespace.secrets(), secrets)
    },

    async 'restores the pods after the full stop that the upgrade guide describes'(namespace) {
      await namespace.helm('install', {})
      await namespace.scaleToZero()
      await namespace.helm('upgrade', {})
      assert.equal(await namespace.replicas(), '3')
    },

    async 'installs and upgrades a release with only edge nodes'(namespace) {
      const edge = { ...EDGE, only: true, seeds: 'mesh.example:16379' }
      await namespace.helm('install', { edge })
      await namespace.helm('upgrade', { edge: { ...edge, replicas: 3 } })
      assert.deepEqual(await namespace.admittedWorkloads(), ['edge'])
    },

    async 'admits the sidecar example'(namespace) {
      const deployment = parse(readText('examples/deploy/sidecar.yaml'))
      await namespace.admit([deployment, podOf(deployment)])
    },

    async 'installs a cache, and refuses to make it durable later'(namespace) {
      await namespace.helm('install', { preset: 'cache' })
      assert.deepEqual(await namespace.admittedWorkloads(), [NAME, 'scale-down'])
      await assert.rejects(namespace.helm('upgrade', { preset: 'durable' }), /StatefulSet.* is invalid/)
    },

    async 'refuses pods that may run as root'(namespace) {
      await namespace.helm('install', { podSecurityContext: { runAsNonRoot: false } })
      await assert.rejects(namespace.admittedWorkloads(), VIOLATION)
    },
  }

test('a Kubernetes API server with the restricted Pod Security level', NEEDS_KUBERNETES, async (t) => {
  const server = new ApiServer()
  t.after(() => server.stop())
  await server.start()
  for (const [index, [title, run]] of Object.entries(CASES).entries()) {
    await t.test(title, async () => {
      const namespace = new RestrictedNamespace(server, `case-${index}`)
      await namespace.create()
      await run(namespace, server.directory)
    })
  }
})
