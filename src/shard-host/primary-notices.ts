/**
 * Tells the nodes that are not voters where to send their requests. Voters learn that from the primary's appends, but standbys
 * and edge nodes get none.
 *
 * Only a primary sends notices, and a notice ends with its link. A node therefore never routes to a primary that it cannot reach,
 * and an edge node keeps nothing of a mesh that it has outlived. A notice also has a recent commit index, from which the log must
 * be searched for a request whose reply was lost (routing/forwarding/resolver.ts).
 */
import type { MeshContext } from '../replication/ownership/context.ts'
import { nodeOf } from '../shard/member.ts'
import type { Shard } from '../shard/shard.ts'
import type { Link } from '../transport/link.ts'
import { EMPTY_BODY } from '../transport/link-ports.ts'
import { type VerbFields, verbs } from '../transport/verbs.ts'

export interface PrimaryNotice {
  readonly primaryId: string
  readonly epoch: number
  readonly term: number
  readonly commitIndex: number
  readonly voterIds: readonly string[]
}

export interface PrimaryNoticesDeps extends Pick<MeshContext, 'handlers' | 'wake'> {
  shard(): Shard | undefined
  isMember(nodeId: string): boolean
  /** See `ReceiptLog`. */
  isOutdated(commit: { readonly index: number }): boolean
  onNotice(): void
}

type Fields = VerbFields<'shard-primary'>

const WITHDRAWN: Fields = [0, 0, 0, []]
const COMMIT_INTERVAL_MS = 1000
const REPLY_TIMEOUT_MS = 2000

export class PrimaryNotices {
  /**
   * The notice that has ended last. Its commit index is still good for a request that is sent before the next notice. A new link
   * clears it, because that may lead to another mesh.
   */
  ended: PrimaryNotice | undefined
  readonly #deps: PrimaryNoticesDeps
  readonly #received = new Map<string, PrimaryNotice>()
  /** For each linked node, what it was last told. That is null if it may have been lost. */
  readonly #sent = new Map<string, { readonly link: Link; fields: Fields | null }>()
  #commit = { index: 0, atMs: 0 }

  constructor(deps: PrimaryNoticesDeps) {
    this.#deps = deps
    deps.handlers.bind(
      'shard-primary',
      (from, { correlation, fields: [epoch, term, commitIndex, voterIds] }) => {
        const { id, isEdge } = from.peer
        from.reply(correlation, [])
        if (isEdge || from.fencing.isClosed) return
        if (voterIds.length === 0) this.#end(id)
        else this.#received.set(id, { primaryId: id, epoch, term, commitIndex, voterIds })
        deps.onNotice()
      },
    )
  }

  /** A deposed primary may not know it yet, and a node that has restarted may briefly be a mesh of its own. */
  get latest(): PrimaryNotice | undefined {
    let latest: PrimaryNotice | undefined
    for (const notice of this.#received.values()) {
      const isLater = latest === undefined || (notice.epoch - latest.epoch || notice.term - latest.term) > 0
      if (isLater && this.#deps.isMember(notice.primaryId)) latest = notice
    }
    return latest
  }

  onLinkUp(link: Link): void {
    this.#sent.set(link.peer.id, { link, fields: null })
    this.#send(link.peer.id, this.#fields)
  }

  onLinkDown(nodeId: string): void {
    this.#sent.delete(nodeId)
    this.#end(nodeId)
  }

  #end(nodeId: string): void {
    this.ended = this.#received.get(nodeId) ?? this.ended
    this.#received.delete(nodeId)
  }

  onTick(nowMs: number): void {
    const shard = this.#deps.shard()
    const isDue = nowMs - this.#commit.atMs >= COMMIT_INTERVAL_MS || this.#deps.isOutdated(this.#commit)
    if (shard?.primary && isDue) this.#commit = { index: shard.state.log.commitIndex, atMs: nowMs }
    this.announce()
  }

  /** Call when this node has become the primary. The index of an earlier epoch would mean nothing. */
  onElected(): void {
    this.#commit = { index: this.#deps.shard()!.state.log.commitIndex, atMs: this.#commit.atMs }
  }

  announce(): void {
    const fields = this.#fields
    for (const nodeId of this.#sent.keys()) this.#send(nodeId, fields)
  }

  get #fields(): Fields {
    const shard = this.#deps.shard()
    if (!shard?.primary?.isClaiming) return WITHDRAWN
    const { configuration, descriptor, term } = shard.state
    return [descriptor.epoch, term, this.#commit.index, configuration.voters.map(nodeOf)]
  }

  #send(nodeId: string, notice: Fields): void {
    const sent = this.#sent.get(nodeId)!
    const [epoch, term, , voterIds] = notice
    // A voter needs no commit index. It gets the rest because it may have restarted, and not be a member yet.
    const fields: Fields = voterIds.includes(nodeId) ? [epoch, term, 0, voterIds] : notice
    if (sent.fields !== null && isSameNotice(fields, sent.fields)) return
    sent.fields = fields
    sent.link.request(verbs.shardPrimary, fields, EMPTY_BODY, REPLY_TIMEOUT_MS, (outcome) => {
      if (outcome.kind === 'failed') sent.fields = null
    })
    this.#deps.wake()
  }
}

function isSameNotice([epoch, term, commitIndex, voterIds]: Fields, other: Fields): boolean {
  const [otherEpoch, otherTerm, otherIndex, otherIds] = other
  const hasSameVoters = voterIds.length === otherIds.length && voterIds.every((id, at) => id === otherIds[at])
  return epoch === otherEpoch && term === otherTerm && commitIndex === otherIndex && hasSameVoters
}
