/**
 * Mesh directives [Machine]: makes CONFIG SET change all nodes. The values are a catalog, so each node gets them on every new link
 * before any data, and the last change of a directive wins everywhere. The catalog holds only what CONFIG SET has changed: for
 * the other directives each node follows its own configuration.
 */
import type { Directive } from '../config/directive.ts'
import { meshRowsOf } from '../config/directives.ts'
import { parseValue } from '../config/parse-value.ts'
import { errorReply, OK } from '../routing/forwarding/merge-replies.ts'
import { DIRECTIVES_UNCONFIRMED, NO_MAJORITY } from '../routing/forwarding/refusals.ts'
import { ReplyPlaceholder } from '../routing/forwarding/reply-placeholder.ts'
import { Catalog, type CatalogEntry } from '../scripting/catalog.ts'
import type { DirectivePeers } from '../session/node-state.ts'
import type { Session } from '../session/session.ts'
import { wallMsOf } from '../store/hybrid-logical-clock.ts'
import { verbs } from '../transport/verbs.ts'
import type { MeshCatalogs } from './catalogs.ts'
import type { MeshParts } from './parts.ts'
import { meshPassword } from './secret.ts'
import { membershipSettings } from './settings.ts'

export interface DirectivesParts extends MeshParts {
  readonly catalogs: MeshCatalogs
}

/** A request waits for a majority as long as one for a key does: the node may have just started. */
const [WAIT_MS, LOOK_MS] = [3000, 100]
const ONLY_EDGE_KEY = errorReply(
  'NOPERM this node has only an edge key, so it changes no setting of the mesh: ask a data node',
)
const MEMBERSHIP_TIMES = [
  'heartbeat-interval',
  'suspect-timeout',
  'dead-timeout',
  'evict-timeout',
  'cross-dc-heartbeat-interval',
  'cross-dc-acceptable-pause',
] as const

export class MeshDirectives implements DirectivePeers {
  readonly #parts: DirectivesParts
  /** It has at most one entry for each directive. */
  readonly #catalog = new Catalog({ onChanged() {} })
  readonly #meshPassword: string

  constructor(parts: DirectivesParts) {
    const { config } = parts.node.state
    this.#parts = parts
    this.#meshPassword = meshPassword(config)
    parts.catalogs.add(this.#catalog, {
      verb: verbs.directives,
      isValid: (entry) => this.#read(entry) !== undefined,
      isHiddenFrom: (peerId, { name }) =>
        parts.pool.edgeUserOf(peerId) !== undefined && meshRowsOf([name])[0]!.isSecret === true,
      onMerged: () => this.#adopt(),
    })
    for (const name of MEMBERSHIP_TIMES)
      config.onChange(name, () => parts.membership.configure(membershipSettings(config)))
  }

  set(session: Session, pairs: readonly string[], isLocal: boolean, mayWait: boolean): void {
    const { catalogs, clock, node } = this.#parts
    const untilMs = clock.monotonicMs() + (mayWait ? WAIT_MS : 0)
    let place: ReplyPlaceholder | undefined
    let hasReplied = false
    const reply = (bytes: Buffer): void => {
      if (hasReplied) return
      hasReplied = true
      if (place === undefined) session.writer.raw(bytes, 0, bytes.length)
      else place.fill(bytes)
    }
    const attempt = (): void => {
      if (this.#parts.settings.edgeUser !== undefined) reply(ONLY_EDGE_KEY)
      else if (catalogs.hasMajority) this.#change(pairs, isLocal, reply)
      else if (clock.monotonicMs() >= untilMs) reply(NO_MAJORITY)
      // A client that has gone may have sent a later change since.
      else clock.after(LOOK_MS, () => node.state.clients.get(session.id) === session && attempt())
    }
    attempt()
    // Inside a transaction a reply cannot wait for other nodes.
    if (!mayWait) reply(OK)
    if (hasReplied) return
    place = new ReplyPlaceholder(session)
    place.hold()
  }

  onRewrite(): void {
    const { members, node } = this.#parts
    // A node that is alone has nobody to be locked out from, so its next start closes the bus port with the new password.
    if (members.hasOthers) node.state.config.keepMeshPassword(this.#meshPassword)
  }

  /** The values of the former mesh must not reach the new one. */
  onMeshChanged(nowMs: number): void {
    this.#catalog.clear(nowMs)
    this.#parts.node.state.config.forgetMesh()
  }

  #change(pairs: readonly string[], isLocal: boolean, reply: (bytes: Buffer) => void): void {
    const { catalogs, clock, node, wake } = this.#parts
    const { config } = node.state
    const refusal = config.setMany(pairs, isLocal)
    if (refusal !== undefined) return reply(errorReply(`ERR ${refusal.replace(/[\r\n]/g, ' ')}`))
    const entries = meshRowsOf(pairs).map((row) =>
      this.#catalog.put(row.name, config.requested(row), clock.wallMs()),
    )
    this.#adopt()
    catalogs.share(this.#catalog, entries, (isConfirmed) => reply(isConfirmed ? OK : DIRECTIVES_UNCONFIRMED))
    wake()
  }

  /** Takes all entries each time, so that a value that had to wait for another one is taken with it. */
  #adopt(): void {
    const { clients, config, log, startedMs } = this.#parts.node.state
    const entries = this.#catalog.changedSince(0)
    const texts = new Map(entries.map((entry) => this.#read(entry)!))
    const names = [...texts].filter(([row, text]) => config.requested(row) !== text).map(([{ name }]) => name)
    const problem = config.adopt(texts)
    if (names.length === 0) return
    log.notice('CONFIG SET at another node has changed directives', { directives: names.join(' ') })
    if (problem !== undefined)
      log.warning('this node cannot follow the mesh: set both directives with one CONFIG SET', { problem })
    if (!names.includes('requirepass') || config.text('requirepass') === '') return
    if (wallMsOf(entries.find(({ name }) => name === 'requirepass')!.version) >= startedMs) return
    // These clients came in with the password of the file, which was out of date before this node started.
    for (const session of [...clients.all()]) {
      session.isAuthenticated = false
      session.connection.destroy('killed')
    }
  }

  /** Undefined: the entry is not a valid value of a directive of the mesh. */
  #read({ name, source }: CatalogEntry): [Directive, string] | undefined {
    const [row] = meshRowsOf([name])
    if (row?.name !== name || source === null) return undefined
    return 'error' in parseValue(row, source, undefined) ? undefined : [row, source]
  }
}
