/**
 * Collects all nodes' reports for overview requests and event streams. Concurrent callers share one collection, so the
 * load on the mesh does not grow with their number. Nothing runs while there are none.
 */

import type { EdgeList } from './cache-reports.ts'
import type { Management, Replies } from './management.ts'
import { overviewOf } from './overview.ts'
import type { Overview } from './reports.ts'

const COOLDOWN_MS = 100
const WATCH_INTERVAL_MS = 1000

type Listener = (overview: Overview, reports: Replies<'report'>) => void
/** All watchers share the text of the overview. */
type Watcher = (json: string, overview: Overview) => void

export class OverviewFeed {
  readonly #management: Management
  readonly #watchers = new Set<Watcher>()
  #waiting: Listener[] = []
  /** True during a collection and the cooldown after it. */
  #isBusy = false
  #isWatched = false

  constructor(management: Management) {
    this.#management = management
  }

  /** The collection starts after this call, so the overview reflects every previously acknowledged command. */
  next(done: Listener): void {
    this.#waiting.push(done)
    this.#gather()
  }

  /** Sends an overview immediately and then every second, until the returned function is called. */
  watch(send: Watcher): () => void {
    this.#watchers.add(send)
    if (this.#isWatched)
      this.next((overview) => this.#watchers.has(send) && send(JSON.stringify(overview), overview))
    else this.#notifyWatchers()
    return () => void this.#watchers.delete(send)
  }

  #notifyWatchers(): void {
    this.#isWatched = this.#watchers.size > 0
    if (!this.#isWatched) return
    this.next((overview) => {
      const json = JSON.stringify(overview)
      for (const send of this.#watchers) send(json, overview)
      this.#management.clock.after(WATCH_INTERVAL_MS, () => this.#notifyWatchers())
    })
  }

  #gather(): void {
    if (this.#isBusy || this.#waiting.length === 0) return
    const { clock, node } = this.#management
    const waiting = this.#waiting
    this.#waiting = []
    this.#isBusy = true
    // During a long script this node reads no replies and would report its peers as slow, so use their gossip states
    // instead.
    const others = node.pause.isOn
      ? []
      : [...node.mesh.nodes().map(({ id }) => id), ...node.mesh.localView().peerIds]
    const targets = [...new Set([node.mesh.selfId, ...others])].map((id) => ({ id }))
    let reports: Replies<'report'> | undefined
    let edgeList: EdgeList | undefined
    const finishIfComplete = (): void => {
      if (reports === undefined || edgeList === undefined) return
      clock.after(COOLDOWN_MS, () => {
        this.#isBusy = false
        this.#gather()
      })
      const overview = overviewOf(node, reports, edgeList)
      for (const done of waiting) done(overview, reports)
    }
    this.#management.collectEdgeNodes((collected) => {
      edgeList = collected
      finishIfComplete()
    })
    this.#management.requestAll(targets, 'report', {}, (collected) => {
      reports = collected
      finishIfComplete()
    })
  }
}
