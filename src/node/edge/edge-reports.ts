/**
 * Collects the stats of edge nodes for the overview. Edge nodes are not members and have no links to each other, so a
 * data node queries those that are connected to it, and an edge node gets that list from a data node. An edge key does
 * not permit this, so a node that has one lists only itself.
 *
 * Nothing is sent until an operator asks. An edge node may be frozen or compromised, so each link has at most one
 * request in flight and one small, validated report, which is only displayed and never affects the mesh's health.
 */
import { Buffer } from 'node:buffer'
import type { MeshServices } from '../../mesh/services/services.ts'
import { printable } from '../../redis/stats/key-prefix.ts'
import { largestMissCounts, type MissCount } from '../../redis/stats/miss-reasons.ts'
import { compareNames } from '../../runtime/log/member-messages.ts'
import type { Clock } from '../../runtime/scheduling/clock.ts'
import type { Link } from '../../transport/link.ts'
import { EMPTY_BODY, NO_DEADLINE } from '../../transport/link-ports.ts'
import { verbs } from '../../transport/verbs.ts'
import {
  type CacheReport,
  EDGE_LIST,
  EDGE_REPORT,
  type EdgeList,
  type EdgeReport,
} from '../management/cache-reports.ts'
import { knownFieldsOf, readJson } from '../management/schema.ts'
import type { EdgeNode } from './edge-node.ts'

export interface EdgeReportsDeps extends Pick<MeshServices, 'handlers' | 'node' | 'pool' | 'settings'> {
  readonly edge: EdgeNode | undefined
  linksToEdges(): Iterable<Link>
  cacheReport(): CacheReport
  missCounts(): MissCount[]
}

type Listener = (list: EdgeList) => void

interface LinkState {
  report: EdgeReport | undefined
  isInFlight: boolean
  /** The last request took longer than the timeout, so collections do not wait for this node. */
  isLate: boolean
}

const REPORT_TIMEOUT_MS = 500
const LIST_TIMEOUT_MS = 2 * REPORT_TIMEOUT_MS
const NAME_LENGTH_MAX = 64

export class EdgeReports {
  readonly #deps: EdgeReportsDeps
  readonly #clock: Clock
  readonly #states = new WeakMap<Link, LinkState>()
  /** The callers that share the collection in progress. */
  #listeners: Listener[] = []
  #isListInFlight = false

  /** The timers of `clock` must keep running during a long script. */
  constructor(deps: EdgeReportsDeps, clock: Clock) {
    this.#deps = deps
    this.#clock = clock
    if (deps.settings.isEdge)
      deps.handlers.bind('edge-report', (from, { correlation }) =>
        from.reply(correlation, [], jsonBytesOf(this.#ownReport())),
      )
    else
      deps.handlers.bind('edge-list', (from, { correlation }) =>
        this.collect((list) => from.reply(correlation, [], jsonBytesOf(list))),
      )
  }

  /** Calls `done` exactly once, possibly synchronously. */
  collect(done: Listener): void {
    const { edge, node } = this.#deps
    // No replies are read during a long script.
    if (node.pause.isOn) return done(this.#knownNodes())
    const listeners = this.#listeners
    listeners.push(done)
    if (listeners.length > 1) return
    const finish = (list?: EdgeList): void => {
      if (listeners !== this.#listeners) return
      this.#listeners = []
      const result = list ?? this.#knownNodes()
      for (const listener of listeners) listener(result)
    }
    if (edge === undefined) this.#requestReports(finish)
    else this.#requestList(edge, finish)
  }

  #requestReports(finish: () => void): void {
    const links = [...this.#deps.linksToEdges()].filter((link) => !this.#stateOf(link).isInFlight)
    const awaited = new Set(links.filter((link) => !this.#stateOf(link).isLate))
    for (const link of links)
      this.#requestReport(link, () => {
        if (awaited.delete(link) && awaited.size === 0) finish()
      })
    if (awaited.size === 0) return finish()
    this.#clock.after(REPORT_TIMEOUT_MS, () => {
      for (const link of awaited) this.#stateOf(link).isLate = true
      finish()
    })
  }

  #requestReport(link: Link, done: () => void): void {
    const state = this.#stateOf(link)
    const sentMs = this.#clock.monotonicMs()
    state.isInFlight = true
    // A missed deadline would count toward the link's circuit breaker, which client requests share.
    link.request(verbs.edgeReport, [], EMPTY_BODY, NO_DEADLINE, (outcome) => {
      state.isInFlight = false
      state.isLate = this.#clock.monotonicMs() - sentMs > REPORT_TIMEOUT_MS
      state.report = outcome.kind === 'reply' ? parseReport(outcome.body) : undefined
      done()
    })
  }

  #requestList({ relayId }: EdgeNode, finish: (list?: EdgeList) => void): void {
    const { pool, settings } = this.#deps
    const link = relayId === undefined ? undefined : pool.upLink(relayId)
    if (link === undefined || settings.edgeUser !== undefined || this.#isListInFlight) return finish()
    this.#isListInFlight = true
    this.#clock.after(LIST_TIMEOUT_MS, () => finish())
    link.request(verbs.edgeList, [], EMPTY_BODY, NO_DEADLINE, (outcome) => {
      this.#isListInFlight = false
      finish(outcome.kind === 'reply' ? readJson(EDGE_LIST, outcome.body.toString()) : undefined)
    })
  }

  #knownNodes(): EdgeList {
    const { linksToEdges, settings } = this.#deps
    const known = settings.isEdge
      ? [{ ...this.#ownReport(), id: settings.id, isResponding: true }]
      : Array.from(linksToEdges(), (link) => this.#lastReportOf(link))
    return {
      edgeNodes: known.map(({ missCounts, ...node }) => node).sort((a, b) => compareNames(a.name, b.name)),
      missCounts: largestMissCounts(known.flatMap(({ missCounts }) => missCounts)),
    }
  }

  #lastReportOf(link: Link): EdgeReport & { id: string; isResponding: boolean } {
    const { id } = link.peer
    const { isLate, report } = this.#stateOf(link)
    const unknown = { name: id.slice(0, 8), roundTripMs: null, replyCache: null, missCounts: [] }
    return { ...(report ?? unknown), id, isResponding: report !== undefined && !isLate }
  }

  #ownReport(): EdgeReport {
    const { cacheReport, missCounts, settings } = this.#deps
    return { name: settings.name.slice(0, NAME_LENGTH_MAX), ...cacheReport(), missCounts: missCounts() }
  }

  #stateOf(link: Link): LinkState {
    const state = this.#states.get(link) ?? { report: undefined, isInFlight: false, isLate: false }
    this.#states.set(link, state)
    return state
  }
}

function jsonBytesOf(value: object): Buffer {
  return Buffer.from(JSON.stringify(value))
}

/** The name is restricted so that it cannot forge lines or sentences in an operator's terminal. */
function parseReport(body: Buffer): EdgeReport | undefined {
  const report = readJson(EDGE_REPORT, body.toString())
  if (report === undefined) return undefined
  const name = report.name.slice(0, NAME_LENGTH_MAX).replace(/[^\w.:[\]-]/g, '?')
  const counts = report.missCounts.map((count) => ({ ...count, prefix: printable(count.prefix) }))
  return { ...knownFieldsOf(EDGE_REPORT, report), name, missCounts: largestMissCounts(counts) }
}
