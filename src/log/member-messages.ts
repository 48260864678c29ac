/**
 * Logs membership changes as this node sees them. It compares the current view with the last reported state, debounces
 * the differences, and logs one message for all nodes with the same change.
 *
 * So thirty nodes starting, or half of them failing, takes a few lines, and an idle mesh logs nothing.
 */
import * as sentences from './member-sentences.ts'
import { type MemberView, membersCount, type SeenNode } from './member-sentences.ts'
import type { OperatorLog } from './operator-log.ts'

/** The last reported state of a node. `met` means nothing has been reported yet. */
type State = 'met' | 'here' | 'suspected' | 'away' | 'removed' | 'left'
type News = Exclude<State, 'met'>

interface Entry {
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
  /** When the node became reachable again, and this node's `keysSent` at that time. */
  returnedMs: number
  keysSentBefore: number
  /** Who removed the node. Empty if it left voluntarily. */
  removedBy: string
}

/** Changes of one kind are reported after `quietMs` without another, or `maxWaitMs` after the first. */
const DELAYS: Readonly<Record<News, { readonly calmMs: number; readonly mostMs: number }>> = {
  away: { calmMs: 500, mostMs: 2000 },
  suspected: { calmMs: 3000, mostMs: 6000 },
  removed: { calmMs: 500, mostMs: 2000 },
  left: { calmMs: 500, mostMs: 2000 },
  here: { calmMs: 1000, mostMs: 5000 },
}
/** Extra delay for a member that this node has never seen ready: the two may still be connecting. */
const CONTACT_MS = 5000
const KINDS = Object.keys(DELAYS) as News[]
/** Delay before reporting a quorum loss or recovery that no membership message has covered. */
const QUORUM_MS = 1500
/** Former members to remember, so that their return is reported as a return. */
export const FORMER_MAX = 1024

export class MemberMessages {
  readonly #operatorLog: OperatorLog
  readonly #entries = new Map<string, Entry>()
  /** Whether this node is a ready member. Undefined if it has never been. */
  #isIn: boolean | undefined
  #outMs = 0
  #contactMs = 0
  #keysReceivedBefore = 0
  /** The last reported fraction of unavailable keys, and when they became unavailable. */
  #lostShare = 0
  #lostMs = 0
  #quorumNewsMs = Number.POSITIVE_INFINITY

  constructor(operatorLog: OperatorLog) {
    this.#operatorLog = operatorLog
  }

  get nodesCount(): number {
    return this.#entries.size
  }

