/*
 * Runs the consensus core under random faults, and checks its invariants throughout (invariants.ts).
 *
 * Each seed draws its own kinds of faults, pacing, latency and limits, because a uniform mix of everything hides the bugs that
 * need one fault many times. Faults also strike right after rare messages, such as a vote or a seal. Then progress is checked
 * (progress-checks.ts). A run ends with two histories: a side that was forgotten keeps running (two-histories.ts), or all disks
 * lose their recent history, part of which a backup then brings back.
 */
import assert from 'node:assert/strict'
import type { Limits } from '../../../src/raft/limits.ts'
import { type NodeId, nodeOf } from '../../../src/raft/member.ts'
import type { Message } from '../../../src/raft/messages.ts'
import type { Shard } from '../../../src/raft/shard.ts'
import { SlotSet } from '../../../src/raft/slot-set.ts'
import { type Key, pointsOf } from '../../../src/raft/store.ts'
import { drawCounterStart } from '../../support/counter-start.ts'
import { Prng } from '../../support/prng.ts'
import { ALL_SLOT_NUMBERS, SMALL_SYNC_BUFFER_BYTES, slotNumbersOf, type Write } from './invariants.ts'
import { type CheckedRun, ProgressChecks } from './progress-checks.ts'
import { SyncProgress } from './sync-progress.ts'
import { type Images, type Restart, TICK_MS, ToyCluster } from './toy-cluster.ts'
import type { Delivery } from './toy-network.ts'
import type { Plan, ToyNode } from './toy-node.ts'
import { type Command, slotOf } from './toy-store.ts'
import { describeMessage } from './transcript.ts'
import { checkTwoHistories } from './two-histories.ts'

const NODE_IDS = 'ABCDEFG'
const CHAOS_MS = 20_000
const LOST_HISTORY_MS_MAX = 600_000

const FAULTS = {
  isolate: (run, id) => run.cluster.cut(id, undefined, run.keptCount),
  cutLink: (run, id) => run.cluster.cut(id, run.anyNode(), run.keptCount),
  partition: (run) => run.cluster.cut(run.someNodes().join(''), undefined, run.keptCount),
  resetLink(run, id) {
    const other = run.anyNode()
    run.cluster.cut(id, other, run.keptCount)
    run.cluster.heal(id + other)
  },
  stallLink(run, id) {
    run.cluster.network.channel(id, run.anyNode()).isHeld = () => true
  },
  freeze(run, id) {
    run.cluster.node(id).isFrozen = true
  },
  crash: (run, id) => run.crash(id),
  restart(run, id) {
    if (run.crash(id)) run.start(id)
  },
  forget(run, id) {
    if (run.liveIds.length > 1 && run.crash(id)) run.replan({ departed: [...run.cluster.plan.departed, id] })
  },
  /** The member becomes a new one once it is told. two-histories.ts also leaves its node out of the elections. */
  forgetRunning(run, id) {
    const at = run.anyNode()
    if (at !== id && run.cluster.nodes.has(at)) run.cluster.forget(at, id)
  },
  join(run) {
    const id = NODE_IDS[run.cluster.nodeIds.length]
    if (id !== undefined) run.cluster.start(id)
  },
  move: (run) => run.replan(),
  reshard: (run) => run.reshard(),
  transfer(run, id) {
    for (const { primary, state } of run.cluster.node(id).table.shards)
      primary?.transferTo(run.prng.pick(state.configuration.voters))
  },
  rollBack(run) {
    for (const node of run.cluster.nodes.values())
      for (const shard of node.table.shards)
        if (shard.primary !== null && run.prng.chance(0.5)) run.damage(node, shard)
  },
  corrupt(run, id) {
    const node = run.cluster.node(id)
    for (const shard of node.table.shards) if (run.prng.chance(0.5)) run.damage(node, shard)
  },
  check(run, id) {
    for (const { primary } of run.cluster.node(id).table.shards) primary?.antiEntropy.checkAll()
  },
  fillMemory(run, id) {
    run.cluster.node(id).store.isFull = true
  },
  /** No link does this, but safety must not depend on the order of messages. */
  garble(run, id) {
    const { queue } = run.cluster.network.channel(id, run.anyNode())
    const at = run.prng.below(queue.length)
    const item = queue[at]
    if (typeof item?.content !== 'object' || queue.at(-1)!.link !== item.link || item.link.isBroken) return
    if (run.prng.chance(0.6)) queue.splice(at, 1)
    if (run.prng.chance(0.7)) run.delayed.push({ item, queue })
  },
} satisfies Record<string, (run: FuzzRun, id: NodeId) => unknown>

