/**
 * Member messages [Machine]: reports to the operator what happened to the nodes of a mesh, as this node sees it. It compares
 * the present view with what it has reported, and reports a difference once that has lasted for a moment:
 *
 *   member view  -  what was reported  =  news  ->  one sentence for all nodes with the same news
 *
 * So the start of thirty nodes, or the failure of half of them, takes a few lines, and an idle mesh logs nothing.
 */
import * as sentences from './member-sentences.ts'
import { type MemberView, membersCount, type SeenNode } from './member-view.ts'
import type { OperatorLog } from './operator-log.ts'

/** The reported state of a node. `met`: nothing was reported yet. */
type State = 'met' | 'here' | 'suspected' | 'away' | 'removed' | 'left'
type News = Exclude<State, 'met'>

interface Told {
  readonly id: string
  name: string
  birth: number
  state: State
  /** When this state began, in monotonic milliseconds. */
  sinceMs: number
  /** A newer state that is not reported yet, and when it began. */
  next: News | undefined
  nextMs: number
  /** True once the node was seen ready, reported or not. */
  hasServed: boolean
  /** When the node was in reach again, and how many keys this node had sent to others by then. */
  returnedMs: number
  keysSentBefore: number
  /** Who decided to remove the node; empty: it left by itself. */
  removedBy: string
}

/** News are reported when no more of their kind came for `calmMs`, or when the first of them has waited for `mostMs`. */
const PATIENCE: Readonly<Record<News, { readonly calmMs: number; readonly mostMs: number }>> = {
  away: { calmMs: 500, mostMs: 2000 },
  suspected: { calmMs: 3000, mostMs: 6000 },
  removed: { calmMs: 500, mostMs: 2000 },
  left: { calmMs: 500, mostMs: 2000 },
  here: { calmMs: 1000, mostMs: 5000 },
}
/** Extra delay for a member that this node has never seen ready: the two may still be connecting. */
const CONTACT_MS = 5000
const KINDS = Object.keys(PATIENCE) as News[]
/** Delay before lost keys that no absent node explains, and keys that are available again, are reported. */
const QUORUM_MS = 1500
/** Former members to remember, so that their return is reported as a return. */
export const FORMER_MAX = 1024

export class MemberMessages {
  readonly #operatorLog: OperatorLog
  readonly #told = new Map<string, Told>()
  /** Undefined: this node has never been ready. */
  #isIn: boolean | undefined
  #outMs = 0
  #contactMs = 0
  #keysReceivedBefore = 0
  /** The reported share of unavailable keys, and since when they are unavailable. */
  #lostShare = 0
  #lostMs = 0
  #quorumNewsMs = Number.POSITIVE_INFINITY

  constructor(operatorLog: OperatorLog) {
    this.#operatorLog = operatorLog
  }

  get nodesCount(): number {
    return this.#told.size
  }

