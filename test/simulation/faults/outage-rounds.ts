/*
 * Injects rounds of closely spaced faults, because a durability bug usually needs several faults in a specific order.
 *
 *   hazards -> request burst -> crashes, maybe a lost disk -> restarts, some late -> maybe stabilize -> next round
 *
 * Each seed uses only a few hazards (outage-themes.ts). Clients are idle between bursts, so waiting is cheap to
 * simulate.
 */
import { SERVING } from '../../../src/mesh/replication/roles/slot-roles.ts'
import { DISK_FAULTS, type DiskImage } from '../../support/simulated-disk.ts'
import type { DataClient } from '../harness/data-client.ts'
import { type DataMesh, nameOf } from '../harness/data-mesh.ts'
import { pick } from '../workloads/bank-accounts.ts'
import type { ColdKeys } from '../workloads/cold-keys.ts'
import type { AddClient } from '../workloads/data.ts'
import { HAZARDS, type Hazard, type Theme } from './outage-themes.ts'
import { acceptEmptyDisks, damageDisk, excludeFromMajorities, isFullyRecovered } from './power-losses.ts'

/** Yields the milliseconds to wait. */
type Steps = Generator<number, void>

/** Hazards that may be added to any theme. */
const EXTRAS: readonly Hazard[] = ['snapshot', 'slow', 'hang', 'isolate', 'lag', 'domino', 'bad disk']
const ROUNDS = 3
const LAG_MS = 35
/** Time for peers to redial a killed node and detect that it has exited. */
const REDIAL_MS = 110
/** After the redial: the time to elect a successor, fence the old primary and resend its in-doubt writes. */
const FAILOVER_MS = 200
const NODES_MAX = 6
/** Time by which tombstones are purged under SHORT_RETENTION. */
const PURGE_MS = 62_000

export class OutageRounds {
  readonly log: string[] = []
  isBusy = true
  readonly #mesh: DataMesh
  readonly #addClient: AddClient
  readonly #keys: ColdKeys
  readonly #hazards: Set<Hazard>
  readonly #clients: DataClient[] = []
  #backups: DiskImage[] | undefined
  #mayDamageDisk = false

  constructor(mesh: DataMesh, addClient: AddClient, keys: ColdKeys, theme: Theme) {
    this.#mesh = mesh
    this.#addClient = addClient
    this.#keys = keys
    this.#hazards = new Set([...theme.hazards, ...EXTRAS.filter(() => this.#rng.chance(0.12))])
    // With everysec, a hung fsync would extend the one-second loss window.
    if (theme.isEverysec) for (const hazard of ['hang', 'bad disk'] as const) this.#hazards.delete(hazard)
    const steps = this.#rounds()
    const step = (): void => {
      const { done, value } = steps.next()
      if (done) this.isBusy = false
      else mesh.world.at(mesh.world.nowMs + value, step)
    }
    step()
  }

  end(): void {
    this.#stopClients()
    acceptEmptyDisks(this.#mesh, this.#logEvent)
  }

  get #rng() {
    return this.#mesh.world.rng
  }

  get #numbers(): number[] {
    return [...this.#mesh.addresses.keys()]
  }

  #pick<Item>(...items: Item[]): Item {
    return pick(items, () => this.#rng.random())
  }

  readonly #logEvent = (text: string, numbers: readonly number[] = []): void => {
    this.log.push([this.#mesh.world.nowMs.toFixed(0), text, ...numbers.map(nameOf)].join(' '))
  };

  *#until(condition: () => boolean, limitMs: number, everyMs = 50): Steps {
    for (let ms = 0; ms < limitMs && !condition(); ms += everyMs) yield everyMs
  }

