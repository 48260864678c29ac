/*
 * Gives each mesh node its own network namespace and address. A bridge in a separate namespace connects them, and the
 * test has its own link to that bridge. iptables drops packets and cuts links, and delay-packets.py adds latency.
 *
 * Because the kernel drops the packets, results do not depend on our own fault injection. Packet loss and cuts never
 * affect the test's link. Deleting the namespaces cleans up everything. Requires root, iproute2 and iptables.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { networkInterfaces } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import type { NodeLocation } from '../../support/mesh-processes.ts'
import { ROOT } from '../../support/repository.ts'

/** Addresses reserved for network tests (RFC 2544). This machine has them only while such a test runs. */
export const TEST_NETWORKS = '198.18.'
const OBSERVER = 254
const PREFIX_BITS = 24
/** The private network behind each NAT router. All use the same addresses, like the sandboxes of a serverless platform. */
const [GATEWAY, PRIVATE_HOST] = ['10.99.0.1', '10.99.0.2']
const PREROUTING = ['iptables', '-t', 'nat', '-A', 'PREROUTING']
const DELAY_SCRIPT = path.join(ROOT, 'test/system/namespaces/delay-packets.py')
/** With jumbo frames and a long queue, the script keeps up with bulk transfers and drops nothing. */
const DELAY_DEVICE_OPTIONS = ['mtu', '9000', 'txqueuelen', '10000']

interface DelayedHost {
  /** Undefined for the test's own namespace. */
  readonly namespace?: string
  readonly device: string
  readonly address: string
  readonly positionMs: number
}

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
  #delayProcess: ChildProcess | undefined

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

  /**
   * Places the machines on a line, so that the round trip between two of them is the difference of their positions:
   * `[0, 1, 2, 80]` is three zones and another continent. Every IP packet is delayed, so TCP handshakes and windows have
   * their real cost. The test reaches every machine without delay, unless it has a position too. Call this once, before
   * starting any node. `baseMs` is added to every round trip. Requires python3 and /dev/net/tun.
   */
  async delayPackets(positionsMs: readonly number[], testPositionMs?: number, baseMs = 0): Promise<void> {
    const hosts = positionsMs.map((positionMs, index): DelayedHost => {
      const namespace = this.#name(index)
      return { namespace, device: `${namespace}d`, address: this.#address(index), positionMs }
    })
    if (testPositionMs !== undefined)
      hosts.push({ device: `${this.#prefix}od`, address: this.observer, positionMs: testPositionMs })
    const argv = hosts.map(({ address, device, positionMs }) => `${device},${address},${positionMs}`)
    const child = spawn('python3', [DELAY_SCRIPT, String(baseMs), ...argv])
    this.#delayProcess = child
    await new Promise((resolve, reject) => {
      let errors = ''
      child.stderr.on('data', (chunk) => (errors += chunk))
      child.stdout.once('data', resolve)
      child.once('error', reject)
      child.once('close', () => reject(new Error(`cannot delay packets: ${errors}`)))
    })
    for (const { address, device, namespace, positionMs } of hosts) {
      const where = namespace === undefined ? [] : ['-n', namespace]
      if (namespace !== undefined) run('ip', 'link', 'set', device, 'netns', namespace)
      run('ip', ...where, 'link', 'set', device, ...DELAY_DEVICE_OPTIONS, 'up')
      for (const other of hosts.filter(
        (host) => host.address !== address && (baseMs > 0 || host.positionMs !== positionMs),
      ))
        run('ip', ...where, 'route', 'add', other.address, 'dev', device, 'src', address)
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

  /** The machine falls silent, also for the test. Its peers get neither a FIN nor an RST when its processes end. */
  unplug(index: number): void {
    run('ip', '-n', this.#switch, 'link', 'del', `${this.#name(index)}s`)
  }

  /** Gives the address of an unplugged machine to a new one, which knows nothing of the old connections. */
  replaceMachine(index: number): void {
    run('ip', 'netns', 'del', this.#name(index))
    this.#createMachine(index)
  }

  /** Ends all packet loss and cuts. */
  heal(): void {
    for (let index = 0; index < this.#count; index++) this.#runIn(index, 'iptables', '-F', 'INPUT')
  }

  remove(): void {
    this.#delayProcess?.kill('SIGKILL')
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
    for (let index = 0; index < this.#count; index++) this.#createMachine(index)
    this.#attachToBridge(`${this.#prefix}s`, [])
    this.#bringUp([], `${this.#prefix}o`, this.observer)
  }

  #createMachine(index: number): void {
    const name = this.#name(index)
    // A replacement gets the same MAC address, or the ARP caches would hide it for half a minute.
    const mac = `02:00:00:00:00:${index.toString(16).padStart(2, '0')}`
    run('ip', 'netns', 'add', name)
    this.#attachToBridge(`${name}s`, ['address', mac, 'netns', name])
    this.#bringUp(['-n', name], 'eth0', this.#address(index))
    run('ip', '-n', name, 'link', 'set', 'lo', 'up')
    // Fail early if the iptables filter table is unavailable.
    this.#runIn(index, 'iptables', '-F', 'INPUT')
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

/** Like `namespacesFor`, with one machine at each position. See `Namespaces.delayPackets`. */
export async function distantNamespacesFor(
  context: TestContext,
  positionsMs: readonly number[],
  testPositionMs?: number,
): Promise<Namespaces | undefined> {
  const network = namespacesFor(context, positionsMs.length)
  try {
    await network?.delayPackets(positionsMs, testPositionMs)
    return network
  } catch (error) {
    network?.remove()
    const reason = (error as Error).message.trim().split('\n').at(-1)
    context.skip(`SKIPPED: packets cannot be delayed here (python3 and /dev/net/tun are needed): ${reason}`)
    return undefined
  }
}