  /** True while a change waits to be reported: call `look` again even if nothing else happens. */
  get isWaiting(): boolean {
    if (this.#quorumNewsMs !== Number.POSITIVE_INFINITY) return true
    for (const { next } of this.#told.values()) if (next !== undefined) return true
    return false
  }

  /** The node is no longer a member. `by`: who decided so; empty: the node left by itself. */
  onRemoved(id: string, by: string): void {
    const told = this.#told.get(id)
    if (told !== undefined) told.removedBy = by
  }

  look(view: MemberView, nowMs: number): void {
    if (!view.isReady) return this.#lookFromOutside(view, nowMs)
    if (this.#isIn !== true) this.#enter(view, nowMs)
    const present = new Set<string>()
    for (const node of view.others) {
      present.add(node.id)
      this.#see(node, view, nowMs)
    }
    for (const told of this.#told.values()) {
      if (!present.has(told.id)) this.#miss(told, nowMs)
    }
    for (const kind of KINDS) this.#tellDue(kind, view, nowMs)
    this.#lookAtQuorum(view, nowMs)
    this.#forgetFormer()
  }

  /** Called while this node is no member or has not caught up: what it sees of others then says nothing about the mesh. */
  #lookFromOutside(view: MemberView, nowMs: number): void {
    if (this.#isIn === true) {
      this.#isIn = false
      this.#outMs = this.#lostShare > 0 ? this.#lostMs : nowMs
      // If all keys were reported as unavailable, the operator knows enough.
      if (this.#lostShare < 1) this.#operatorLog.tell('warning', 'removed-here', sentences.removedHere())
      this.#contactMs = 0
      this.#quorumNewsMs = Number.POSITIVE_INFINITY
      for (const told of this.#told.values()) told.next = undefined
    }
    const isInContact = view.others.some(({ standing }) => standing === 'ready')
    if (this.#contactMs !== 0 || !isInContact) return
    this.#contactMs = nowMs
    this.#keysReceivedBefore = view.keysReceived
  }

  #enter(view: MemberView, nowMs: number): void {
    const here = view.others.filter(({ standing }) => standing === 'ready')
    const learnt = {
      keys: view.keysReceived - this.#keysReceivedBefore,
      ms: this.#contactMs === 0 ? 0 : nowMs - this.#contactMs,
    }
    const names = namesOf(here)
    const fields = { nodes: names, keys: learnt.keys, ms: Math.round(learnt.ms) }
    if (this.#isIn === false) {
      const awayMs = nowMs - this.#outMs
      this.#operatorLog.tell('warning', 'back-here', sentences.backHere(names, awayMs, learnt), fields)
    } else if (here.length > 0) {
      this.#operatorLog.tell('notice', 'joined-here', sentences.joinedHere(names, learnt), fields)
    }
    this.#isIn = true
    this.#lostShare = 0
    for (const { birth, id, name } of here) {
      const told = this.#toldOf(id, name, birth, nowMs)
      Object.assign(told, { name, birth, state: 'here', sinceMs: nowMs, next: undefined, removedBy: '' })
    }
  }

  #toldOf(id: string, name: string, birth: number, nowMs: number): Told {
    let told = this.#told.get(id)
    if (told === undefined) {
      const fresh = { next: undefined, nextMs: 0, returnedMs: 0, keysSentBefore: 0, removedBy: '' }
      told = { id, name, birth, state: 'met', sinceMs: nowMs, hasServed: false, ...fresh }
      this.#told.set(id, told)
    }
    return told
  }

  #see({ birth, id, name, standing }: SeenNode, view: MemberView, nowMs: number): void {
    const told = this.#toldOf(id, name, birth, nowMs)
    told.name = name
    const isBack = standing === 'ready' || standing === 'catching-up' || standing === 'joining'
    if (!isBack) told.returnedMs = 0
    else if (told.returnedMs === 0) {
      told.returnedMs = nowMs
      told.keysSentBefore = view.keysSent
    }
    const isRestarted = standing === 'ready' && told.birth !== birth
    if (standing === 'ready') told.hasServed = true
    if (standing === 'ready') this.#consider(told, 'here', nowMs, isRestarted)
    else if (standing === 'away') this.#consider(told, 'away', nowMs)
    else if (standing === 'suspect' && told.state === 'here') this.#consider(told, 'suspected', nowMs)
    else told.next = undefined
    if (isRestarted && told.state !== 'here') told.birth = birth
  }

  /** The node is no longer among the members. */
  #miss(told: Told, nowMs: number): void {
    if (told.state === 'met') this.#told.delete(told.id)
    // Its end was reported, and a return that has not lasted is no news.
    else if (told.state === 'removed' || told.state === 'left') told.next = undefined
    else this.#consider(told, told.removedBy === '' ? 'left' : 'removed', nowMs)
  }

  #consider(told: Told, news: News, nowMs: number, isNewsAnyway = false): void {
    if (told.state === news && !isNewsAnyway) told.next = undefined
    else if (told.next !== news) {
      told.next = news
      told.nextMs = nowMs
    }
  }

  #tellDue(kind: News, view: MemberView, nowMs: number): void {
    const all = [...this.#told.values()].filter(({ next }) => next === kind)
    if (all.length === 0) return
    const { calmMs, mostMs } = PATIENCE[kind]
    const times = all.map(({ hasServed, nextMs }) => nextMs + (hasServed ? 0 : CONTACT_MS))
    if (nowMs - Math.max(...times) < calmMs && nowMs - Math.min(...times) < mostMs) return
    if (kind === 'here') this.#tellHere(all, view, nowMs)
    else if (kind === 'away') this.#tellAway(all, view)
    else if (kind === 'suspected') this.#tell('notice', kind, sentences.suspected(namesOf(all)), all)
    else this.#tellEnd(kind, all, view)
    for (const told of all) {
      // The removal of a node that was away does not change since when the node is silent.
      if (kind !== 'removed' || told.state !== 'away') told.sinceMs = told.nextMs
      told.state = kind
      told.next = undefined
      if (kind === 'here') {
        told.birth = view.others.find(({ id }) => id === told.id)!.birth
        told.removedBy = ''
      }
    }
  }

