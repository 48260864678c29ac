/*
 * Runs the three services of compose.yaml as an orchestrator would: each in a container on a machine of its own, with a DNS name that
 * resolves while it runs. It stops, kills and replaces them, but never sends a command that an operator would.
 *
 * Except for the name, the host and the memory limit of a node, every setting comes from the template.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '../../../resp/index.ts'
import type { Overview } from '../../../src/node/management/reports.ts'
import { eventually } from '../../support/eventually.ts'
import type { Namespaces } from '../namespaces/namespaces.ts'
import { Container, get, imageFromBundle, volumeIn } from './container.ts'
import { compose, type Preset, SECRET_FILES, SECRETS } from './deployments.ts'

export const SERVICES: readonly number[] = [0, 1, 2]
/** So few that a node often gets the former address of another. */
export const MACHINE_COUNT = 7
/** Several times `forget-after`. It only ends the wait for a mesh that is stuck. */
export const DEADLINE_MS = 180_000
const REQUEST_TIMEOUT_MS = 10_000

/** SIGTERM, SIGKILL, or the silent loss of the machine and its disk. */
export type Ending = 'stop' | 'kill' | 'lose'

export interface Changes {
  readonly hasNewAddress?: boolean
  readonly hasNewName?: boolean
}

export interface FleetNode {
  readonly service: number
  readonly name: string
  readonly host: string
  readonly memoryBytes: number
  readonly container: Container
}

interface Service {
  name: string
  machine: number
  /** Undefined once the disk is lost. */
  volume: string | undefined
  node: FleetNode | undefined
}

