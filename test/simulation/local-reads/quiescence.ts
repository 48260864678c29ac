/*
 * Checks the caches after all faults have healed and the clients have stopped.
 */
import { show } from '../../support/reply.ts'
import type { DataNode } from '../data-node.ts'
import { formatOperation } from '../history.ts'
import { RecordedConnection, type Traffic } from './application.ts'
import type { CheckedOperation } from './checker.ts'
import { type Request, readsOf, VERSIONED_KEYS } from './requests.ts'

/** Enough for an invalidation to arrive. It is below most bounds, so a proof cannot stand in for the invalidation. */
const PUSH_MS = 150
const REPLY_TIMEOUT_MS = 20_000
/** The shared connection sends 200 reads a second, and the first one is a miss. */
const SHARED_READS = 80
const SHARED_INTERVAL_MS = 5
const LOCAL_SHARE_MIN = 0.5
const LOCAL_MS_MAX = 0.3

export class QuiescentChecks {
  readonly violations: string[] = []
  readonly #traffic: Traffic
  readonly #quorum: RecordedConnection
  readonly #cached: RecordedConnection[]

  /** The first node is an edge node. */
  constructor(traffic: Traffic, nodes: readonly DataNode[]) {
    this.#traffic = traffic
    this.#quorum = new RecordedConnection(traffic, traffic.mesh.up[0]!.address, 'quorum')
    this.#cached = nodes.map(({ address }) => new RecordedConnection(traffic, address, 'audit'))
    this.#awaitReplies()
  }

  /** Every cache must agree with the primary, and must still be notified of each key's next change. */
  checkEquality(): void {
    const { mesh, requests } = this.#traffic
    // A wrong clock may keep an expiring key until any moment.
    const reads = requests.allReads.filter(({ meaning }) => meaning !== 'deadline')
    // The first read may only renew a proof, and the later ones must be served from the entries that have survived.
    this.#compare(reads.slice(0, 1))
    this.#compare(reads)
    this.#quorum.request(VERSIONED_KEYS.map((key) => requests.write(key)))
    this.#awaitReplies()
    mesh.world.runFor(PUSH_MS)
    this.#compare(reads)
  }

  /** A cache that never hits would pass all other checks. */
  checkHitRatio(): void {
    const shared = this.#cached[0]!
    const read = readsOf(VERSIONED_KEYS[0]!)[0]!
    shared.request([read])
    this.#awaitReplies()
    const operations: CheckedOperation[] = []
    while (operations.length < SHARED_READS) {
      operations.push(...shared.request([operations.length === 0 ? readsOf('{a}cold')[0]! : read]))
      this.#traffic.mesh.world.runFor(SHARED_INTERVAL_MS)
    }
    const { length } = operations.filter(({ invokedMs, returnedMs }) => returnedMs - invokedMs < LOCAL_MS_MAX)
    if (length < LOCAL_SHARE_MIN * SHARED_READS)
      this.violations.push(`only ${length} of ${SHARED_READS} reads on a shared connection were local`)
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
