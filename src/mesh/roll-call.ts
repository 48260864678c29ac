/**
 * Roll call [Machine + rule]: how a mesh comes back from its disks after all of its nodes have ended.
 *
 * WHY. A disk does not know what has happened since it was written last. Its node may have been removed, and others may have gone on
 * for a week. A majority of the nodes that it remembers proves nothing: A and B were removed one after the other, C went on with D
 * and E, and now A and B start first. So a node with a disk never founds a mesh by the usual rules. It joins one that runs. If none
 * does, it calls the roll.
 *
 * THE RULES.
 *   1. A node keeps the list of HOLDERS in its manifest: all members, and former members until it has recovered its slots without
 *      them. A new member is on the disk before this node confirms anything more; a former one goes when the recovery is synced.
 *   2. The mesh is founded again, with its old id, settings and order of age, only when each holder is present: those that this
 *      node names, those that they name, and so on. From any old disk, such a chain leads to the latest members.
 *   3. No disk is a complete copy: it may be cut short, or an old backup. So each slot is recovered from all holders, unless an
 *      owner with a complete copy replies. The holders count as past owners of every slot (past-owners.ts).
 *   4. A holder with an empty or damaged disk counts as present. If so many have one that they may be a quorum of some slot, the
 *      mesh waits for the operator, who may know a better disk.
 * `hypercache forget` strikes a holder from the lists. Old values need no rule of their own: tombstones and purge marks are on
 * the disks too, and a recovery drops what they cover, as it does for a node that was cut off for long.
 *
 * EXAMPLE. The lists are A: A B C; B: B C; C, D and E: C D E.
 *   A, B   start. Both wait for C, and say so.
 *   C      starts. Its list names D and E, so all three wait for these.
 *   D, E   start. A has the lowest id, and founds the mesh with all five. C, D and E are the oldest members, and so the owners.
 *   C      asks D and E, and also A and B, for their copies. It serves when it has the newest version of each key.
 */
import type { MeshState } from '../../gossip/index.ts'
import { type EndedLife, type Holder, type Roll, readRoll } from '../disk/roll.ts'
import { listed } from '../log/operator-log.ts'
import { verbs } from '../transport/verbs.ts'
import type { MeshParts } from './parts.ts'

/** `member`: the node knows the state of a mesh. `seeking`: it may found one by the usual rules, or waits for one. */
type Stage = 'member' | 'seeking' | 'calling'

interface Reply {
  readonly stage: Stage
  /** Null: the node has no disk, or an empty one. */
  readonly roll: Roll | null
  readonly atMs: number
}

export interface Attendance {
  readonly holders: readonly Holder[]
  readonly absent: readonly Holder[]
  /** Present without their data, if they are too many (rule 4). */
  readonly emptied: readonly Holder[]
  /** The latest removal record of each node. */
  readonly ended: ReadonlyMap<string, EndedLife>
}

/** True if the holder has handed on its data, or an operator has given it up. */
export function isReleased({ birth }: Holder, ended: Omit<EndedLife, 'id'> | undefined): boolean {
  return ended !== undefined && ended.birth >= birth && (ended.hasLeft || ended.address === '')
}

/** `rolls`: of all present nodes, this one included. */
function attendanceOf(selfId: string, rolls: ReadonlyMap<string, Roll | null>): Attendance {
  const all = [...rolls.values()].filter((roll) => roll !== null)
  const rank = ({ address, birth }: EndedLife): number => 2 * birth + Number(address === '')
  const lives = all.flatMap((roll) => roll.ended).sort((a, b) => rank(a) - rank(b))
  const ended = new Map(lives.map((life) => [life.id, life]))
  const holders = new Map<string, Holder>()
  const called = new Set([selfId])
  for (const id of called) {
    const roll = rolls.get(id)
    if (!roll) continue
    // This disk is an old backup, and may name nodes that are long gone. Those that know a later life of its node know better.
    const later = [...rolls].filter(([, other]) =>
      other?.holders.some((one) => one.id === id && one.birth > roll.birth),
    )
    for (const [other] of later) called.add(other)
    for (const holder of later.length > 0 ? [] : roll.holders) {
      if (isReleased(holder, ended.get(holder.id))) continue
      if (holder.birth >= (holders.get(holder.id)?.birth ?? 0)) holders.set(holder.id, holder)
      called.add(holder.id)
    }
  }
  const list = [...holders.values()]
  const emptied = list.filter(({ id }) => rolls.get(id) === null || rolls.get(id)?.isDamaged)
  const factor = Math.max(...[...called].map((id) => rolls.get(id)?.replicationFactor ?? 0))
  const copies = Math.min(factor, list.length)
  const areTooMany = emptied.length > copies >> 1 && all.some(({ isWritten }) => isWritten)
  return {
    holders: list,
    absent: list.filter(({ id }) => !rolls.has(id)),
    emptied: areTooMany ? emptied : [],
    ended,
  }
}