  /** True while a change is waiting to be reported. The caller must keep calling `poll` even if nothing else happens. */
  get isWaiting(): boolean {
    if (this.#lostShare > 0 || this.#quorumNewsMs !== Number.POSITIVE_INFINITY) return true
    for (const { next } of this.#entries.values()) if (next !== undefined) return true
    return false
  }

  /** `by` is who removed the node, or empty if it left voluntarily. */
  onRemoved(id: string, by: string): void {
    const entry = this.#entries.get(id)
    if (entry !== undefined) entry.removedBy = by
  }

  look(view: MemberView, nowMs: number): void {
    if (!view.isReady) return this.#lookFromOutside(view, nowMs)
    if (this.#isIn !== true) this.#enter(view, nowMs)
    const present = new Set<string>()
    for (const node of view.others) {
      present.add(node.id)
      this.#see(node, view, nowMs)
    }
    for (const entry of this.#entries.values()) {
      if (!present.has(entry.id)) this.#miss(entry, nowMs)
    }
    for (const kind of KINDS) this.#reportDue(kind, view, nowMs)
    this.#lookAtQuorum(view, nowMs)
    this.#forgetFormer()
  }

  /** While this node is not a member or has not caught up, its view of the others is unreliable and is not reported. */
  #lookFromOutside(view: MemberView, nowMs: number): void {
    if (this.#isIn === true) {
      this.#isIn = false
      this.#outMs = this.#lostShare > 0 ? this.#lostMs : nowMs
      // Redundant if all keys were already reported as unavailable.
      if (this.#lostShare < 1) this.#operatorLog.report('warning', 'removed-here', sentences.removedHere())
      this.#contactMs = 0
      this.#quorumNewsMs = Number.POSITIVE_INFINITY
      for (const entry of this.#entries.values()) entry.next = undefined
    }
    const isInContact = view.others.some(({ state }) => state === 'ready')
    if (this.#contactMs !== 0 || !isInContact) return
    this.#contactMs = nowMs
    this.#keysReceivedBefore = view.keysReceived
  }

  #enter(view: MemberView, nowMs: number): void {
    const here = view.others.filter(({ state }) => state === 'ready')
    const learnt = {
      keys: view.keysReceived - this.#keysReceivedBefore,
      ms: this.#contactMs === 0 ? 0 : nowMs - this.#contactMs,
    }
    const names = namesOf(here)
    const fields = { nodes: names, keys: learnt.keys, ms: Math.round(learnt.ms) }
    if (this.#isIn === false) {
      // This node missed any removals while it was out. Assume that an unreachable node which is now gone did not leave
      // gracefully.
      for (const entry of this.#entries.values()) if (entry.state === 'away') entry.removedBy ||= 'the mesh'
      const awayMs = nowMs - this.#outMs
      this.#operatorLog.report('warning', 'back-here', sentences.backHere(names, awayMs, learnt), fields)
    } else if (here.length > 0) {
      this.#operatorLog.report('notice', 'joined-here', sentences.joinedHere(names, learnt), fields)
    }
    this.#isIn = true
    this.#lostShare = 0
    for (const { birth, id, name } of here) {
      const entry = this.#entryOf(id, name, birth, nowMs)
      Object.assign(entry, { name, birth, state: 'here', sinceMs: nowMs, next: undefined, removedBy: '' })
    }
  }

  #entryOf(id: string, name: string, birth: number, nowMs: number): Entry {
    let entry = this.#entries.get(id)
    if (entry === undefined) {
      const fresh = { next: undefined, nextMs: 0, returnedMs: 0, keysSentBefore: 0, removedBy: '' }
      entry = { id, name, birth, state: 'met', sinceMs: nowMs, hasServed: false, ...fresh }
      this.#entries.set(id, entry)
    }
    return entry
  }

  #see({ birth, id, name, state }: SeenNode, view: MemberView, nowMs: number): void {
    const entry = this.#entryOf(id, name, birth, nowMs)
    entry.name = name
    const isBack = state === 'ready' || state === 'catching-up' || state === 'joining'
    if (!isBack) entry.returnedMs = 0
    else if (entry.returnedMs === 0) {
      entry.returnedMs = nowMs
      entry.keysSentBefore = view.keysSent
    }
    const isRestarted = state === 'ready' && entry.birth !== birth
    if (state === 'ready') entry.hasServed = true
    if (state === 'ready') this.#consider(entry, 'here', nowMs, isRestarted)
    else if (state === 'away') this.#consider(entry, 'away', nowMs)
    else if (state === 'suspect' && entry.state === 'here') this.#consider(entry, 'suspected', nowMs)
    else entry.next = undefined
    if (isRestarted && entry.state !== 'here') entry.birth = birth
  }

  /** Handles a node that is no longer in the member list. */
  #miss(entry: Entry, nowMs: number): void {
    if (entry.state === 'met') this.#entries.delete(entry.id)
    // Its departure was already reported, and a brief return is not worth reporting.
    else if (entry.state === 'removed' || entry.state === 'left') entry.next = undefined
    else this.#consider(entry, entry.removedBy === '' ? 'left' : 'removed', nowMs)
  }

  #consider(entry: Entry, news: News, nowMs: number, isNewsAnyway = false): void {
    if (entry.state === news && !isNewsAnyway) entry.next = undefined
    else if (entry.next !== news) {
      entry.next = news
      entry.nextMs = nowMs
    }
  }

  #reportDue(kind: News, view: MemberView, nowMs: number): void {
    const all = [...this.#entries.values()].filter(({ next }) => next === kind)
    if (all.length === 0) return
    const { calmMs, mostMs } = DELAYS[kind]
    const times = all.map(({ hasServed, nextMs }) => nextMs + (hasServed ? 0 : CONTACT_MS))
    if (nowMs - Math.max(...times) < calmMs && nowMs - Math.min(...times) < mostMs) return
    if (kind === 'here') this.#reportHere(all, view, nowMs)
    else if (kind === 'away') this.#reportAway(all, view)
    else if (kind === 'suspected') this.#report('notice', kind, sentences.suspected(namesOf(all)), all)
    else this.#reportEnd(kind, all, view)
    for (const entry of all) {
      // When an unreachable node is removed, keep the time at which it became unreachable.
      if (kind !== 'removed' || entry.state !== 'away') entry.sinceMs = entry.nextMs
      entry.state = kind
      entry.next = undefined
      if (kind === 'here') {
        entry.birth = view.others.find(({ id }) => id === entry.id)!.birth
        entry.removedBy = ''
      }
    }
  }

  #reportHere(all: readonly Entry[], view: MemberView, nowMs: number): void {
    const fresh = all.filter(({ state }) => state === 'met')
    if (fresh.length > 0) {
      this.#report('notice', 'joined', sentences.joined(namesOf(fresh), membersCount(view)), fresh)
    }
    const back = all.filter(({ state }) => state !== 'met')
    if (back.length === 0) return
    const isQuorumBack = this.#lostShare > 0 && view.lostShare === 0 && view.isRecovered
    const returnedMs = Math.min(...back.map((entry) => entry.returnedMs))
    const caughtUp = {
      keys: view.keysSent - Math.min(...back.map(({ keysSentBefore }) => keysSentBefore)),
      ms: Math.max(...back.map(({ nextMs }) => nextMs)) - returnedMs,
    }
    // A quick restart may be noticed only after the node is back.
    const awayMs = Math.max(0, returnedMs - Math.min(...back.map(({ sinceMs }) => sinceMs)))
    const sentence = sentences.back(namesOf(back), { awayMs, caughtUp, isQuorumBack })
    const more = { awayMs: Math.round(awayMs), keys: caughtUp.keys }
    this.#report(isQuorumBack ? 'warning' : 'notice', 'back', sentence, back, more)
    if (isQuorumBack) this.#noteQuorum(0, nowMs)
  }