  /** Waits until just after a random disk write, sync or directory change. */
  *#untilStep(number: number): Steps {
    const disk = this.#mesh.disks[number]!
    let left = 1 + this.#rng.below(30)
    disk.onStep = () => left--
    yield* this.#until(() => left <= 0, 40, 0.2)
    disk.onStep = undefined
  }

  *#rounds(): Steps {
    for (let round = 0; round < ROUNDS; round++) {
      if (round === 0 || this.#rng.chance(0.8)) yield* this.#settle()
      else yield this.#rng.between(0, 1500)
      const primary = this.#mesh.nodes.findIndex((node) => node!.mesh.roles.roles[0] === SERVING)
      const victim =
        primary >= 0 && this.#rng.chance(this.#hazards.has('domino') ? 0.9 : 0.3)
          ? primary
          : this.#pick(...this.#numbers)
      const hazards = HAZARDS.filter(
        (hazard) => this.#hazards.has(hazard) && this.#rng.chance(0.9 - 0.15 * round),
      )
      for (const hazard of hazards) yield* this.#begin(hazard, victim)
      this.#burst()
      if (hazards.includes('domino') || this.#rng.chance(0.15)) yield* this.#untilStep(victim)
      else yield this.#rng.between(5, this.#pick(60, 300, 300, 2500))
      yield* this.#outage(victim, hazards)
    }
  }

  /**
   * Waits for full recovery, which is required before another disk may be lost. Meshes that started with fewer than
   * three nodes never lose one: a node without seeds would bootstrap a second mesh.
   */
  *#settle(): Steps {
    const mesh = this.#mesh
    yield* this.#until(() => isFullyRecovered(mesh), 20_000)
    if (!isFullyRecovered(mesh)) return
    this.#burst()
    yield 100
    this.#mayDamageDisk = mesh.options.size >= 3
    this.#backups ??= mesh.disks.map(({ image }) => image)
  }

  *#begin(hazard: Hazard, victim: number): Steps {
    const [mesh, rng] = [this.#mesh, this.#rng]
    const others = this.#numbers.filter((number) => number !== victim && rng.chance(0.85))
    const targets = others.length === 0 ? [victim] : others
    if (hazard === 'purge') {
      this.#logEvent('tombstones grow old')
      this.#hazards.delete(hazard)
      this.#burst()
      yield PURGE_MS
      // The deletes stay in the WAL until the next snapshot.
      for (const node of mesh.up) node.save()
      yield 300
    } else if (hazard === 'snapshot') {
      this.#logEvent('snapshots begin')
      for (const node of mesh.up) node.save()
    } else if (hazard === 'slow') this.#slowDown(targets)
    else if (hazard === 'bad disk') yield* this.#impair(this.#pick(...this.#numbers))
    else if (hazard === 'hang') {
      const names = rng.chance(this.#hazards.has('join') ? 0.7 : 0.1) ? /^manifest/ : this.#pick(/^log/, /./)
      this.#logEvent(`syncs of ${names} hang at`, targets)
      for (const number of targets) mesh.disks[number]!.hangsAt = names
    } else if (hazard === 'join') {
      for (let left = this.#pick(1, 3, 4, 5); left > 0 && mesh.size < NODES_MAX; left--) {
        const number = mesh.addNode()
        this.#logEvent('join', [number])
      }
      yield* this.#until(() => mesh.up.every((node) => node.mesh.members.isUp), 5000, 2)
      yield this.#pick(0, this.#hazards.has('hang') ? 8000 : 0, 1000)
    } else if (hazard === 'flush') {
      this.#logEvent('FLUSHALL at', [victim])
      this.#send(mesh.addresses[victim]!, 1, () => ['FLUSHALL', 'SYNC'])
      yield rng.between(0, 30)
    } else if (hazard === 'lag') {
      this.#logEvent('late frames from', [victim])
      const { addresses, world } = mesh
      for (const to of addresses) {
        world.setLink(addresses[victim]!, to, { latencyMsMin: LAG_MS, latencyMsMax: LAG_MS, lossRate: 0 })
        world.at(world.nowMs + LAG_MS, () => world.clearLink(addresses[victim]!, to))
      }
    } else if (hazard === 'isolate') {
      this.#logEvent('isolate', [victim])
      mesh.isolate(mesh.addresses[victim]!, true)
    }
  }

  /** Ends at a random point of the node's withdrawal or of its return. */
  *#impair(number: number): Steps {
    const [disk, fault] = [this.#mesh.disks[number]!, this.#pick(...DISK_FAULTS)]
    this.#logEvent(`a ${fault} disk at`, [number])
    disk.impair(fault)
    this.#burst()
    yield this.#rng.between(1200, 2500)
    if (this.#rng.chance(0.5)) return
    this.#burst()
    yield 500
    this.#logEvent('the disk recovers at', [number])
    disk.recover()
    yield this.#rng.between(0, 7000)
  }

  #slowDown(numbers: readonly number[]): void {
    this.#logEvent('slow disks at', numbers)
    for (const number of numbers) this.#mesh.disks[number]!.syncMsMax = 200
  }

  *#outage(victim: number, hazards: readonly Hazard[]): Steps {
    const [mesh, rng] = [this.#mesh, this.#rng]
    const isDomino = hazards.includes('domino')
    const share = isDomino
      ? 0
      : this.#pick(0, 1, ...(hazards.includes('isolate') ? [0] : [0.5, 1, 1, 1, 1, 1]))
    const rest = this.#numbers.filter((number) => number !== victim)
    const second = isDomino ? this.#pick(...rest) : undefined
    const others = rest.filter((number) => number === second || rng.chance(share))
    const crashed = [victim, ...others]
    const isPowerLost = rng.chance(share === 1 ? 0.95 : 0.2)
    for (const number of crashed) {
      this.#logEvent(isPowerLost ? 'power of' : 'kill', [number])
      mesh.wires.dropUnsent(mesh.world.processAt(mesh.addresses[number]!))
      mesh.crash(number, isPowerLost)
      if (isDomino) yield this.#pick(0, REDIAL_MS, REDIAL_MS, REDIAL_MS) + rng.between(0, FAILOVER_MS)
    }
    this.#stopClients()
    mesh.isolate(mesh.addresses[victim]!, false)
    for (const disk of mesh.disks) disk.recover()
    if (this.#mayDamageDisk && rng.chance(share === 1 ? 0.75 : 0.2)) {
      this.#mayDamageDisk = false
      const backup = this.#backups?.[victim]
      if (backup !== undefined && rng.chance(hazards.includes('purge') ? 1 : 0.3)) {
        this.#logEvent('an old backup at', [victim])
        mesh.disks[victim]!.image = backup
        mesh.hasRestoredDisk = true
        excludeFromMajorities(mesh, victim)
      } else damageDisk(mesh, victim, backup, this.#logEvent)
    }
    yield rng.between(1, 300)
    const late =
      others.length === 0
        ? this.#pick([], crashed, crashed)
        : this.#pick([], hazards.includes('join') ? others : [], [victim], others)
    this.#start(crashed.filter((number) => !late.includes(number)))
    if (late.length > 0) {
      yield this.#pick(500, 2000, 4000, 4000, 15_000)
      this.#burst()
      yield 200
      this.#start(late)
    }
    if (this.#hazards.has('slow')) this.#slowDown([victim])
    yield* this.#until(() => mesh.up.some((node) => node.mesh.members.isUp), rng.chance(0.9) ? 5000 : 0)
    this.#burst(this.#pick(this.#keys.read, this.#keys.read, this.#keys.next))
    yield rng.between(0, 400)
    for (const disk of mesh.disks) disk.recover()
  }

  #start(numbers: readonly number[]): void {
    if (numbers.length > 0) this.#logEvent('restart', numbers)
    for (const number of numbers) this.#mesh.start(number)
  }

  /** Sends a few requests to each node. */
  #burst(next = this.#keys.next): void {
    const { up } = this.#mesh
    for (let count = 0; count < NODES_MAX && up.length > 0; count++)
      this.#send(up[count % up.length]!.address, 3, next)
  }

  #send(address: string, count: number, next: ColdKeys['next']): void {
    let left = count
    const client = this.#addClient({
      ...{ addresses: [address], readLevel: 'quorum', thinkMsMin: 0, thinkMsMax: 6, pipeline: 1 },
      next: (random) => {
        client.isStopped = --left === 0
        return next(random)
      },
    })
    this.#clients.push(client)
  }

  #stopClients(): void {
    for (const client of this.#clients.splice(0)) client.isStopped = true
  }
}
