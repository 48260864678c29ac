/**
 * Login [Machine]: AUTH and HELLO, and the requests that cannot be judged at once. Such a request is held and dispatched again:
 * while this node has not heard the users of its mesh, and while the authenticator of the program decides.
 */
import type { Args } from '../../../resp/index.ts'
import { clientLine } from '../../session/client-line.ts'
import {
  isFromThisMachine,
  noteFailedLogin,
  rollCallError,
  UNDECIDED,
  usersUnknown,
  userWith,
} from '../../session/logins.ts'
import type { Credentials, NodeState } from '../../session/node-state.ts'
import type { Session } from '../../session/session.ts'
import { DEFAULT_USER } from '../../users/user.ts'
import type { Call } from '../call.ts'
import type { CommandRow } from '../command-row.ts'

const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.'
/** As long as a starting node parks a request for a key. */
const WAIT_MS = 10_000
/** Scripts wait for the PONG of one node before they start the next one, without which the first finds no mesh. */
const NEED_NO_USERS = new Set(['ping', 'quit'])

/** By session: the user that the authenticator has named, if any; null while it decides. */
const outcomes = new WeakMap<Session, string | undefined | null>()
/** By session: when its request was held first. */
const heldSinceMs = new WeakMap<Session, number>()

/** Undefined: the request is no login, or it names no password. */
function credentialsOf(session: Session, row: Pick<CommandRow, 'name'>, args: Args): Credentials | undefined {
  let at = row.name === 'auth' && args.count <= 3 ? args.count - 1 : 0
  for (let i = 2; row.name === 'hello' && i + 2 < args.count; i += 2) if (args.is(i, 'AUTH')) at = ++i + 1
  if (at === 0) return undefined
  const user = at === 1 ? DEFAULT_USER : args.text(at - 1)
  return { user, password: args.text(at), address: session.connection.remoteAddress }
}

/** True: the request has to be held. A text: its error. `release` dispatches the held requests again. */
export function mustWait(
  node: NodeState,
  session: Session,
  row: CommandRow,
  args: Args,
  release: () => void,
): boolean | string {
  const { authenticator, ports, users } = node
  if (users.isKnown && authenticator === null) return false
  const given = credentialsOf(session, row, args)
  const isWrong = given !== undefined && userWith(node, given, () => isFromThisMachine(session)) === undefined
  if (
    !users.isKnown &&
    (isWrong || (given === undefined && session.user === UNDECIDED && !NEED_NO_USERS.has(row.name)))
  ) {
    const refusal = rollCallError(node, given)
    if (refusal !== undefined) return refusal
    const nowMs = ports.monotonicUs() / 1000
    // The later requests of a pipeline do not wait again.
    if (!heldSinceMs.has(session)) heldSinceMs.set(session, nowMs)
    return nowMs - heldSinceMs.get(session)! < WAIT_MS || usersUnknown(node)
  }
  // Inside a transaction no reply can wait.
  if (!isWrong || authenticator === null || session.transaction !== null) return false
  if (outcomes.has(session)) return outcomes.get(session) === null
  outcomes.set(session, null)
  authenticator(given, (name) => {
    outcomes.set(session, name)
    release()
  })
  return true
}

/** Logs the session in by the AUTH or HELLO that runs. False: the error is replied. */
export function logIn({ args, node, nowMs, reply, row, session }: Call): boolean {
  const given = credentialsOf(session, row, args)!
  const named = node.users.get(outcomes.get(session) ?? ' ')
  const user = userWith(node, given, () => isFromThisMachine(session)) ?? (named?.isOn ? named : undefined)
  if (user === undefined) {
    noteFailedLogin(node, given.user, given.address, clientLine(session, nowMs))
    reply.error(WRONG_PASSWORD)
    return false
  }
  session.isAuthenticated = true
  session.user = user
  return true
}

/** Call when AUTH or HELLO has run or was refused: an outcome is for one request. */
export function forgetOutcome(session: Session): void {
  outcomes.delete(session)
}
