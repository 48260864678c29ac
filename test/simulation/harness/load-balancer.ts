/*
 * A TCP load balancer in front of the bus ports of a simulated mesh. Like a proxy, it accepts a connection before it
 * has reached a backend, and it carries no UDP. It has no health checks: a test simulates them by editing `excluded`.
 */
import { Splice } from '../../../src/transport/relay/splice.ts'
import type { WireEvents } from '../../../src/transport/wires.ts'
import type { DataMesh } from './data-mesh.ts'
import { BUS_PORT, PEERS_PORT } from './data-node.ts'

/** `sticky` always chooses the first running backend, as a hash of the source address would. */
export const BALANCER_POLICIES = ['round-robin', 'random', 'sticky'] as const
export type BalancerPolicy = (typeof BALANCER_POLICIES)[number]

export class LoadBalancer {
  readonly address = `10.2.0.1:${BUS_PORT}`
  /** The numbers of the nodes that get no new connections. */
  readonly excluded = new Set<number>()
  connectionsCount = 0
  policy: BalancerPolicy
  readonly #mesh: DataMesh

  constructor(mesh: DataMesh, policy: BalancerPolicy) {
    this.#mesh = mesh
    this.policy = policy
    const proc = mesh.world.processAt(this.address)
    const backends = mesh.wires.wiresOf(proc, PEERS_PORT)
    mesh.wires.listen(proc, PEERS_PORT, (wire) => {
      let inbound: WireEvents | undefined
      const takeInbound = (events: WireEvents) => {
        inbound = events
        return wire
      }
      const dial = (events: WireEvents) => backends.dial(this.#nextBackend(), events)
      new Splice([], { onCopied() {}, onClosed() {} }, takeInbound, dial)
      return inbound!
    })
  }

  /** Makes the balancer the only way from this address to the current data nodes. `world.heal` ends only `drop`. */
  confine(address: string, firewall: 'drop' | 'reject' = 'reject'): void {
    const { addresses, wires, world } = this.#mesh
    for (const backend of addresses) {
      if (firewall === 'drop') world.cut(address, backend)
      else wires.setRejecting(address, backend, true)
    }
  }

  #nextBackend(): string {
    const { addresses, world } = this.#mesh
    const backends = addresses.filter((_, number) => !this.excluded.has(number))
    const turn = this.connectionsCount++
    if (this.policy === 'sticky') return backends.find((address) => world.isUp(address)) ?? backends[0]!
    return backends[this.policy === 'random' ? world.rng.below(backends.length) : turn % backends.length]!
  }
}