const DISK_FAULTS = {
  powerLoss(run) {
    const ids = run.prng.chance(0.5) ? run.liveIds : run.someNodes()
    for (const id of ids.filter((each) => run.crash(each))) if (run.prng.chance(0.7)) run.start(id)
  },
  hangDisk(run, id) {
    run.cluster.node(id).disk!.isHung = true
  },
  withdraw(run, id) {
    run.cluster.plan = { ...run.cluster.plan, withdrawn: [id] }
  },
} satisfies Record<string, (run: FuzzRun, id: NodeId) => unknown>

type Fault = keyof typeof FAULTS | keyof typeof DISK_FAULTS

/** The last digits of the seeds that run with disks. */
const SEEDS_WITH_DISKS = [1, 2, 7, 9]

/** How often things happened, which shows that the fuzzer still reaches them. */
export type Coverage = Map<string, number>

export interface Totals {
  /** Includes those that found nothing to act on, such as a join when all nodes have joined. */
  readonly faultCount: number
  readonly virtualMs: number
}

export function fuzz(seed: number, coverage: Coverage = new Map(), trace?: (line: string) => void): Totals {
  const run = new FuzzRun(seed, coverage, trace)
  run.run()
  return { faultCount: run.faultCount, virtualMs: run.cluster.nowMs }
}

class FuzzRun implements CheckedRun {
  readonly prng: Prng
  readonly cluster: ToyCluster
  readonly delayed: { item: Delivery; queue: Delivery[] }[] = []
  readonly trace: ((line: string) => void) | undefined
  faultCount = 0
  messageCount = 0
  readonly syncProgress = new SyncProgress()
  readonly #coverage: Coverage
  readonly #faults: Fault[]
  readonly #faultsPerSecond: number
  readonly #repairsPerSecond: number
  /** The probability of a fault right after a rare message. */
  readonly #ambushChance: number
  readonly #writeChance: number
  readonly #namesPerSlot: number
  readonly #hasFlushes: boolean
  readonly #isPlacementUniform: boolean
  readonly #restarts: readonly Restart[]
  #copyCount: number

  constructor(seed: number, coverage: Coverage, trace: ((line: string) => void) | undefined) {
    const prng = (this.prng = new Prng(seed))
    this.#coverage = coverage
    this.trace = trace
    const nodeCount = prng.pick([2, 3, 3, 3, 3, 4, 5, 5])
    this.#copyCount = Math.min(nodeCount, prng.pick([1, 2, 3, 3, 3, 3, 4, 5]))
    const nodes = NODE_IDS.slice(0, nodeCount)
    this.cluster = new ToyCluster({
      seed,
      nodes,
      owners: nodes.slice(0, this.#copyCount),
      limits: randomLimits(prng, seed),
      counterStart: drawCounterStart(seed),
      hasDisks: SEEDS_WITH_DISKS.includes(seed % 10),
      sliceCountOf: (key) => (seed % 3 === 0 && key.endsWith(':k0') ? 1 + 2 * slotOf(key) : 0),
    })
    const latencyMsMax = prng.pick([5, 15, 40, 100])
    const distantId = prng.chance(0.15) ? prng.pick([...nodes]) : null
    this.cluster.latencyMs = (from, to) =>
      prng.between(0, latencyMsMax) + (from === distantId || to === distantId ? 160 : 0)
    this.#faults = (Object.keys(FAULTS) as Fault[]).filter((fault) =>
      prng.chance(fault.startsWith('forget') || fault === 'corrupt' ? 0.1 : 0.4),
    )
    this.#faults.push(prng.pick(['isolate', 'partition', 'restart', 'reshard', 'move']))
    this.#faultsPerSecond = prng.pick([0.5, 1, 3, 8])
    this.#repairsPerSecond = prng.pick([1, 3, 10])
    this.#ambushChance = prng.pick([0, 0.03, 0.15])
    this.#writeChance = prng.pick([0.02, 0.1, 0.5])
    this.#namesPerSlot = prng.pick([1, 3, 20])
    this.#hasFlushes = prng.chance(0.3)
    this.#isPlacementUniform = prng.chance(0.5)
    this.#restarts = this.cluster.hasDisks ? this.#drawDisks() : []
  }

