/**
 * Makes SCRIPT and FUNCTION apply to the whole mesh: loaded scripts and libraries are replicated to every node in
 * catalogs, and KILL and STATS locate the node that is running a long script. A script's writes are replicated like
 * those of any command. A runaway script is rolled back and then refused by all nodes.
 */

import { Args } from '../../../../resp/index.ts'
import type { CommandTable } from '../../../redis/commands/command-table.ts'
import type { Executor } from '../../../redis/commands/execute.ts'
import type { CatalogEntry } from '../../../redis/scripting/catalog.ts'
import { idOf, REFUSED_MS } from '../../../redis/scripting/refused-scripts.ts'
import type { Script } from '../../../redis/scripting/script.ts'
import { shaOf } from '../../../redis/scripting/script-cache.ts'
import { readLibraryShebang } from '../../../redis/scripting/shebang.ts'
import { createInternalSession } from '../../../redis/session/internal-session.ts'
import { ReplyPlaceholder } from '../../../redis/session/reply-placeholder.ts'
import type { PendingReply, Rollback, ScriptPeers } from '../../../redis/session/scripting.ts'
import { EMPTY_BODY, type FrameOf, type PeerChannel } from '../../../transport/link-ports.ts'
import { verbs } from '../../../transport/verbs.ts'
import type { MeshMembers } from '../../membership/members.ts'
import type { MeshReplication } from '../../replication/mesh-replication.ts'
import type { ForwardProtocol } from '../../routing/forwarding/forward-protocol.ts'
import { errorReply } from '../../routing/forwarding/refusals.ts'
import type { MeshBusy } from '../busy.ts'
import { BusyPrimary, type BusyPrimaryDeps } from './busy-primary.ts'
import type { MeshCatalogs } from './catalogs.ts'

export interface MeshScriptsDeps extends BusyPrimaryDeps {
  readonly forwardProtocol: ForwardProtocol
  readonly members: MeshMembers
  readonly replication: MeshReplication
  readonly busy: MeshBusy
  readonly catalogs: MeshCatalogs
  readonly executor: Executor
  readonly table: CommandTable
}

/** The only commands that a peer may run through the `running-script` verb, identified by index. */
const RUNNING_SCRIPT_COMMANDS = ['SCRIPT KILL', 'FUNCTION KILL', 'FUNCTION STATS']
const DEADLINE_MS = 2000
const REPAIR_INTERVAL_MS = 1000

export class MeshScripts implements ScriptPeers {
  readonly rollback: Rollback
  readonly #deps: MeshScriptsDeps
  readonly #busyPrimary: BusyPrimary
  #repairedMs = 0

  constructor(deps: MeshScriptsDeps) {
    const { handlers } = deps
    this.#deps = deps
    this.#busyPrimary = new BusyPrimary(deps)
    const { cache, libraries, refused } = deps.node.scripting
    deps.catalogs.addOrdered(libraries.catalog, { isValid: isLibrary })
    deps.catalogs.add(cache.catalog, {
      verb: verbs.scripts,
      isValid: isScript,
      mayChange: (peerId, kind) => this.#allows(peerId, kind === 'put' ? 'evalsha' : 'script|flush'),
    })
    handlers.bind('running-script', (from, frame) => this.#onRunningScript(from, frame))
    handlers.bind('refused-script', (_from, { fields }) => refused.add(...fields))
    this.rollback = deps.replication.createRollback()
  }

  /** An edge key limits its node to the commands of one ACL user. */
  #allows(peerId: string, command: string): boolean {
    const { node, forwardProtocol } = this.#deps
    return node.users.may(forwardProtocol.userOf(peerId), command)
  }

  mayBlockFor(durationMs: number): boolean {
    return this.#deps.busy.mayBlockFor(durationMs)
  }

