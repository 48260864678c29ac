/*
 * Defines a flow (one use case of a third-party library) and the fixture it runs in.
 *
 * A flow uses the library as its README does, with the default key prefixes, and throws if a result is wrong.
 */
import { createRequire } from 'node:module'
import { Redis } from 'ioredis'
import { eventually } from '../../support/eventually.ts'
import type { MeshProcesses } from '../../support/mesh-processes.ts'

export const FLOW_DEADLINE_MS = 60_000

export interface Address {
  readonly host: string
  readonly port: number
}

export interface Library {
  readonly title: string
  /** The dependency name in package.json. */
  readonly dependency: string
  readonly flows: Readonly<Record<string, Flow>>
  /** Set if the library has a short internal timeout that it would hit while other flows keep this process busy. */
  readonly runsAlone?: boolean
  /** Flows that use unrelated keys in one script or transaction: `placement sharded` refuses them. */
  readonly crossSlotFlows?: Readonly<Record<string, Flow>>
  /** Flows that need a mesh. Nothing else runs at the same time, so they may kill and restart a node. */
  readonly meshFlows?: Readonly<Record<string, (fixture: FlowFixture, mesh: MeshProcesses) => Promise<void>>>
}

export type Flow = (fixture: FlowFixture) => Promise<void>

interface ErrorSource {
  on(event: 'error', listener: (error: Error) => void): unknown
}

/** State for one run of a flow: the addresses to connect to and the resources to close afterwards. */
export class FlowFixture {
  /** A name for a queue, lock or key that no other run uses. */
  readonly name: string
  readonly entry: Address
  /** Address for the second client, such as a worker. In a mesh this is a different node. */
  readonly other: Address
  readonly #closers: (() => unknown)[] = []
  readonly #failure = new AbortController()

  constructor(name: string, entry: Address, other: Address) {
    this.name = name
    this.entry = addressOf(entry)
    this.other = addressOf(other)
  }

  async run(flow: Flow): Promise<void> {
    try {
      await new Promise<void>((resolve, reject) => {
        const { signal } = this.#failure
        signal.addEventListener('abort', () => reject(signal.reason))
        const timer = setTimeout(() => reject(new Error('the flow does not end')), FLOW_DEADLINE_MS)
        this.defer(() => clearTimeout(timer))
        flow(this).then(resolve, reject)
      })
    } finally {
      for (const close of this.#closers.reverse()) await close()
    }
  }

  defer(close: () => unknown): void {
    this.#closers.push(close)
  }

  /**
   * Fails the flow on any 'error' event from `source`, since libraries report background errors that way and then
   * continue. Also closes `source` when the flow ends.
   */
  watch<T extends ErrorSource>(source: T, close: (source: T) => unknown): T {
    source.on('error', (error) => this.#failure.abort(error))
    this.defer(() => close(source))
    return source
  }

  throwIfFailed(): void {
    this.#failure.signal.throwIfAborted()
  }

  ioredis(address = this.entry): Redis {
    return this.watch(new Redis({ ...address }), (client) => client.disconnect())
  }
}

export function addressOf({ host, port }: Address): Address {
  return { host, port }
}

export function waitUntil(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  return eventually(what, condition, FLOW_DEADLINE_MS / 2)
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i)
}

/** Loads a package that has no usable types, or that is tested in two versions using one version's types. */
export const load = createRequire(import.meta.url)