  /** In half of the runs, every restart keeps its member, so that no forced election excuses a lost write. */
  #drawDisks(): Restart[] {
    const { cluster, prng } = this
    const syncMsMax = prng.pick([0, 10, 50, 300])
    cluster.syncMs = () => prng.between(0, syncMsMax)
    this.#faults.push(
      'powerLoss',
      ...(['hangDisk', 'withdraw', 'restart'] as const).filter(() => prng.chance(0.5)),
    )
    return prng.chance(0.5) ? ['same member'] : ['same member', 'same member', 'new member', 'empty']
  }

  start(id: NodeId): void {
    this.cluster.start(id, this.cluster.hasDisks ? this.prng.pick(this.#restarts) : 'empty')
  }

  get liveIds(): NodeId[] {
    return this.cluster.nodeIds.filter((id) => !this.cluster.plan.departed.includes(id))
  }

  get hasGarbledLinks(): boolean {
    return this.#faults.includes('garble')
  }

  readonly keptCount = (count: number): number => this.prng.between(0, count)

  anyNode(): NodeId {
    return this.prng.pick(this.liveIds)
  }

  someNodes(): NodeId[] {
    return this.liveIds.filter(() => this.prng.chance(0.5))
  }

  /** If nobody is left who knows the descriptors, the mesh would be bootstrapped anew, which is not the core's business. */
  crash(id: NodeId): boolean {
    const { cluster } = this
    const isKnownElsewhere = [...cluster.nodes.values()].some(
      (node) => node.id !== id && node.shardOf(0) !== undefined,
    )
    const isStored =
      !this.#restarts.includes('empty') && cluster.nodes.get(id)?.disk?.durable?.shards[0] !== undefined
    if (!isKnownElsewhere && !(isStored && !this.#faults.includes('forget'))) return false
    cluster.stop(id, this.keptCount)
    return true
  }

  /** Removes some keys of the copy, or all of them, as the rollback of a flush does. */
  damage({ id, store }: ToyNode, { descriptor: { slots } }: Shard): void {
    const share = this.prng.pick([0.1, 1])
    const keys = pointsOf(slots).flatMap((points) => [...store.keysIn(points)])
    this.cluster.damage(
      id,
      keys.filter(() => this.prng.chance(share)),
      slots.first,
    )
  }

  /** Draws new owners. The nodes learn of the plan later, one by one. */
  replan(change: Partial<Plan> = {}): void {
    const { cluster, prng } = this
    cluster.plan = { ...cluster.plan, ...change }
    if (prng.chance(0.1)) this.#copyCount = prng.between(1, 5)
    const drawOwners = (): NodeId[] => prng.shuffled(this.liveIds).slice(0, this.#copyCount)
    const common = drawOwners()
    const shards = cluster.plan.shards.map(({ slots }) => ({
      slots,
      owners: this.#isPlacementUniform ? common : drawOwners(),
    }))
    cluster.plan = { ...cluster.plan, shards, needsSecondCopy: common.length > 1 }
  }

  reshard(): void {
    const { cluster, prng } = this
    const count = cluster.plan.shards.length > 1 && prng.chance(0.5) ? 1 : prng.between(2, 3)
    const groups = Array.from({ length: count }, (): number[] => [])
    for (const slot of ALL_SLOT_NUMBERS) prng.pick(groups).push(slot)
    const shards = groups
      .filter((group) => group.length > 0)
      .map((group) => ({
        slots: SlotSet.of(...group.map((slot) => ({ start: slot, end: slot + 1 }))),
        owners: prng.pick(cluster.plan.shards).owners,
      }))
    cluster.plan = { ...cluster.plan, shards }
  }

  run(): void {
    const { cluster, prng } = this
    let isChaos = true
    cluster.onDelivery = (from, to, message) => {
      this.messageCount++
      if (message.type === 'shard' && message.body.type === 'sync')
        this.syncProgress.onFrame(to.id, message.header.shardId, message.body.answered, cluster.nowMs)
      this.trace?.(`${cluster.nowMs} ${describeMessage(from, to.self, message)}`)
      const event = rareEventOf(message)
      if (event !== null) this.#count(event)
      if (event !== null && isChaos && prng.chance(this.#ambushChance))
        this.#inject(prng.pick([nodeOf(from), to.id]))
    }
    let earlierImages: Images = new Map()
    while (cluster.nowMs < CHAOS_MS) {
      if (cluster.nowMs === CHAOS_MS / 2) earlierImages = cluster.durableImages
      if (prng.chance((this.#faultsPerSecond * TICK_MS) / 1000)) this.#inject(this.anyNode())
      if (prng.chance((this.#repairsPerSecond * TICK_MS) / 1000)) this.#repair()
      for (const node of cluster.nodes.values()) if (prng.chance(0.03)) node.plan = cluster.plan
      this.load()
      cluster.tick()
    }
    isChaos = false
    cluster.desire({ withdrawn: [] })
    new ProgressChecks(this).checkAll()
    if (cluster.invariants.forcedElectionCount > 0) this.#count('run with a forced election')
    if (cluster.giveUpCount > 0) this.#count('run with a member that gives up')
    if (cluster.hasDisks && prng.chance(0.6)) this.#checkLostHistory(earlierImages)
    else for (const event of checkTwoHistories(this)) this.#count(event)
  }

  /**
   * Takes all disks back to an earlier time, as a power loss does with `everysec`, so that the splits, merges and forced elections
   * since then are forgotten. A backup that still knows of them must not replace the history that follows.
   */
  #checkLostHistory(earlierImages: Images): void {
    const { cluster, liveIds } = this
    if (!liveIds.some((id) => earlierImages.get(id)?.shards[0] !== undefined)) return
    this.trace?.(`${cluster.nowMs} LOSE HISTORY`)
    const restoredId = this.anyNode()
    const backup = cluster.durableImages.get(restoredId)
    const serve = (): void => {
      cluster.converge(LOST_HISTORY_MS_MAX)
      for (let tick = 0; tick < 20; tick++) {
        this.load()
        cluster.tick()
      }
      cluster.converge(LOST_HISTORY_MS_MAX)
    }
    for (const id of liveIds) cluster.stop(id)
    for (const id of liveIds) cluster.restore(id, earlierImages.get(id))
    serve()
    if (liveIds.length === 1) return
    const { historyId } = cluster.node(restoredId).table
    cluster.invariants.allowsTwoHistories = true
    cluster.restore(restoredId, backup)
    cluster.runFor(2000)
    if (cluster.node(restoredId).table.conflicts.size > 0) {
      this.#count('backup with another history')
      cluster.discardHistoryOf(restoredId)
    }
    for (const { id, table } of cluster.nodes.values())
      assert.equal(table.historyId, historyId, `${id} has followed the backup`)
    serve()
  }

  #count(event: string): void {
    this.#coverage.set(event, (this.#coverage.get(event) ?? 0) + 1)
  }

  #inject(id: NodeId): void {
    if (!this.cluster.nodes.has(id)) return
    const fault = this.prng.pick(this.#faults)
    this.trace?.(`${this.cluster.nowMs} FAULT ${fault} ${id}\n${this.cluster.describe()}`)
    const inject = { ...FAULTS, ...DISK_FAULTS }[fault]
    this.faultCount++
    inject(this, id)
  }

  #repair(): void {
    const { cluster, prng } = this
    const id = this.anyNode()
    this.trace?.(`${cluster.nowMs} REPAIR ${id}`)
    if (!cluster.nodes.has(id)) this.start(id)
    cluster.resume(id)
    if (prng.chance(0.3)) cluster.node(id).store.isFull = false
    if (cluster.plan.withdrawn?.includes(id)) cluster.plan = { ...cluster.plan, withdrawn: [] }
    cluster.heal(prng.chance(0.4) ? undefined : id + this.someNodes().join(''))
    for (const { item, queue } of this.delayed.splice(0)) if (!item.link.isBroken) queue.push(item)
  }

  load(): void {
    const { cluster, prng } = this
    for (const node of cluster.nodes.values()) {
      for (const shard of node.isFrozen ? [] : node.table.shards) {
        if (shard.primary === null) continue
        if (prng.chance(this.#writeChance)) this.#write(node.id, shard)
        if (prng.chance(0.05)) cluster.tryRead(node.id, prng.pick(slotNumbersOf(shard.descriptor.slots)))
      }
    }
  }

  #write(id: NodeId, { descriptor, state }: Shard): Write | null {
    const { prng } = this
    const slots = slotNumbersOf(descriptor.slots)
    const anyKey = (): Key => `${prng.below(2)}:${prng.pick(slots)}:k${prng.below(this.#namesPerSlot)}`
    const commands: Command[] = []
    for (let count = prng.between(1, 2); count > 0; count--) {
      const [key, other, choice] = [anyKey(), anyKey(), prng.below(100)]
      if (choice < 2 && this.#hasFlushes) commands.push(['flush', prng.below(2)])
      else if (choice < 30) commands.push(['set', key, prng.below(1000)])
      else if (choice < 65) commands.push(['add', key, prng.between(1, 1000)])
      else if (choice < 75) commands.push(['delete', key])
      else if (choice < 85) commands.push(['copy', key, other])
      else commands.push(['copy', key, other], ['delete', other])
    }
    // Like a request that declares its keys, and so waits until they are encoded.
    for (const slices of this.cluster.node(id).store.openSlices)
      if (prng.chance(0.5)) slices.encodeAhead(Number.POSITIVE_INFINITY)
    const coordinator = prng.pick(state.configuration.voters)
    return this.cluster.tryWrite(
      id,
      commands,
      slots[0]!,
      coordinator === state.host.self ? undefined : coordinator,
    )
  }
}

/** Not drawn from the generator, so that the seeds which once failed keep their faults. */
function moveLimitsOf(seed: number): Pick<Limits, 'moveBytesPerSecond' | 'moveMsPerSecond' | 'movesMax'> {
  return {
    movesMax: seed % 2 === 0 ? 1 : 4,
    moveBytesPerSecond: seed % 7 === 0 ? 200_000 : 0,
    moveMsPerSecond: 0,
  }
}

function randomLimits(prng: Prng, seed: number): Limits {
  return {
    logBytes: prng.pick([500, 2500, 13_000, 160_000]),
    hintBytes: prng.pick([0, 400, 100_000]),
    hintCount: seed % 4 === 1 ? 5 : Number.POSITIVE_INFINITY,
    hintAgeMs: seed % 5 === 2 ? 1000 : Number.POSITIVE_INFINITY,
    messageBytes: prng.pick([1, 1000, 16_000]),
    inFlightMessages: prng.pick([1, 3, 16]),
    syncBufferBytes: prng.pick([0, 0, 1000, 20_000]),
    syncBufferBytesMax: prng.pick([200, SMALL_SYNC_BUFFER_BYTES, 1_000_000, 1_000_000]),
    keysPerMessage: prng.pick([2, 8, 64]),
    merkleFanOut: prng.pick([2, 4, 16]),
    throttleMsMax: prng.pick([100, 2000]),
    ...moveLimitsOf(seed),
  }
}

function rareEventOf(message: Message): string | null {
  if (message.type !== 'shard') return null
  const { body, header } = message
  const { isCommitted, replacement } = header.configuration
  if (body.type === 'ack' && replacement !== null && !isCommitted) return 'joint configuration'
  if (body.type === 'vote-request' && replacement !== null && !body.isPreVote) return 'joint vote'
  if (body.type === 'append') return body.entries.find(({ kind }) => kind !== 'batch')?.kind ?? null
  if (body.type === 'vote-request') return body.isPreVote ? null : `${body.kind} vote`
  if (body.type === 'sync' && body.frame.kind === 'slices') return body.frame.isLast ? 'last slice' : null
  if (body.type === 'sync')
    return body.frame.kind === 'begin' || body.frame.kind === 'end' ? `sync ${body.frame.kind}` : null
  if (body.type === 'sync-reply') return typeof body.result === 'string' ? `sync ${body.result}` : null
  return body.type === 'take-over' || body.type === 'catch-up' ? body.type : null
}
