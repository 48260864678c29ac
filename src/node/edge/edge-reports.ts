/**
 * Collects the stats of edge nodes for the overview. Edge nodes are not members and have no links to each other, so a
 * data node queries those that are connected to it, and an edge node gets that list from a data node. An edge key does
 * not permit this, so a node that has one lists only itself.
 *
 * Nothing is sent until an operator asks. An edge node may be frozen or compromised, so each link has at most one
 * request in flight and one small, validated report, which is only displayed and never affects the mesh's health.
 */

import { Buffer } from 'node:buffer'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { printable } from '../../redis/stats/key-prefix.ts'
import { largestMissCounts, type MissCount } from '../../redis/stats/miss-reasons.ts'
import { compareNames } from '../../runtime/log/member-messages.ts'
import type { Clock } from '../../runtime/scheduling/clock.ts'
import type { Pause } from '../../runtime/scheduling/pause.ts'
import type { Link } from '../../transport/link.ts'
import { EMPTY_BODY, NO_DEADLINE } from '../../transport/link-ports.ts'
import type { Pool } from '../../transport/pool.ts'
import type { Verbs } from '../../transport/verb-handlers.ts'
import { verbs } from '../../transport/verbs.ts'
import {
  type CacheReport,
  EDGE_LIST,
  EDGE_REPORT,
  type EdgeList,
  type EdgeReport,
} from '../management/cache-reports.ts'
import { knownFieldsOf, readJson } from '../management/schema.ts'
import type { EdgeLinks } from './edge-links.ts'
import type { EdgeNode } from './edge-node.ts'

type Listener = (list: EdgeList) => void
type NodeReport = EdgeReport & { readonly id: string; readonly isResponding: boolean }

interface LinkState {
  report: EdgeReport | undefined
  isInFlight: boolean
  /** The last request took longer than the timeout, so collections do not wait for this node. */
  isLate: boolean
}

const REPORT_TIMEOUT_MS = 500
const LIST_TIMEOUT_MS = 2 * REPORT_TIMEOUT_MS
const NAME_LENGTH_MAX = 64

/** Lets concurrent callers share one collection. */
abstract class EdgeListCollector {
  readonly #pause: Pause
  /** The callers that share the collection in progress. */
  #listeners: Listener[] = []

  constructor(pause: Pause) {
    this.#pause = pause
  }

  /** Calls `finish` at least once. Without a list, `lastReports` are used. */
  protected abstract request(finish: (list?: EdgeList) => void): void

  protected abstract lastReports(): NodeReport[]

  /** Calls `done` exactly once, possibly synchronously. */
  collect(done: Listener): void {
    // No replies are read during a long script.
    if (this.#pause.isOn) return done(this.#knownNodes())
    const listeners = this.#listeners
    listeners.push(done)
    if (listeners.length > 1) return
    const finish = (list?: EdgeList): void => {
      if (listeners !== this.#listeners) return
      this.#listeners = []
      const result = list ?? this.#knownNodes()
      for (const listener of listeners) listener(result)
    }
    this.request(finish)
  }

  #knownNodes(): EdgeList {
    const known = this.lastReports()
    return {
      edgeNodes: known.map(({ missCounts, ...node }) => node).sort((a, b) => compareNames(a.name, b.name)),
      missCounts: largestMissCounts(known.flatMap(({ missCounts }) => missCounts)),
    }
  }
}

export interface EdgeReportsDeps {
  readonly handlers: Verbs
  readonly node: NodeState
  readonly edgeLinks: Pick<EdgeLinks, 'all'>
}

/** The data node's side. */
export class EdgeReports extends EdgeListCollector {
  readonly #edgeLinks: EdgeReportsDeps['edgeLinks']
  readonly #clock: Clock
  readonly #states = new WeakMap<Link, LinkState>()

  /** The timers of `clock` must keep running during a long script. */
  constructor({ edgeLinks, handlers, node }: EdgeReportsDeps, clock: Clock) {
    super(node.pause)
    this.#edgeLinks = edgeLinks
    this.#clock = clock
    handlers.bind('edge-list', (from, { correlation }) =>
      this.collect((list) => from.reply(correlation, [], jsonBytesOf(list))),
    )
  }

  protected lastReports(): NodeReport[] {
    return Array.from(this.#edgeLinks.all(), (link) => this.#lastReportOf(link))
  }

  protected request(finish: () => void): void {
    const links = [...this.#edgeLinks.all()].filter((link) => !this.#stateOf(link).isInFlight)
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

  #lastReportOf(link: Link): NodeReport {
    const { id } = link.peer
    const { isLate, report } = this.#stateOf(link)
    const unknown = { name: id.slice(0, 8), roundTripMs: null, replyCache: null, missCounts: [] }
    return { ...(report ?? unknown), id, isResponding: report !== undefined && !isLate }
  }

  #stateOf(link: Link): LinkState {
    return this.#states.getOrInsert(link, { report: undefined, isInFlight: false, isLate: false })
  }
}

export interface EdgeReporterDeps {
  readonly handlers: Verbs
  readonly node: NodeState
  readonly pool: Pool
  readonly settings: MeshSettings
  readonly edge: Pick<EdgeNode, 'gatewayId'>
  cacheReport(): CacheReport
  missCounts(): MissCount[]
}

/** The edge node's side. */
export class EdgeReporter extends EdgeListCollector {
  readonly #deps: EdgeReporterDeps
  readonly #clock: Clock
  #isListInFlight = false

  /** The timers of `clock` must keep running during a long script. */
  constructor(deps: EdgeReporterDeps, clock: Clock) {
    super(deps.node.pause)
    this.#deps = deps
    this.#clock = clock
    deps.handlers.bind('edge-report', (from, { correlation }) =>
      from.reply(correlation, [], jsonBytesOf(this.#ownReport())),
    )
  }

  protected lastReports(): NodeReport[] {
    return [{ ...this.#ownReport(), id: this.#deps.settings.id, isResponding: true }]
  }

  protected request(finish: (list?: EdgeList) => void): void {
    const { edge, pool, settings } = this.#deps
    const link = edge.gatewayId === undefined ? undefined : pool.upLink(edge.gatewayId)
    if (link === undefined || settings.edgeUser !== undefined || this.#isListInFlight) return finish()
    this.#isListInFlight = true
    this.#clock.after(LIST_TIMEOUT_MS, () => finish())
    link.request(verbs.edgeList, [], EMPTY_BODY, NO_DEADLINE, (outcome) => {
      this.#isListInFlight = false
      finish(outcome.kind === 'reply' ? readJson(EDGE_LIST, outcome.body.toString()) : undefined)
    })
  }

  #ownReport(): EdgeReport {
    const { cacheReport, missCounts, settings } = this.#deps
    return { name: settings.name.slice(0, NAME_LENGTH_MAX), ...cacheReport(), missCounts: missCounts() }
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