export class Fleet {
  /** Every node that has been started, oldest first. */
  readonly history: FleetNode[] = []
  /** The memory limit of the nodes that start from now on. */
  memoryBytes = compose(0, '').memoryMax as number
  readonly #preset: Preset
  readonly #network: Namespaces
  readonly #image = mkdtempSync(join(tmpdir(), 'hypercache-fleet-'))
  readonly #hostsFile = join(this.#image, 'hosts')
  readonly #services = SERVICES.map(
    (machine): Service => ({
      name: compose(machine, '').dnsName,
      machine,
      volume: undefined,
      node: undefined,
    }),
  )
  /** The machines without a service, longest unused first. */
  readonly #free = Array.from({ length: MACHINE_COUNT }, (_, machine) => machine).slice(SERVICES.length)
  readonly #unplugged = new Set<number>()
  #probeCount = 0

  /** `network` must have MACHINE_COUNT machines. */
  constructor(preset: Preset, network: Namespaces) {
    this.#preset = preset
    this.#network = network
    imageFromBundle(this.#image)
    writeFileSync(this.#hostsFile, '')
  }

  get running(): FleetNode[] {
    return this.#services.flatMap(({ node }) => node ?? [])
  }

  /** Resolves once the process handles signals. It keeps the volume of its predecessor, unless that was lost. */
  async start(index: number, { hasNewAddress, hasNewName }: Changes = {}): Promise<FleetNode> {
    const service = this.#services[index]!
    assert.equal(service.node, undefined)
    if (hasNewAddress) {
      this.#unplug(service.machine)
      this.#free.push(service.machine)
      service.machine = this.#free.shift()!
    }
    if (this.#unplugged.delete(service.machine)) this.#network.replaceMachine(service.machine)
    const place = this.#network.place(service.machine)
    const spec = compose(index, place.host, { preset: this.#preset })
    if (hasNewName) service.name = `${spec.dnsName}-${this.history.length}`
    const { name } = service
    const container = new Container(this.#image, this.#hostsFile, place, {
      ...spec,
      command: spec.command.with(spec.command.indexOf('--id') + 1, name),
      // The template says that all nodes share a machine.
      environment: { ...spec.environment, HYPERCACHE_ROLES: `host-${service.machine}` },
      memoryMax: this.memoryBytes,
      mounts: { '/data': (service.volume ??= volumeIn(this.#image)) },
    })
    const node = { service: index, name, host: place.host, memoryBytes: this.memoryBytes, container }
    service.node = node
    this.history.push(node)
    this.#updateDns()
    await this.#until(`${name} is alive`, () => passes(node, '/healthz'))
    return node
  }

  /** Returns the exit code after `stop`. */
  async end({ container, service: index }: FleetNode, ending: Ending): Promise<number | null> {
    const service = this.#services[index]!
    this.#assertNoCrash()
    if (ending === 'lose') this.#unplug(service.machine)
    const code = ending === 'stop' ? await container.stop() : await container.kill().then(() => null)
    if (ending === 'lose') {
      rmSync(service.volume!, { recursive: true })
      service.volume = undefined
    }
    service.node = undefined
    this.#updateDns()
    return code
  }

  async primary(): Promise<FleetNode | undefined> {
    const { running } = this
    const arePrimary = await Promise.all(running.map((node) => passes(node, '/primaryz')))
    return running[arePrimary.indexOf(true)]
  }

  /** Waits until every running node is ready, acknowledges a write, and sees the writes through the others. */
  async untilServing(): Promise<void> {
    let problem: unknown
    const isServing = (): Promise<boolean> =>
      this.#assertServing().then(
        () => true,
        (error) => {
          problem = error
          return false
        },
      )
    await this.#until(() => `the mesh serves with ${this.running.length} nodes: ${problem}`, isServing)
  }

  /** Waits until the report of `hypercache status` meets the condition at every running node. */
  async untilStatus(what: string, condition: (overview: Overview) => boolean): Promise<void> {
    for (const node of this.running) {
      let overview!: Overview
      const check = async (): Promise<boolean> => {
        overview = JSON.parse((await request(node, '/cluster/overview')).body)
        return condition(overview)
      }
      await this.#until(() => `${node.name} reports ${what}: ${overview.summary}`, check)
    }
  }

  /** Synchronous, so that it can run when the process exits. */
  close(): void {
    for (const { container } of this.history) void container.kill()
    this.#network.remove()
    rmSync(this.#image, { recursive: true, force: true, maxRetries: 3 })
  }

  async #assertServing(): Promise<void> {
    const { running } = this
    for (const node of running) {
      const { body, status } = await request(node, '/readyz')
      assert.ok(status === 200, `${node.name} is not ready: ${body}`)
    }
    const value = String(this.#probeCount++)
    const keys = running.map(({ service }) => `probe:${service}`)
    for (const [at, node] of running.entries()) await call(node, 'SET', keys[at]!, value)
    for (const node of running)
      assert.equal(String(await call(node, 'MGET', ...keys)), keys.map(() => value).join())
  }

  #until(what: string | (() => string), condition: () => Promise<boolean>): Promise<void> {
    const check = (): Promise<boolean> => {
      this.#assertNoCrash()
      return condition()
    }
    return eventually(what, check, DEADLINE_MS)
  }

  #assertNoCrash(): void {
    for (const { container, name } of this.running)
      if (container.hasExited) assert.fail(`${name} exited by itself:\n${container.output.slice(-2000)}`)
  }

  #unplug(machine: number): void {
    if (!this.#unplugged.has(machine)) this.#network.unplug(machine)
    this.#unplugged.add(machine)
  }

  #updateDns(): void {
    const lines = this.running.map(({ host, service }) => `${host} ${compose(service, host).dnsName}\n`)
    // Overwrite in place, so readers never see an empty file.
    writeFileSync(this.#hostsFile, lines.join('').padEnd(1024), { flag: 'r+' })
  }
}

export async function call({ host }: FleetNode, ...args: [string, ...string[]]) {
  const password = SECRETS.CACHE_PASSWORD
  const client = await connect({ host, port: 6379, password, deadlineMs: REQUEST_TIMEOUT_MS })
  return client.call(...args).finally(() => client.close())
}

function request({ host }: FleetNode, path: string) {
  const headers = { authorization: `Bearer ${SECRET_FILES['http-read-token']}` }
  return get(false, { host, port: 8379, path, headers, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })
}

function passes(node: FleetNode, path: string): Promise<boolean> {
  return request(node, path).then(
    ({ status }) => status === 200,
    () => false,
  )
}