  #reportAway(all: readonly Entry[], view: MemberView): void {
    const { lostShare } = view
    const servers = view.serversFor(all.map(({ id }) => id))
    const consequence = lostShare > 0 ? sentences.lostQuorum(view) : sentences.failingOverTo(servers)
    const sentence = sentences.away(namesOf(all), consequence)
    this.#report('warning', 'away', sentence, all, { servers, lostShare })
    if (lostShare > 0) this.#noteQuorum(lostShare, Math.min(...all.map(({ nextMs }) => nextMs)))
  }

  #reportEnd(kind: 'left' | 'removed', all: readonly Entry[], view: MemberView): void {
    const names = namesOf(all)
    const leftCount = membersCount(view)
    if (kind === 'left') return this.#report('notice', kind, sentences.left(names, leftCount), all)
    const by = all[0]!.removedBy
    const silentMs = Math.max(
      ...all.map((entry) => (entry.state === 'away' ? entry.nextMs - entry.sinceMs : 0)),
    )
    this.#report('warning', kind, sentences.removed(names, by, silentMs, leftCount), all, { by })
  }

  /** Reports quorum loss and recovery that the membership messages did not cover. */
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
    this.#operatorLog.report('warning', event!, sentence!, { lostShare })
    this.#noteQuorum(lostShare, this.#quorumNewsMs)
  }

  #noteQuorum(lostShare: number, sinceMs: number): void {
    if (this.#lostShare === 0) this.#lostMs = sinceMs
    this.#lostShare = lostShare
    this.#quorumNewsMs = Number.POSITIVE_INFINITY
  }

  #report(
    level: 'notice' | 'warning',
    event: string,
    sentence: string,
    all: readonly Entry[],
    more: Readonly<Record<string, unknown>> = {},
  ): void {
    this.#operatorLog.report(level, event, sentence, { nodes: namesOf(all), ...more })
  }

  #forgetFormer(): void {
    if (this.#entries.size <= FORMER_MAX) return
    let surplus = this.#entries.size - FORMER_MAX
    for (const { id, state } of this.#entries.values()) {
      if (surplus === 0) return
      if (state !== 'left' && state !== 'removed') continue
      this.#entries.delete(id)
      surplus--
    }
  }
}

function namesOf(all: readonly { readonly name: string }[]): string[] {
  return all.map(({ name }) => name).sort(compareNames)
}

/** node-2 comes before node-10. Intl.Collator would load the collation tables into the memory of each node. */
export function compareNames(a: string, b: string): number {
  const padded = (name: string): string => name.replace(/\d+/g, (digits) => digits.padStart(8, '0'))
  return padded(a) < padded(b) ? -1 : 1
}
