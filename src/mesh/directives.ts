/**
 * Mesh directives [Machine]: makes CONFIG SET change all nodes. The values are a catalog, so each node gets them on every new link
 * before any data, and the last change of a directive wins everywhere. The catalog holds only what CONFIG SET has changed: for
 * the other directives each node follows its own configuration.
 */

import type { Directive } from '../config/directive.ts'
import { meshRowsOf } from '../config/directives.ts'
import { parseValue } from '../config/parse-value.ts'
import { OK } from '../routing/forwarding/merge-replies.ts'
import { errorReply } from '../routing/forwarding/refusals.ts'
import { Catalog, type CatalogEntry } from '../scripting/catalog.ts'
import type { DirectivePeers } from '../session/node-state.ts'
import type { Session } from '../session/session.ts'
import { verbs } from '../transport/verbs.ts'
import type { MeshCatalogs } from './catalogs.ts'
import type { MeshParts } from './parts.ts'
import { meshPassword } from './secret.ts'
import { membershipSettings } from './settings.ts'
import type { MeshUsers } from './users.ts'

export interface DirectivesParts extends MeshParts {
  readonly catalogs: MeshCatalogs
  readonly users: MeshUsers
}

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
  readonly catalog = new Catalog({ onChanged() {} })
  readonly #meshPassword: string

  constructor(parts: DirectivesParts) {
    const { config } = parts.node.state
    this.#parts = parts
    this.#meshPassword = meshPassword(config)
    parts.catalogs.add(this.catalog, {
      verb: verbs.directives,
      isValid: (entry) => this.#read(entry) !== undefined,
      shownTo: (peerId, entry) =>
        !parts.pool.isTrusted(peerId) && meshRowsOf([entry.name])[0]!.isSecret ? undefined : entry,
      onMerged: () => this.adopt(),
    })
    for (const name of MEMBERSHIP_TIMES)
      config.onChange(name, () => parts.membership.configure(membershipSettings(config)))
  }

  set(session: Session, pairs: readonly string[], isLocal: boolean, mayWait: boolean): void {
    const { catalogs, clock, node, users } = this.#parts
    const { config } = node.state
    catalogs.change({ session, name: 'CONFIG SET', mayWait }, this.catalog, () => {
      const refusal = config.setMany(pairs, isLocal)
      if (refusal !== undefined) return errorReply(`ERR ${refusal.replace(/[\r\n]/g, ' ')}`)
      const entries = meshRowsOf(pairs).map((row) =>
        this.catalog.put(row.name, config.requested(row), clock.wallMs()),
      )
      this.adopt()
      if (entries.some(({ name }) => name === 'requirepass'))
        users.share(node.state.users.followRequirepass(clock.wallMs()))
      return { entries, reply: OK }
    })
  }

  onRewrite(): void {
    const { members, node } = this.#parts
    // A node that is alone has nobody to be locked out from, so its next start closes the bus port with the new password.
    if (members.hasOthers) node.state.config.keepMeshPassword(this.#meshPassword)
  }

  /** The values of the former mesh must not reach the new one. */
  onMeshChanged(nowMs: number): void {
    this.catalog.clear(nowMs)
    this.#parts.node.state.config.forgetMesh()
  }

  /** Takes all entries each time, so that a value that had to wait for another one is taken with it. */
  adopt(cause = 'CONFIG SET at another node has changed directives'): void {
    const { config, log } = this.#parts.node.state
    const entries = this.catalog.changedSince(0)
    const texts = new Map(entries.map((entry) => this.#read(entry)!))
    const names = [...texts].filter(([row, text]) => config.requested(row) !== text).map(([{ name }]) => name)
    const problem = config.adopt(texts)
    // An import renews its directive every few seconds, and has log lines of its own.
    if (names.every((name) => name === 'import-until')) return
    log.notice(cause, { directives: names.join(' ') })
    if (problem !== undefined)
      log.warning('this node cannot follow the mesh: set both directives with one CONFIG SET', { problem })
  }

  /** Undefined: the entry is not a valid value of a directive of the mesh. */
  #read({ name, source }: CatalogEntry): [Directive, string] | undefined {
    const [row] = meshRowsOf([name])
    if (row?.name !== name || source === null) return undefined
    return 'error' in parseValue(row, source, undefined) ? undefined : [row, source]
  }
}
