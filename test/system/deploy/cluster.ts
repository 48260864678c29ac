/*
 * Emulates Helm, the Kubernetes controllers and the kubelet for the rendered chart. A new pod gets the address that has
 * been free the longest, often one previously used by another pod. DNS updates immediately, and minReadySeconds is
 * ignored.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { IPodSpec } from 'kubernetes-models/v1/PodSpec'
import type { IVolume } from 'kubernetes-models/v1/Volume'
import { eventually } from '../../support/eventually.ts'
import type { NodeLocation } from '../../support/mesh-processes.ts'
import type { Namespaces } from '../namespaces/namespaces.ts'
import { Container, volumeIn } from './container.ts'
import { bytesOf, dockerRun } from './deployments.ts'
import { NAME, type Release, rendered } from './helm.ts'

export const POD_ADDRESSES = 7
export const DEADLINE_MS = 90_000

export class Cluster {
  readonly containers: Container[] = []
  /** Keyed by pod ordinal. */
  readonly pods = new Map<number, Container>()
  readonly secrets: Record<string, Record<string, string>> = {}
  /** Backing directory of each persistent volume claim. */
  readonly claims: Record<string, string> = {}
  /** If empty, pods have no zone label. */
  zones: readonly string[] = []
  release: Release = {}
  #values = {}
  readonly #image: string
  readonly #hostsFile: string
  readonly #free: NodeLocation[]

  constructor(image: string, network: Namespaces, firstMachine: number) {
    this.#image = image
    this.#hostsFile = join(image, `hosts-${firstMachine}`)
    this.#free = Array.from({ length: POD_ADDRESSES }, (_, i) => network.place(firstMachine + i))
    writeFileSync(this.#hostsFile, '')
  }

  /** Installs or upgrades the release, and waits for its pods. As with Argo CD, the hook runs before the installation too. */
  async apply(changes: object): Promise<void> {
    const values = { ...this.#values, ...changes }
    const release = await rendered(values)
    await this.#runJob(release['Job-scale-down'].spec.template.spec)
    const { replicas, template } = release.StatefulSet.spec
    const isSame = isDeepStrictEqual(template, this.release.StatefulSet?.spec.template)
    this.release = release
    this.#values = values
    for (const { data, metadata } of Object.values(release).filter(({ kind }) => kind === 'Secret'))
      this.secrets[metadata.name] ??= Object.fromEntries(
        Object.entries<string>(data).map(([key, value]) => [key, atob(value)]),
      )
    await this.delete([...this.pods.keys()].filter((ordinal) => ordinal >= replicas))
    const outdated = isSame ? [] : [...this.pods.keys()].sort((a, b) => b - a)
    await this.reconcile()
    for (const ordinal of outdated) {
      await this.delete([ordinal])
      await this.reconcile()
    }
  }

  /** Deletes these pods concurrently. */
  async delete(ordinals = [...this.pods.keys()], how: 'stop' | 'kill' = 'stop'): Promise<void> {
    const { lifecycle } = this.release.StatefulSet.spec.template.spec.containers[0]
    const end = async (ordinal: number): Promise<void> => {
      const pod = this.pods.get(ordinal)!
      if (how === 'stop') {
        assert.ok((await pod.probe())[0], 'the kubelet has had no reason to restart the pod')
        await pod.exec(lifecycle.preStop.exec.command)
        assert.equal(await pod.stop(), 0)
      } else await pod.kill()
      this.pods.delete(ordinal)
      this.#free.push(pod.place)
      this.#updateDns()
    }
    await Promise.all(ordinals.map(end))
  }

  start(ordinal: number): Container {
    const { template, volumeClaimTemplates = [] } = this.release.StatefulSet.spec
    const claims = [...volumeClaimTemplates].map(({ metadata: { name } }) => ({
      name,
      persistentVolumeClaim: { claimName: `${name}-${ordinal}` },
    }))
    const pod = this.#run(
      { ...template.spec, volumes: [...template.spec.volumes, ...claims] },
      {
        'metadata.name': `${NAME}-${ordinal}`,
        'spec.nodeName': `machine-${ordinal}`,
        "metadata.labels['topology.kubernetes.io/zone']": this.zones[ordinal] ?? '',
      },
    )
    this.pods.set(ordinal, pod)
    this.#updateDns()
    return pod
  }

  /** Starts all missing pods concurrently and waits until all are ready. */
  async reconcile(): Promise<void> {
    for (let ordinal = 0; ordinal < this.release.StatefulSet.spec.replicas; ordinal++)
      if (!this.pods.has(ordinal)) this.start(ordinal)
    for (const [ordinal, pod] of this.pods)
      await eventually(`pod ${ordinal} is ready`, async () => (await pod.probe()).every(Boolean), DEADLINE_MS)
  }

  /** Starts the first container of a pod that holds an edge node, and stops it once it is ready. Returns its log. */
  async runEdge(spec: IPodSpec): Promise<string> {
    const pod = this.#run(spec, { 'metadata.name': 'edge' })
    const isReady = async () => /ready to accept/.test(pod.output) && (await pod.probe()).every(Boolean)
    await eventually(() => `the edge node is ready: ${pod.output}`, isReady, DEADLINE_MS)
    assert.equal(await pod.stop(), 0)
    this.#free.push(pod.place)
    return pod.output
  }

  runCronJob(name: string): Promise<string> {
    return this.#runJob(this.release[`CronJob-${name}`].spec.jobTemplate.spec.template.spec)
  }

  #runJob(spec: IPodSpec): Promise<string> {
    const job = this.#run(spec, {})
    return job.result().finally(() => this.#free.push(job.place))
  }

  #updateDns(): void {
    const { serviceName } = this.release.StatefulSet.spec
    const lines = [...this.pods].map(
      ([at, { place }]) => `${place.host} ${NAME}-${at}.${serviceName} ${serviceName} ${NAME}\n`,
    )
    // Overwrite in place, so readers never see an empty file.
    writeFileSync(this.#hostsFile, lines.join('').padEnd(1024), { flag: 'r+' })
  }

  #run(pod: IPodSpec, metadata: Readonly<Record<string, string>>): Container {
    const {
      args,
      command,
      env,
      livenessProbe,
      ports,
      readinessProbe,
      resources,
      startupProbe,
      volumeMounts,
    } = pod.containers[0]!
    const place = this.#free.shift()!
    const fields: Record<string, string> = {
      ...metadata,
      'metadata.namespace': 'prod',
      'status.podIP': place.host,
    }
    const variables: Record<string, string> = {}
    const expanded = (text: string): string =>
      text.replace(/\$\$|\$\((\w+)\)/g, (all, name) => (all === '$$' ? '$' : (variables[name] ?? all)))
    for (const { name, value, valueFrom } of env!)
      variables[name] = expanded(value ?? fields[valueFrom!.fieldRef!.fieldPath] ?? assert.fail(name))
    const container = new Container(this.#image, this.#hostsFile, place, {
      ...dockerRun(variables, args),
      ...(command && { command: command.map(expanded) }),
      memoryMax: bytesOf(String(resources!.limits!.memory)),
      mounts: Object.fromEntries(
        volumeMounts!.map(({ mountPath, name }) => [
          mountPath,
          this.#directoryOf(pod.volumes!.find((one) => one.name === name)!),
        ]),
      ),
      probes: [livenessProbe, readinessProbe, startupProbe]
        .flatMap((probe) => probe?.httpGet ?? [])
        .map(({ path, port, scheme }) => ({
          path: path!,
          port: ports!.find(({ name }) => name === port)!.containerPort,
          isTls: scheme === 'HTTPS',
        })),
      graceSeconds: pod.terminationGracePeriodSeconds ?? 30,
    })
    this.containers.push(container)
    return container
  }

  #directoryOf({ persistentVolumeClaim: claim, projected }: IVolume): string {
    if (claim !== undefined) return (this.claims[claim.claimName] ??= volumeIn(this.#image))
    const secrets = projected!.sources!.map(({ secret }) => {
      const { items, name, optional } = secret!
      const data = this.secrets[name!]
      if (data === undefined) return assert.ok(optional, `no secret ${name}`)
      if (items === undefined) return data
      return Object.fromEntries(
        items.filter(({ key }) => key in data).map(({ key, path }) => [path, data[key]]),
      )
    })
    return volumeIn(this.#image, Object.assign({}, ...secrets))
  }
}
