/*
 * Gives each mesh node its own network namespace and address. A bridge in a separate namespace connects them, and the
 * test has its own link to that bridge. iptables drops packets and cuts links.
 *
 * Because the kernel drops the packets, results do not depend on our own fault injection. Packet loss and cuts never
 * affect the test's link. Deleting the namespaces cleans up everything. Requires root, iproute2 and iptables.
 */
import { execFileSync } from 'node:child_process'
import { networkInterfaces } from 'node:os'
import type { TestContext } from 'node:test'
import type { NodeLocation } from '../../support/mesh-processes.ts'

/** Addresses reserved for network tests (RFC 2544). This machine has them only while such a test runs. */
export const TEST_NETWORKS = '198.18.'
const OBSERVER = 254
const PREFIX_BITS = 24
/** The private network behind each NAT router. All use the same addresses, like the sandboxes of a serverless platform. */
const [GATEWAY, PRIVATE_HOST] = ['10.99.0.1', '10.99.0.2']
const PREROUTING = ['iptables', '-t', 'nat', '-A', 'PREROUTING']

function run(command: string, ...args: readonly string[]): string {
  return execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
}

function attempt(command: string, ...args: readonly string[]): void {
  try {
    run(command, ...args)
  } catch {
    // It may never have existed.
  }
}

/**
 * Test files run concurrently. Start the search at the PID, so files that start simultaneously also pick different
 * subnets.
 */
function unusedSubnet(): string {
  const interfaces = Object.values(networkInterfaces()).flat()
  for (let offset = 0; offset < 256; offset++) {
    const subnet = `${TEST_NETWORKS}${(process.pid + offset) % 256}`
    if (!interfaces.some((info) => info?.address.startsWith(`${subnet}.`))) return subnet
  }
  throw new Error(`all subnets of ${TEST_NETWORKS}0.0/16 are in use: delete the namespaces of earlier runs`)
}

export class Namespaces {
  readonly #count: number
  /** Interface names are limited to 15 characters. */
  readonly #prefix: string
  readonly #subnet: string
  readonly #private: string[] = []

  /** Throws, after cleaning up, if namespaces cannot be created on this machine. */
  constructor(count: number) {
    this.#count = count
    this.#prefix = `hc${process.pid.toString(36)}`
    this.#subnet = unusedSubnet()
    try {
      this.#create()
    } catch (error) {
      this.remove()
      throw error
    }
  }

