/*
 * Simulates outages after which a machine does not return, and no operator steps in.
 *
 *   membership changes -> diverging copies -> outage -> restart without a machine -> resumed? -> maybe again
 *
 * majority-oracle.ts says whether the mesh must resume or must wait, and the workload checks that nothing is lost
 * either way. Machines that were lost earlier come back with their old disks at the worst moment: while another one is
 * missing. Disks are never restored undetectably, which the majority rule excludes.
 */
import { logName, ManifestCopies } from '../../../src/disk/manifest.ts'
import { RecordReader } from '../../../src/disk/records.ts'
import { SyncMark } from '../../../src/disk/sync-mark.ts'
import { SERVING } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { type DiskImage, withFlippedBit } from '../../support/simulated-disk.ts'
import { SimulatedRandom } from '../../support/simulated-random.ts'
import { type Expectation, MajorityOracle } from '../checkers/majority-oracle.ts'
import type { DataClient } from '../harness/data-client.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import { drawPlacement } from '../harness/run-configuration.ts'
import { pick } from './bank-accounts.ts'
import { ColdKeys } from './cold-keys.ts'
import { type AddClient, type RunOptions, type RunReport, runData } from './data.ts'
import { SHORT_RETENTION } from './forgetting.ts'

/** Yields the milliseconds to wait. */
type Steps = Generator<number, void>

const SETUP_SALT = -21
const CHANGES = [
  'join',
  'join',
  'leave',
  'replace',
  'shrink',
  'restart',
  'restart',
  'switch',
  'factor',
] as const
const MACHINES_MAX = 7
const DRAIN_TIMEOUT_MS = 5000
/** From the last start, after all nodes were down. */
const RESUME_MS = 20_000
/** Nodes that kept running must first agree to remove the missing ones, and each restart delays that decision. */
const RESUME_WITH_SURVIVORS_MS = 45_000
/** Until its links time out, a primary that kept running looks as if it had resumed. */
const LINKS_TIME_OUT_MS = 3000
const SETTLE_MS = 90_000
/** Time by which tombstones are purged under SHORT_RETENTION. */
const PURGE_MS = 200_000

export function runLostMachines(options: RunOptions): RunReport {
  const rng = new SimulatedRandom(options.seed, SETUP_SALT)
  const hasFlushes = rng.chance(0.15)
  const keys = new ColdKeys(['transaction', 'change'], false, 0)
  return runData(
    {
      ...options,
      isPersistent: true,
      hasSameSeeds: true,
      placement: options.placement ?? drawPlacement(options.seed, 0.5),
      directives: { ...SHORT_RETENTION, ...(rng.chance(0.3) && { 'auto-aof-rewrite-min-size': '4000' }) },
      createInjector: (mesh, addClient) => new LostMachines(mesh, addClient, keys, hasFlushes),
    },
    keys,
  )
}

class LostMachines {
  readonly log: string[] = []
  isBusy = true
  readonly #mesh: DataMesh
  readonly #addClient: AddClient
  readonly #keys: ColdKeys
  readonly #hasFlushes: boolean
  readonly #oracle: MajorityOracle
  readonly #clients: DataClient[] = []
  /** By node number. */
  readonly #ids: string[]
  /** The machines that are off, and those whose disks were spoiled since the mesh last settled. */
  readonly #lost = new Set<number>()
  readonly #spoiled = new Set<number>()
  /** The machines that lost power during a drain, since the mesh last settled. */
  readonly #interruptedDrains = new Set<number>()
  /** Each was taken before a restart of its node, so the peers can tell that it is old. */
  readonly #backups = new Map<number, DiskImage>()

  constructor(mesh: DataMesh, addClient: AddClient, keys: ColdKeys, hasFlushes: boolean) {
    this.#mesh = mesh
    this.#addClient = addClient
    this.#keys = keys
    this.#hasFlushes = hasFlushes
    this.#oracle = new MajorityOracle(mesh)
    this.#ids = mesh.up.map((node) => node.mesh.settings.id)
    const steps = this.#run()
    const step = (): void => {
      const { done, value } = steps.next()
      if (done) this.isBusy = false
      else mesh.world.at(mesh.world.nowMs + value, step)
    }
    step()
  }

  end(): void {
    for (const client of this.#clients.splice(0)) client.isStopped = true
  }

  get #rng() {
    return this.#mesh.world.rng
  }

