/*
 * Checks the caches after all faults have healed and the clients have stopped.
 */
import { show } from '../../../support/reply.ts'
import { formatOperation } from '../../checkers/history.ts'
import type { CheckedOperation } from '../../checkers/local-reads-checker.ts'
import type { DataNode } from '../../harness/data-node.ts'
import { RecordedConnection, type Traffic } from './application.ts'
import { type Request, readsOf, TAGS } from './requests.ts'

/** Enough for an invalidation to arrive. It is below most bounds, so a proof cannot stand in for the invalidation. */
const PUSH_MS = 150
const REPLY_TIMEOUT_MS = 20_000
/** The shared connection sends 200 reads a second, starting with a miss. This many are counted after its reply. */
const SHARED_READS = 30
const SHARED_INTERVAL_MS = 5
const LOCAL_SHARE_MIN = 0.5
const LOCAL_MS_MAX = 0.3

export class QuiescentChecks {
  readonly violations: string[] = []
  readonly #traffic: Traffic
  readonly #nodes: readonly DataNode[]
  readonly #quorum: RecordedConnection
  readonly #cached: RecordedConnection[]

  /** The first node is an edge node. */
  constructor(traffic: Traffic, nodes: readonly DataNode[]) {
    this.#traffic = traffic
    this.#nodes = nodes
    this.#quorum = new RecordedConnection(traffic, traffic.mesh.up[0]!.address, 'quorum')
    this.#cached = nodes.map(({ address }) => new RecordedConnection(traffic, address, 'audit'))
    this.#awaitReplies()
  }

  /** Every entry that has survived the faults, and that its node would serve, must be tracked by its primary. */
  checkTracking(): void {
    const { mesh } = this.#traffic
    // Renew the proofs of all primaries.
    this.#compare(TAGS.map((tag) => readsOf(`${tag}counter`)[0]!))
    mesh.world.runFor(PUSH_MS)
    for (const {
      mesh: { routing, settings },
      name,
    } of this.#nodes) {
      for (const { args, primaryId } of routing.replyCache.describe()) {
        const primary = mesh.up.find((node) => node.mesh.settings.id === primaryId)
        // The invalidation of a key that has just expired may be in transit.
        const mayExpire = readsOf(String(args[1]))[0]!.meaning === 'deadline'
        if (!mayExpire && !primary?.mesh.routing.cacheSubscribers.isTracking(settings.id, args[1]!))
          this.violations.push(`${name} has cached ${args.join(' ')}, which ${primaryId} does not track`)
      }
    }
  }

  /** Every cache must agree with the primary, and must still be notified of each key's next change. */
  checkEquality(): void {
    const { mesh, requests } = this.#traffic
    // A wrong clock may keep an expiring key until any moment.
    const reads = requests.allReads.filter(({ meaning }) => meaning !== 'deadline')
    this.#compare(reads)
    this.#quorum.request([...new Set(reads.flatMap(({ keys }) => keys))].map((key) => requests.write(key)))
    this.#awaitReplies()
    mesh.world.runFor(PUSH_MS)
    this.#compare(reads)
  }

  /** A cache that never hits would pass all other checks. */
  checkHitRatio(): void {
    const terms = (): string =>
      this.#traffic.mesh.up.map(({ mesh }) => mesh.replication.replicaView.termOf(0)).join()
    const termsBefore = terms()
    let count = this.#countLocalReads()
    // A distant primary is replaced after a few seconds, which empties the caches.
    if (terms() !== termsBefore) count = this.#countLocalReads()
    if (count < LOCAL_SHARE_MIN * SHARED_READS)
      this.violations.push(
        `{a}counter: only ${count} of ${SHARED_READS} reads on a shared connection were local`,
      )
  }

  #countLocalReads(): number {
    const shared = this.#cached[0]!
    const read = readsOf('{a}counter')[0]!
    shared.request([read])
    this.#awaitReplies()
    const operations: CheckedOperation[] = []
    const [miss] = shared.request([readsOf('{a}cold')[0]!])
    for (let ms = 0; ms < REPLY_TIMEOUT_MS && operations.length < SHARED_READS; ms += SHARED_INTERVAL_MS) {
      const sent = shared.request([read])
      if (miss!.reply !== undefined) operations.push(...sent)
      this.#traffic.mesh.world.runFor(SHARED_INTERVAL_MS)
    }
    return operations.filter(({ invokedMs, returnedMs }) => returnedMs - invokedMs < LOCAL_MS_MAX).length
  }

  #compare(reads: readonly Request[]): void {
    const [expected, ...actual] = [this.#quorum, ...this.#cached].map((client) => client.request(reads))
    this.#awaitReplies()
    for (const operations of actual) {
      const at = operations.findIndex(
        ({ outcome, reply }, at) => outcome !== 'done' || show(reply) !== show(expected![at]!.reply),
      )
      if (at === -1) continue
      const wanted = show(expected![at]!.reply)
      this.violations.push(`the idle primary has ${wanted}, but ${formatOperation(operations[at]!)}`)
    }
  }

  #awaitReplies(): void {
    const isIdle = (): boolean => [this.#quorum, ...this.#cached].every((connection) => connection.isIdle)
    if (!this.#traffic.mesh.world.runUntil(isIdle, REPLY_TIMEOUT_MS))
      this.violations.push('a node does not reply although all faults have healed')
  }
}
