/**
 * Determines a session's user: on connect, on authentication, and when the mesh's users change.
 */

import { isOwnAddress } from '../transport/own-addresses.ts'
import { admits, DEFAULT_USER, isOpen, mayHear, powerlessUser, type User } from '../users/user.ts'
import { hostIn } from './announced-address.ts'
import type { Credentials, NodeState } from './node-state.ts'
import type { Session } from './session.ts'

/** Placeholder user for remote clients until this node has received the mesh's users. */
export const UNDECIDED = powerlessUser(DEFAULT_USER)
const USERS_UNKNOWN =
  'LOADING this node has not received the users of its mesh yet: try again or use another node. Until then it admits only an administrator on its own machine'
const ROLL_CALL =
  'LOADING the mesh is waiting for nodes that hold its data: run hypercache status on the machine of this node'

/** Returns the error for a client that cannot log in until this node has received the mesh's users. */
export function usersUnknown(node: NodeState): string {
  if (node.disk?.isLoading) return node.disk.loadingError
  return rollCallError(node, undefined) ?? USERS_UNKNOWN
}

/**
 * Returns an error if cold-start recovery is waiting for missing nodes. The users stored on disk may be stale, so they
 * cannot be used to log in. A client that they would authenticate is still allowed to see which nodes are missing.
 */
export function rollCallError(
  { router, users }: NodeState,
  given: Credentials | undefined,
): string | undefined {
  if (!router?.refusal?.startsWith('LOADING')) return undefined
  const user = users.lastKnown(given?.user ?? DEFAULT_USER) ?? UNDECIDED
  const mayKnow = given === undefined ? isOpen(user) : admits(user, Buffer.from(given.password, 'latin1'))
  return mayKnow ? `${router.refusal} on the machine of this node` : ROLL_CALL
}

export function isFromThisMachine(session: Session): boolean {
  return isOwnAddress(hostIn(session.connection.remoteAddress))
}

/** Gives a new or reset session the user of its certificate, or else the default user. */
export function beginLogin({ users }: NodeState, session: Session): void {
  const name = session.connection.certificateName
  const named = name && users.isKnown ? users.get(name) : undefined
  const isEarly =
    !users.isKnown && (!!name || !isFromThisMachine(session) || !users.isAdministrator(users.default))
  session.user = named?.isOn ? named : isEarly ? UNDECIDED : users.default
  session.isAuthenticated = named?.isOn === true || isOpen(users.default)
}

/** Returns the user if the credentials are valid. `isLocal` reports whether the client is on this machine. */
export function userWith({ users }: NodeState, given: Credentials, isLocal: () => boolean): User | undefined {
  const user = users.get(given.user)
  // Check the password even for an unknown user, so that timing does not reveal which names exist.
  const isRight = admits(user ?? UNDECIDED, Buffer.from(given.password, 'latin1'))
  return isRight && (users.isKnown || (isLocal() && users.isAdministrator(user!))) ? user : undefined
}

/**
 * The log is rate-limited to ten lines per second. Only existing user names are logged, because people type passwords
 * into the wrong field.
 */
export function noteFailedLogin(
  node: NodeState,
  userName: string,
  address: string,
  clientInfo: string,
): void {
  const { log, ports, users } = node
  const atMs = ports.wallMs()
  users.log.add({ reason: 'auth', context: 'toplevel', object: 'AUTH', userName, clientInfo, atMs })
  const user = users.get(userName) === undefined ? '(unknown)' : userName
  log.warning('login failed: wrong password or token, or the user is disabled', { address, user })
}

/**
 * Revalidates all sessions after the users have changed. As in Redis, a session continues under the new rules even if
 * its user is now disabled. It is closed if its user is deleted or loses access to a subscribed channel. `wasKnown`
 * means that the sessions authenticated against the mesh's users.
 */
export function renewLogins(node: NodeState, wasKnown: boolean): void {
  for (const session of [...node.clients.all()]) {
    const old = session.user
    if (old === UNDECIDED) beginLogin(node, session)
    // The user of an HTTP token has no rules that could change.
    if (old === UNDECIDED || old.selectors.length === 0) continue
    const user = node.users.get(old.name)
    // HTTP clients send their password with each request. A password from the local file may have been changed while
    // this node was offline.
    const needsSameLogin = session.isHttp || (!wasKnown && session.isAuthenticated)
    const isOver =
      user === undefined || (needsSameLogin && !keepsLogins(old, user)) || !mayGoOn(node, session, user)
    session.user = isOver ? powerlessUser(old.name) : user
    // A user may have deleted itself, alone or in a transaction.
    if (isOver)
      disconnect(node, session, session.lastCommand.startsWith('acl|') || session.connection.isAnswering)
  }
}

function keepsLogins(old: User, user: User): boolean {
  if (!user.isOn || user.needsNoPassword) return user.isOn
  return !old.needsNoPassword && old.passwords.every((hash) => user.passwords.includes(hash))
}

function mayGoOn({ users }: NodeState, { isMonitor, subscriptions }: Session, user: User): boolean {
  if (isMonitor && !users.may(user, 'monitor')) return false
  if (subscriptions === null) return true
  const { channel, pattern, shard } = subscriptions
  return (
    [...channel, ...shard].every((name) => mayHear(user, name, false)) &&
    [...pattern].every((name) => mayHear(user, name, true))
  )
}

/** Closes a client's connection. Set `getsReply` if the client's own request caused this and must still get its reply. */
export function disconnect(node: NodeState, session: Session, getsReply: boolean): void {
  session.isClosing = true
  if (getsReply) return session.connection.closeAfterFlush()
  node.clients.remove(session)
  node.channels.forget(session)
  node.watches.unwatch(session)
  node.monitors.remove(session)
  node.waiters.forget(session)
  node.tracking.end(session)
  session.connection.destroy('killed')
}
