/**
 * Takes a change of the users or functions to the primary of slot 0 (catalogs/ordered-changes.ts).
 *
 *   MESH-CATALOG request BYTES    a client's request, such as ACL SETUSER or FUNCTION LOAD
 *   MESH-CATALOG file TEXT        ACL LOAD, with the users from the file of the coordinator
 *   MESH-CATALOG password RULE    CONFIG SET requirepass, for a default user that has rules of its own
 */

import { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import { commandTableOf } from '../../../redis/commands/command-table.ts'
import type { Dispatch } from '../../../redis/commands/dispatch.ts'
import type { NodeState } from '../../../redis/session/node-state.ts'
import type { Session } from '../../../redis/session/session.ts'
import { NO_TRIES, type Tries } from '../forwarding/forward-frame.ts'
import { DISCARDED, NOT_PRIMARY, UNCOMMITTED, UNREACHABLE } from '../forwarding/refusals.ts'
import { refuseOrSignal } from '../forwarding/signals.ts'
import {
  type ReplyCallback,
  type SubRequestDeps,
  type SubRequestReceiver,
  tryParseRequest,
} from '../forwarding/sub-request-sender.ts'

export interface CatalogRequestDeps {
  readonly call: Call
  readonly dispatch: Dispatch
  readonly node: NodeState
}

export const CATALOG = 'MESH-CATALOG'

export type CatalogRequest = readonly [kind: 'request' | 'file' | 'password', bytes: Buffer]

const MALFORMED_REQUEST = 'ERR malformed change of a catalog'

/** The change is not in the log. If its entry is lost, it may still take effect, so it is never sent again. */
export function sendCatalogRequest(
  { roles, sender }: SubRequestDeps,
  clientFlags: number,
  catalogRequest: CatalogRequest,
  onReply: ReplyCallback,
): void {
  const raw = Args.fromList([CATALOG, ...catalogRequest]).bytes
  const request = { raw, slot: 0, isWrite: true, isOneSlot: true, database: 0, clientFlags }
  const send = (tries: Tries): void => {
    const nodeId = roles.primaryId(0)
    if (nodeId === undefined) onReply(UNREACHABLE)
    else sender.send(nodeId, request, receiver, 0, tries)
  }
  const receiver: SubRequestReceiver = {
    fillReply: (_index, reply) => onReply(reply.equals(DISCARDED) ? UNCOMMITTED : reply),
    reroute: (_index, tries) => send(tries),
  }
  send(NO_TRIES)
}

/** `blocker` is the result of `InternalCommands.checkAdmission`. */
export function runCatalogRequest(
  deps: CatalogRequestDeps,
  session: Session,
  args: Args,
  blocker: string | undefined,
): void {
  const { call, dispatch, node } = deps
  const { catalogOrder, users } = node
  const { writer } = session
  if (blocker === 'parked') return
  if (blocker !== undefined || catalogOrder?.isPrimary !== true)
    return void refuseOrSignal(session, blocker ?? NOT_PRIMARY)
  if (args.count !== 3) return writer.error(MALFORMED_REQUEST)
  if (args.is(1, 'REQUEST')) {
    const inner = tryParseRequest(args.copy(2))
    const isChange = inner !== undefined && commandTableOf(call).specOf(inner)?.changesCatalog === true
    return isChange ? dispatch.onRequest(session, inner) : writer.error(MALFORMED_REQUEST)
  }
  const isFile = args.is(1, 'FILE')
  if (!isFile && !args.is(1, 'PASSWORD')) return writer.error(MALFORMED_REQUEST)
  const { length } = writer
  catalogOrder.changeHere(session, users.catalog, () => {
    const error = isFile ? users.load(args.text(2)) : users.setDefaultPassword(args.text(2))
    if (error === undefined) writer.ok()
    else writer.error(`ERR ${error}`)
  })
  dispatch.onWritten(session, length)
}