  #tellHere(all: readonly Told[], view: MemberView, nowMs: number): void {
    const fresh = all.filter(({ state }) => state === 'met')
    if (fresh.length > 0) {
      this.#tell('notice', 'joined', sentences.joined(namesOf(fresh), membersCount(view)), fresh)
    }
    const back = all.filter(({ state }) => state !== 'met')
    if (back.length === 0) return
    const isQuorumBack = this.#lostShare > 0 && view.lostShare === 0 && view.isRecovered
    const returnedMs = Math.min(...back.map((told) => told.returnedMs))
    const caughtUp = {
      keys: view.keysSent - Math.min(...back.map(({ keysSentBefore }) => keysSentBefore)),
      ms: Math.max(...back.map(({ nextMs }) => nextMs)) - returnedMs,
    }
    const awayMs = returnedMs - Math.min(...back.map(({ sinceMs }) => sinceMs))
    const sentence = sentences.back(namesOf(back), { awayMs, caughtUp, isQuorumBack })
    const more = { awayMs: Math.round(awayMs), keys: caughtUp.keys }
    this.#tell(isQuorumBack ? 'warning' : 'notice', 'back', sentence, back, more)
    if (isQuorumBack) this.#noteQuorum(0, nowMs)
  }

  #tellAway(all: readonly Told[], view: MemberView): void {
    const { lostShare } = view
    const servers = view.serversFor(all.map(({ id }) => id))
    const consequence = lostShare > 0 ? sentences.lostQuorum(view) : sentences.servedBy(servers, all.length)
    const sentence = sentences.away(namesOf(all), consequence)
    this.#tell('warning', 'away', sentence, all, { servers, lostShare })
    if (lostShare > 0) this.#noteQuorum(lostShare, Math.min(...all.map(({ nextMs }) => nextMs)))
  }

  #tellEnd(kind: 'left' | 'removed', all: readonly Told[], view: MemberView): void {
    const names = namesOf(all)
    const leftCount = membersCount(view)
    if (kind === 'left') return this.#tell('notice', kind, sentences.left(names, leftCount), all)
    const by = all[0]!.removedBy
    const silentMs = Math.max(...all.map((told) => (told.state === 'away' ? told.nextMs - told.sinceMs : 0)))
    this.#tell('warning', kind, sentences.removed(names, by, silentMs, leftCount), all, { by })
  }

  /** Reports lost and regained keys that the messages about nodes did not mention. */
  #lookAtQuorum(view: MemberView, nowMs: number): void {
    const { lostShare } = view
    const isNews = this.#lostShare === 0 ? lostShare > 0 : lostShare === 0 && view.isRecovered
    if (!isNews) this.#quorumNewsMs = Number.POSITIVE_INFINITY
    else if (this.#quorumNewsMs === Number.POSITIVE_INFINITY) this.#quorumNewsMs = nowMs
    if (nowMs - this.#quorumNewsMs < QUORUM_MS || !isNews) return
    const [event, sentence] =
      lostShare > 0
        ? ['quorum-lost', sentences.lostQuorum(view)]
        : ['quorum-back', sentences.quorumBack(this.#quorumNewsMs - this.#lostMs)]
    this.#operatorLog.tell('warning', event!, sentence!, { lostShare })
    this.#noteQuorum(lostShare, this.#quorumNewsMs)
  }

  #noteQuorum(lostShare: number, sinceMs: number): void {
    if (this.#lostShare === 0) this.#lostMs = sinceMs
    this.#lostShare = lostShare
    this.#quorumNewsMs = Number.POSITIVE_INFINITY
  }

  #tell(
    level: 'notice' | 'warning',
    event: string,
    sentence: string,
    all: readonly Told[],
    more: Readonly<Record<string, unknown>> = {},
  ): void {
    this.#operatorLog.tell(level, event, sentence, { nodes: namesOf(all), ...more })
  }

  #forgetFormer(): void {
    if (this.#told.size <= FORMER_MAX) return
    let surplus = this.#told.size - FORMER_MAX
    for (const { id, state } of this.#told.values()) {
      if (surplus === 0) return
      if (state !== 'left' && state !== 'removed') continue
      this.#told.delete(id)
      surplus--
    }
  }
}

function namesOf(all: readonly { readonly name: string }[]): string[] {
  return all.map(({ name }) => name).sort(byNumber)
}

/** node-2 before node-10. */
function byNumber(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true })
}