  refuse(script: Script, request: Args): void {
    const { catalogs, node, pool, wake } = this.#deps
    const fields = [idOf(script, request), REFUSED_MS] as const
    node.scripting.refused.add(...fields)
    for (const peerId of catalogs.linkedDataNodes) pool.send(peerId, verbs.refusedScript, fields, EMPTY_BODY)
    wake()
  }

  announceBusy(): void {
    this.#busyPrimary.announce()
  }

  onLinkUp(peerId: string): void {
    const { node, pool } = this.#deps
    for (const fields of node.scripting.refused.list())
      pool.send(peerId, verbs.refusedScript, fields, EMPTY_BODY)
  }

  onTick(nowMs: number): void {
    this.#busyPrimary.poll()
    if (nowMs - this.#repairedMs < REPAIR_INTERVAL_MS) return
    this.#repairedMs = nowMs
    this.#deps.catalogs.repair()
    this.#deps.node.scripting.refused.dropOld()
  }

  share(entries: readonly CatalogEntry[], reply: PendingReply | null): void {
    const { catalogs, node } = this.#deps
    const release = reply === null || catalogs.linkedDataNodes.size === 0 ? undefined : deferReply(reply)
    // Scripts are a cache, and need no majority: a client that gets -NOSCRIPT sends its script again.
    catalogs.share(node.scripting.cache.catalog, entries, () => release?.(undefined))
  }

  queryRunning(command: string, reply: PendingReply): void {
    const { busy, catalogs, members, pool } = this.#deps
    if (catalogs.linkedDataNodes.size === 0) return
    const fields = [RUNNING_SCRIPT_COMMANDS.indexOf(command), reply.session.protocol === 3] as const
    const release = deferReply(reply)
    let found: Buffer | undefined
    let failure: Buffer | undefined
    let pendingCount = catalogs.linkedDataNodes.size
    for (const peerId of catalogs.linkedDataNodes) {
      pool.request(peerId, verbs.runningScript, fields, EMPTY_BODY, DEADLINE_MS, (outcome) => {
        if (outcome.kind === 'reply' && outcome.body.length > 0) found ??= Buffer.from(outcome.body)
        else if (outcome.kind !== 'reply' && busy.isBusy(peerId)) {
          const address = members.clientAddressOf(peerId, reply.session) ?? peerId
          failure = errorReply(
            `TIMEOUT the busy node ${address} does not reply: send ${command} to that node`,
          )
        }
        if (--pendingCount === 0) release(found ?? failure)
      })
    }
  }

  #onRunningScript(from: PeerChannel, { correlation, fields }: FrameOf<'running-script'>): void {
    const [commandIndex, isResp3] = fields
    const { executor, node, table } = this.#deps
    const tokens = RUNNING_SCRIPT_COMMANDS[commandIndex]?.split(' ')
    if (tokens === undefined || !this.#allows(from.peer.id, tokens.join('|').toLowerCase()))
      return from.fail(correlation, 'unknown command')
    const session = createInternalSession()
    session.writer.protocol = isResp3 ? 3 : 2
    if (node.scripting.long !== null)
      executor.execute(session, table.named(tokens.join('|'))!, Args.from(...tokens), false)
    from.reply(correlation, [], session.writer.detach())
  }
}

/**
 * Removes the reply from the output buffer and blocks the client. The returned function sends that reply or a
 * replacement.
 */
function deferReply({ session, start }: PendingReply): (replacement: Buffer | undefined) => void {
  const original = session.writer.cut(start)
  const placeholder = new ReplyPlaceholder(session)
  placeholder.hold()
  return (replacement) => placeholder.fill(replacement ?? original)
}

function isScript({ name, source }: CatalogEntry): boolean {
  return source !== null && shaOf(source) === name
}

function isLibrary({ contents, name, source }: CatalogEntry): boolean {
  const shebang = source === null ? { name } : readLibraryShebang(source)
  return (
    typeof shebang !== 'string' && shebang.name === name && (source === null) === (contents === undefined)
  )
}