  /** Where node `index` of a mesh runs. */
  place(index: number): NodeLocation {
    const inside = ['netns', 'exec', this.#name(index)]
    return {
      host: this.#address(index),
      launch: (command, argv) => ['ip', [...inside, command, ...argv]],
    }
  }

  /** Drops this fraction of the packets that each node receives from other nodes. */
  dropPackets(fraction: number): void {
    for (let index = 0; index < this.#count; index++) {
      const chance = ['-m', 'statistic', '--mode', 'random', '--probability', String(fraction)]
      this.#drop(index, '!', '-s', this.observer, ...chance)
    }
  }

  /** Drops packets from node `from` to node `to`. */
  cutOneWay(to: number, from: number): void {
    this.#drop(to, '-s', this.#address(from))
  }

  /** Drops packets between two nodes in both directions. */
  cut(a: number, b: number): void {
    this.cutOneWay(a, b)
    this.cutOneWay(b, a)
  }

  /** Drops all packets between the two sides. */
  partition(one: readonly number[], other: readonly number[]): void {
    for (const a of one) for (const b of other) this.cut(a, b)
  }

  /** Machine `index` forwards these ports to other machines, as a host does for its containers. */
  mapPorts(index: number, ports: readonly (readonly [port: number, to: number, toPort: number])[]): void {
    this.#runIn(index, 'sysctl', '-qw', 'net.ipv4.ip_forward=1')
    for (const [port, to, toPort] of ports) {
      const target = ['-j', 'DNAT', '--to-destination', `${this.#address(to)}:${toPort}`]
      this.#runIn(index, ...PREROUTING, '-p', 'tcp', '--dport', String(port), ...target)
    }
    this.#runIn(index, 'iptables', '-t', 'nat', '-A', 'POSTROUTING', '-j', 'MASQUERADE')
  }

  /**
   * Turns machine `index` into a NAT router that passes only outgoing TCP and the test's connections. Returns the host
   * behind it.
   */
  behindNat(index: number): NodeLocation {
    const inner = `${this.#name(index)}p`
    run('ip', 'netns', 'add', inner)
    this.#private.push(inner)
    this.#runIn(index, 'ip', 'link', 'add', 'lan', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', inner)
    this.#bringUp(['-n', this.#name(index)], 'lan', GATEWAY)
    this.#bringUp(['-n', inner], 'eth0', PRIVATE_HOST)
    run('ip', '-n', inner, 'link', 'set', 'lo', 'up')
    run('ip', '-n', inner, 'route', 'add', 'default', 'via', GATEWAY)
    this.mapPorts(index, [])
    this.#runIn(index, ...PREROUTING, '-s', this.observer, '-j', 'DNAT', '--to-destination', PRIVATE_HOST)
    this.#runIn(index, 'iptables', '-A', 'FORWARD', '-p', 'udp', '-j', 'DROP')
    return {
      host: this.#address(index),
      bind: PRIVATE_HOST,
      launch: (command, argv) => ['ip', ['netns', 'exec', inner, command, ...argv]],
    }
  }

  /**
   * Makes router `index` silently drop all further packets of its current outgoing connections. Returns the number of
   * connections.
   */
  dropMappings(index: number): number {
    const outgoing = ['state', 'established', 'dst', `${this.#subnet}.0/${PREFIX_BITS}`]
    const lines = run('ip', 'netns', 'exec', `${this.#name(index)}p`, 'ss', '-Htn', ...outgoing)
    const ports = [...lines.matchAll(new RegExp(`${PRIVATE_HOST}:(\\d+)`, 'g'))].map(([, port]) => port!)
    for (const port of ports) {
      for (const end of ['--sport', '--dport'])
        this.#runIn(index, 'iptables', '-A', 'FORWARD', '-p', 'tcp', end, port, '-j', 'DROP')
    }
    return ports.length
  }

  /** The test can reach the node only through mapped ports. */
  hideFromTest(index: number): void {
    this.#drop(index, '-s', this.observer)
  }

  /** Ends all packet loss and cuts. */
  heal(): void {
    for (let index = 0; index < this.#count; index++) this.#runIn(index, 'iptables', '-F', 'INPUT')
  }

  remove(): void {
    attempt('ip', 'link', 'del', `${this.#prefix}o`)
    for (let index = 0; index < this.#count; index++) attempt('ip', 'netns', 'del', this.#name(index))
    for (const name of [...this.#private, this.#switch]) attempt('ip', 'netns', 'del', name)
  }

  get #switch(): string {
    return `${this.#prefix}sw`
  }

  /** The address at which nodes in the namespaces reach this machine. */
  get observer(): string {
    return `${this.#subnet}.${OBSERVER}`
  }

  #name(index: number): string {
    return `${this.#prefix}n${index + 1}`
  }

  #address(index: number): string {
    return `${this.#subnet}.${index + 1}`
  }

  #runIn(index: number, ...args: readonly string[]): void {
    run('ip', 'netns', 'exec', this.#name(index), ...args)
  }

  #drop(index: number, ...match: readonly string[]): void {
    this.#runIn(index, 'iptables', '-A', 'INPUT', ...match, '-j', 'DROP')
  }

  #create(): void {
    run('ip', 'netns', 'add', this.#switch)
    run('ip', '-n', this.#switch, 'link', 'add', 'br0', 'type', 'bridge')
    run('ip', '-n', this.#switch, 'link', 'set', 'br0', 'up')
    for (let index = 0; index < this.#count; index++) {
      const name = this.#name(index)
      run('ip', 'netns', 'add', name)
      this.#attachToBridge(`${name}s`, ['netns', name])
      this.#bringUp(['-n', name], 'eth0', this.#address(index))
      run('ip', '-n', name, 'link', 'set', 'lo', 'up')
      // Fail early if the iptables filter table is unavailable.
      this.#runIn(index, 'iptables', '-F', 'INPUT')
    }
    this.#attachToBridge(`${this.#prefix}s`, [])
    this.#bringUp([], `${this.#prefix}o`, this.observer)
  }

  /** Creates a veth pair from the bridge to `eth0` in the given namespace, or to an interface on the host. */
  #attachToBridge(bridgeEnd: string, inside: readonly string[]): void {
    const farEnd = inside.length === 0 ? `${this.#prefix}o` : 'eth0'
    const far = ['peer', 'name', farEnd, ...inside]
    run('ip', 'link', 'add', bridgeEnd, 'netns', this.#switch, 'type', 'veth', ...far)
    run('ip', '-n', this.#switch, 'link', 'set', bridgeEnd, 'master', 'br0', 'up')
  }

  #bringUp(where: readonly string[], name: string, address: string): void {
    run('ip', ...where, 'addr', 'add', `${address}/${PREFIX_BITS}`, 'dev', name)
    run('ip', ...where, 'link', 'set', name, 'up')
  }
}

/** Skips the test with a message and returns undefined if namespaces cannot be created. */
export function namespacesFor(context: TestContext, count: number): Namespaces | undefined {
  try {
    return new Namespaces(count)
  } catch (error) {
    const reason = (error as Error).message.trim().split('\n').at(-1)
    context.skip(`SKIPPED: no network namespaces here (root, iproute2 and iptables are needed): ${reason}`)
    return undefined
  }
}