  get #running(): number[] {
    return [...this.#mesh.addresses.keys()].filter((number) => this.#mesh.isUp(number))
  }

  /** Whether every slot has a primary that accepts writes. That needs no member list. */
  get #hasResumed(): boolean {
    const nodes = this.#mesh.up.map(({ mesh }) => mesh)
    return nodes[0]!.roles.roles.every((_, slot) =>
      nodes.some(({ roles }) => roles.roles[slot] === SERVING && !roles.isWritePaused(slot)),
    )
  }

  #pick<Item>(...items: Item[]): Item {
    return pick(items, () => this.#rng.random())
  }

  #logEvent(text: string, numbers: Iterable<number> = []): void {
    this.log.push([this.#mesh.world.nowMs.toFixed(0), text, ...Array.from(numbers, nameOf)].join(' '))
  }

  *#until(condition: () => boolean, limitMs: number, everyMs = 100): Steps {
    for (let ms = 0; ms < limitMs && !condition(); ms += everyMs) yield everyMs
  }

  *#run(): Steps {
    const rng = this.#rng
    yield* this.#settle()
    if (rng.chance(0.1)) yield* this.#drainMajority()
    for (let left = this.#pick(0, 1, 1, 1, 2, 3); left > 0; left--) {
      yield* this.#change(this.#pick(...CHANGES))
      if (left === 1 && !rng.chance(0.4)) break
      // A machine that may return with its disk keeps its vote until it is replaced (rule 6 of reconfiguration.ts). So losses add
      // up although the mesh settles between them, and a mesh that has lost two of four voters must wait for them.
      if (this.#oracle.hasLostMajority) this.#start([...this.#lost])
      yield* this.#settle()
    }
    for (let left = this.#pick(1, 1, 2); left > 0; left--) {
      // With only two machines in all, there would be nothing to decide.
      if (this.#mesh.size + this.#lost.size < 3) yield* this.#change('join')
      yield* this.#outage()
      if (left > 1 && (this.#spoiled.size > 0 || rng.chance(0.5))) yield* this.#settle()
    }
    if (rng.chance(0.6)) return
    if (rng.chance(0.1)) {
      this.#logEvent('tombstones grow old')
      yield PURGE_MS
    }
    this.#start([...this.#lost])
  }

  *#settle(): Steps {
    const mesh = this.#mesh
    let unstableMs = mesh.world.nowMs
    const isSettled = (): boolean => {
      const areAgreed = mesh.up.every(
        ({ mesh: { members } }) => members.isUp && members.agreed.size === mesh.size,
      )
      if (!areAgreed || !mesh.isStable) unstableMs = mesh.world.nowMs
      return mesh.world.nowMs - unstableMs >= 1000
    }
    yield* this.#until(isSettled, SETTLE_MS)
    if (!isSettled()) throw new Error(`the mesh has not settled: ${mesh.describe()}`)
    this.#logEvent('settled')
    this.#oracle.onSettled()
    this.#spoiled.clear()
    this.#interruptedDrains.clear()
    this.#burst()
    yield 100
  }

  /** Begins a change, and returns around the time at which it takes effect. */
  *#change(kind: (typeof CHANGES)[number]): Steps {
    const mesh = this.#mesh
    const number = this.#pick(...this.#running)
    const { members, roles } = mesh.nodes[number]!.mesh
    const placements = new Set(mesh.up.map((node) => node.mesh.placement.fingerprint))
    if (kind === 'join' || mesh.size < 3) this.#join(this.#pick(1, 1, 2))
    else {
      this.#logEvent(kind, [number])
      if (kind === 'leave') mesh.leave(number, SETTLE_MS)
      else if (kind === 'factor') members.setReplicationFactor(members.replicationFactor === 3 ? 5 : 3)
      else if (kind === 'switch')
        this.#send(number, 1, () => [
          'MESH',
          'PLACEMENT',
          roles.isSinglePrimary ? 'sharded' : 'single-primary',
        ])
      else this.#powerOff([number])
      if (kind === 'replace') this.#join(1)
      if (kind === 'restart') {
        this.#backups.set(number, mesh.disks[number]!.image)
        this.#start([number])
      }
    }
    const hasNewOwners = (): boolean =>
      mesh.up.some((node) => node.mesh.members.isUp && !placements.has(node.mesh.placement.fingerprint))
    yield* this.#until(hasNewOwners, kind === 'replace' || kind === 'shrink' ? 20_000 : 3000, 10)
    yield this.#rng.between(0, this.#pick(0, 100, 500, 2000))
  }

  /** Drains a majority at once, with disks that may hang, and restarts it while all other machines are off. */
  *#drainMajority(): Steps {
    const [mesh, rng] = [this.#mesh, this.#rng]
    const drained = this.#running
    while (2 * (drained.length - 1) > mesh.size) drained.splice(rng.below(drained.length), 1)
    // A drain that times out abandons the keys that no other node has.
    const mayHang = mesh.up.every((node) => node.mesh.roles.ownsAll)
    yield 1000
    this.#logEvent('drain', drained)
    for (const number of drained) mesh.leave(number, mayHang ? DRAIN_TIMEOUT_MS : SETTLE_MS)
    for (const number of drained.filter(() => mayHang && rng.chance(0.8))) {
      if (rng.chance(0.5)) yield rng.between(0, this.#pick(3, 30))
      this.#logEvent('hang', [number])
      mesh.disks[number]!.impair('hung')
    }
    yield* this.#until(() => !drained.some((number) => mesh.isUp(number)), SETTLE_MS)
    this.#burst()
    yield 1000
    this.#powerOff(this.#running)
    this.end()
    for (const number of drained) {
      mesh.disks[number]!.losePower()
      mesh.disks[number]!.recover()
    }
    this.#start(drained)
    // They may resume only if the others did not continue without them, which the reads verify.
    yield* this.#check(() => 'either', RESUME_MS)
    this.#start([...this.#lost])
    yield* this.#settle()
  }

  #join(count: number): void {
    const mesh = this.#mesh
    for (let left = count; left > 0 && mesh.addresses.length < MACHINES_MAX; left--) {
      const number = mesh.addNode()
      this.#ids[number] = mesh.nodes[number]!.mesh.settings.id
      this.#logEvent('join', [number])
    }
  }

  /** Leaves committed writes that one node lacks, or uncommitted ones that only one node has. */
  *#diverge(number: number): Steps {
    const [mesh, rng] = [this.#mesh, this.#rng]
    const fault = this.#pick('isolate', 'isolate', 'hang', 'slow', 'no fault at')
    this.#logEvent(fault, [number])
    if (fault === 'isolate') mesh.isolate(mesh.addresses[number]!, true)
    else if (fault === 'hang') mesh.disks[number]!.hangsAt = /^log/
    else if (fault === 'slow') mesh.disks[number]!.syncMsMax = 200
    if (this.#hasFlushes) this.#send(this.#pick(...this.#running), 1, () => ['FLUSHALL', 'SYNC'])
    this.#burst()
    yield rng.between(5, this.#pick(40, 300, 300, 3000))
  }

  *#outage(): Steps {
    const [mesh, rng] = [this.#mesh, this.#rng]
    const wasSettled = this.log.at(-1)!.endsWith('settled')
    const diverging = this.#pick(...this.#running)
    yield* this.#diverge(diverging)
    const running = this.#running
    const missing = new Set([this.#pick(...running)])
    if (running.length > 3 && rng.chance(0.3)) missing.add(this.#pick(...running))
    const others = running.filter((number) => !missing.has(number))
    // At least one node restarts. Otherwise this would be an ordinary failover.
    const restarted = others.find((number) => this.#backups.has(number)) ?? this.#pick(...others)
    const survivorShare = this.#pick(0, 0, 0.7)
    const survivors = others.filter(
      (number) => number !== restarted && mesh.isActive(number) && rng.chance(survivorShare),
    )
    const stale = [...this.#lost].filter(() => rng.chance(0.7))
    this.#powerOff(running.filter((number) => !survivors.includes(number)))
    this.end()
    mesh.isolate(mesh.addresses[diverging]!, false)
    mesh.disks[diverging]!.recover()
    if (wasSettled && this.#oracle.isSteady && rng.chance(this.#backups.has(restarted) ? 0.9 : 0.3))
      this.#spoil(restarted)
    const intact = [...others, ...stale].filter(
      (number) => !this.#spoiled.has(number) && this.#hasJoined(number),
    )
    const idOf = (number: number): string => this.#ids[number]!
    const expectation = this.#oracle.expect(
      intact.map(idOf),
      Array.from(missing, idOf),
      Array.from(this.#interruptedDrains, idOf),
    )
    for (const number of [...stale, ...others].filter((each) => !mesh.isUp(each))) {
      yield rng.between(1, this.#pick(50, 50, 50, 1500, 1500, 14_000))
      this.#start([number])
    }
    if (survivors.length > 0) yield LINKS_TIME_OUT_MS
    yield* this.#check(expectation, survivors.length > 0 ? RESUME_WITH_SURVIVORS_MS : RESUME_MS)
  }

  *#check(expectation: () => Expectation, limitMs: number): Steps {
    this.#logEvent(`expected: ${expectation()}, without`, this.#lost)
    yield* this.#until(() => this.#hasResumed, limitMs)
    const outcome = this.#hasResumed ? 'resume' : 'wait'
    this.#logEvent(`outcome: ${outcome}`)
    if (expectation() !== 'either' && outcome !== expectation())
      throw new Error(`the mesh was expected to ${expectation()}: ${this.#mesh.describe()}`)
    this.#burst(this.#keys.read)
    yield 100
    this.#burst()
    yield this.#rng.between(10, 300)
    if (outcome === 'resume') return
    this.#start([...this.#lost])
    yield* this.#settle()
  }

  /** The disk of a node that lost power before it had stored any membership may be as good as empty. */
  #hasJoined(number: number): boolean {
    return Boolean(new ManifestCopies(this.#mesh.disks[number]!.directory(() => {})).current?.roll)
  }

  /** Truncates or zeroes the log, starting before the sync mark. Returns false if the last log starts after it. */
  #loseEndOfLog(number: number): boolean {
    const disk = this.#mesh.disks[number]!
    const directory = disk.directory(() => {})
    const { logs, salt } = new ManifestCopies(directory).current!
    const name = logName(logs.at(-1)!)
    const { lsn } = new SyncMark(directory, salt)
    const reader = new RecordReader(directory.open(name)!, name, salt)
    let markedPosition = 0
    while (reader.next() && reader.number < lsn) markedPosition = reader.position
    if (markedPosition === 0) return false
    const position = this.#pick(markedPosition, this.#rng.below(markedPosition))
    const log = disk.image.get(name)!
    const damaged = this.#rng.chance(0.5) ? log.subarray(0, position) : log.fill(0, position)
    disk.image = new Map(disk.image).set(name, damaged)
    this.#logEvent('a log without its end at', [number])
    return true
  }

  #spoil(number: number): void {
    this.#spoiled.add(number)
    if (this.#rng.chance(0.35) && this.#loseEndOfLog(number)) return
    const disk = this.#mesh.disks[number]!
    const { image } = disk
    const backup = this.#backups.get(number)
    const isCorrupt = image.has('log.1') && !image.has('log.2') && this.#rng.chance(0.5)
    this.#logEvent(backup ? 'an old backup at' : `${isCorrupt ? 'a corrupt' : 'an empty'} disk at`, [number])
    disk.image = backup ?? (isCorrupt ? withFlippedBit(image, 'log.1', 0) : new Map())
  }

  #powerOff(numbers: readonly number[]): void {
    this.#logEvent('power of', numbers)
    for (const number of numbers) {
      if (this.#mesh.isUp(number) && !this.#mesh.isActive(number)) this.#interruptedDrains.add(number)
      this.#mesh.abandon(number)
      this.#lost.add(number)
    }
  }

  #start(numbers: readonly number[]): void {
    this.#logEvent('start', numbers)
    for (const number of numbers) {
      this.#lost.delete(number)
      this.#mesh.start(number)
    }
  }

  /** Sends a few requests to each node. */
  #burst(next = this.#keys.next): void {
    const running = this.#running
    for (let count = 0; count < MACHINES_MAX; count++) this.#send(running[count % running.length]!, 3, next)
  }

  #send(number: number, count: number, next: ColdKeys['next']): void {
    let left = count
    const client = this.#addClient({
      addresses: [this.#mesh.addresses[number]!],
      readLevel: 'quorum',
      thinkMsMin: 0,
      thinkMsMax: 6,
      pipeline: 1,
      next: (random) => {
        client.isStopped = --left === 0
        return next(random)
      },
    })
    this.#clients.push(client)
  }
}