export interface RollCallPorts {
  /** What the manifest has. */
  roll(): Roll | null
}

const CALL_MS = 200
const REPLY_MS = 2000
/** Time for a mesh that still runs to be heard, and for each node that may found the mesh before this one. */
const [LISTEN_MS, TURN_MS] = [300, 1000]
/** Until then requests wait: the other nodes may be about to start. */
const REFUSE_AFTER_MS = 5000

export class RollCall {
  /** From the start with a roll until this node is a member again. */
  isCalling = false
  readonly #parts: MeshParts
  readonly #ports: RollCallPorts
  readonly #replies = new Map<string, Reply>()
  readonly #pending = new Set<string>()
  #attendance: Attendance | undefined
  /** The missing nodes according to a peer. A node with an empty disk has no roll from which it could tell. */
  #reported: { readonly names: string; readonly atMs: number } | undefined
  #beganMs = 0
  #completeSinceMs = Number.POSITIVE_INFINITY

  /** Every data node replies, also one without a disk. */
  constructor(parts: MeshParts, ports: RollCallPorts) {
    this.#parts = parts
    this.#ports = ports
    parts.handlers.bind('roll-call', (from, { bytes, correlation, end, start }) => {
      if (end > start)
        this.#reported = { names: bytes.toString('utf8', start, end), atMs: parts.clock.monotonicMs() }
      from.answer(correlation, [this.#stage], Buffer.from(JSON.stringify(ports.roll())))
    })
  }

  get #stage(): Stage {
    if (this.#parts.members.agreed.size > 0) return 'member'
    return this.isCalling ? 'calling' : 'seeking'
  }

  get holders(): readonly Holder[] {
    return this.#attendance?.holders ?? []
  }

  /** The holders without which the mesh is not founded again. */
  get awaited(): readonly Holder[] {
    const { absent = [], emptied = [] } = this.#attendance ?? {}
    return absent.length > 0 ? absent : emptied
  }

  hasReplied(id: string): boolean {
    return this.#replies.has(id) || id === this.#parts.settings.id
  }

  /** The error for requests with keys; undefined: they wait. */
  get refusal(): string | undefined {
    const names = this.#missingNames
    if (names === '') return undefined
    return `LOADING the mesh is waiting for the data of ${names.replace(/[^ -~]/g, '?')}: run hypercache status`
  }

  /** Empty while requests should wait instead of being refused. */
  get #missingNames(): string {
    const { clock } = this.#parts
    if (this.#reported !== undefined && this.#stage === 'seeking')
      return clock.monotonicMs() - this.#reported.atMs < REPLY_MS ? this.#reported.names : ''
    const { awaited } = this
    if (awaited.length === 0 || clock.monotonicMs() - this.#beganMs < REFUSE_AFTER_MS) return ''
    return listed(awaited.map(({ name }) => name).sort())
  }

  begin(): void {
    this.isCalling = true
    this.#beganMs = this.#parts.clock.monotonicMs()
    this.#call()
  }

  /** This node is a member again, or has given up its mesh. */
  end(): void {
    this.isCalling = false
    this.#attendance = undefined
    this.#replies.clear()
  }

  readonly #call = (): void => {
    if (!this.isCalling) return
    const { clock, membership, peerStatuses } = this.#parts
    clock.after(CALL_MS, this.#call)
    if (this.#stage === 'calling')
      for (const { id, isAlive } of peerStatuses.all()) if (isAlive) this.#request(id)
    this.#look()
    for (const { address } of this.#attendance?.absent ?? []) membership.meet(address)
  }

  #request(peerId: string): void {
    const { clock, pool } = this.#parts
    if (this.#pending.has(peerId)) return
    this.#pending.add(peerId)
    const body = Buffer.from(this.#missingNames).subarray(0, verbs.rollCall.bodyBytesMax)
    pool.request(peerId, verbs.rollCall, [], body, REPLY_MS, (outcome) => {
      this.#pending.delete(peerId)
      this.#replies.delete(peerId)
      if (outcome.kind !== 'answer' || !this.isCalling) return
      const text = outcome.body.toString()
      const roll = text === 'null' ? null : readRoll(text)
      if (roll !== undefined)
        this.#replies.set(peerId, { stage: outcome.fields[0] as Stage, roll, atMs: clock.monotonicMs() })
    })
  }

  #look(): void {
    const { clock, peerStatuses, settings } = this.#parts
    const nowMs = clock.monotonicMs()
    for (const [id, { atMs }] of this.#replies)
      if (nowMs - atMs > REPLY_MS || !peerStatuses.mayHold(id)) this.#replies.delete(id)
    const replies = [...this.#replies]
    const rolls = new Map([
      ...replies.map(([id, { roll }]) => [id, roll] as const),
      [settings.id, this.#ports.roll()],
    ])
    this.#attendance = this.#stage === 'calling' ? attendanceOf(settings.id, rolls) : undefined
    const isMeshNear = this.#stage === 'member' || replies.some(([, { stage }]) => stage === 'member')
    const isComplete = !isMeshNear && this.awaited.length === 0
    this.#completeSinceMs = isComplete ? Math.min(this.#completeSinceMs, nowMs) : Number.POSITIVE_INFINITY
    // A node that was removed while it ran may found the mesh again by the rules of seeking.ts.
    const ahead = replies.filter(([id, { roll, stage }]) =>
      stage === 'calling' ? id < settings.id : roll !== null,
    )
    if (nowMs - this.#completeSinceMs >= LISTEN_MS + TURN_MS * ahead.length) this.#found(rolls)
  }

  /** All former lives are over. Their removal records keep out a node that was frozen, and still takes itself for a member. */
  #found(rolls: ReadonlyMap<string, Roll | null>): void {
    const { clock, membership, meshTime, replication } = this.#parts
    const removedWallMs = meshTime.nowMs() ?? clock.wallMs()
    const { ended, holders } = this.#attendance!
    const removals = new Map(ended)
    for (const { address, birth, id } of holders) {
      const isOver = birth < (membership.life.swim.get(id)?.record.birth ?? 0)
      if (isOver && birth > (removals.get(id)?.birth ?? -1))
        removals.set(id, { id, address, birth, hasLeft: false, removedWallMs })
    }
    const own = this.#ports.roll()!.holders
    for (const holder of own)
      if (isReleased(holder, ended.get(holder.id))) replication.markDataLost(holder.id)
    const stored = [...rolls.values()].flatMap((roll) => roll?.settings ?? [])
    stored.sort((a, b) => a.version - b.version || (a.value < b.value ? -1 : 1))
    const byAge = holders.toSorted((a, b) => a.upNumber - b.upNumber)
    // Those that were members to the end come first, so that they are the owners again.
    const wasRemoved = ({ birth, id }: Holder): boolean => birth <= (ended.get(id)?.birth ?? -1)
    const oldestFirst = [...byAge.filter((one) => !wasRemoved(one)), ...byAge.filter(wasRemoved)]
    membership.refound(
      rememberedOf(stored, removals.values()),
      oldestFirst.map(({ id }) => id),
    )
  }
}

/** As gossip has them. Of two settings with one name, the later one counts. */
export function rememberedOf(
  settings: Roll['settings'],
  ended: Iterable<EndedLife>,
): Pick<MeshState, 'removals' | 'settings'> {
  return {
    settings: new Map(settings.map(({ name, ...setting }) => [name, setting])),
    removals: new Map(Array.from(ended, ({ id, ...removal }) => [id, removal])),
  }
}
