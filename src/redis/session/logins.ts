/**
 * Determines a session's user: on connect, on authentication, and when the mesh's users change.
 */

import { isOwnAddress } from '../../transport/own-addresses.ts'
import {
  checkPassword,
  DEFAULT_USER,
  denyAllUser,
  isPasswordless,
  mayAccessChannel,
  type User,
} from '../users/user.ts'
import { hostIn } from './announced-address.ts'
import type { Credentials, NodeState } from './node-state.ts'
import type { Session } from './session.ts'

/** Placeholder user for remote clients until this node has received the mesh's users. */
export const UNDECIDED = denyAllUser(DEFAULT_USER)
const USERS_UNKNOWN =
  'LOADING this node has not received the users of its mesh yet: try again or use another node. Until then it admits only an administrator on its own machine'
const COLD_START_ERROR =
  'LOADING the mesh is waiting for nodes that hold its data: run hypercache status on the machine of this node'

/** Returns the error for a client that cannot log in until this node has received the mesh's users. */
export function usersUnknownError(node: NodeState): string {
  if (node.disk?.isLoading) return node.disk.loadingError
  return coldStartError(node, undefined) ?? USERS_UNKNOWN
}

/**
 * Returns an error if cold-start recovery is waiting for missing nodes. The users stored on disk may be stale, so they
 * cannot be used to log in. A client that they would authenticate is still allowed to see which nodes are missing.
 */
export function coldStartError(
  { router, users }: NodeState,
  credentials: Credentials | undefined,
): string | undefined {
  if (!router?.refusal?.startsWith('LOADING')) return undefined
  const user = users.lastKnown(credentials?.user ?? DEFAULT_USER) ?? UNDECIDED
  const maySeeDetails =
    credentials === undefined
      ? isPasswordless(user)
      : checkPassword(user, Buffer.from(credentials.password, 'latin1'))
  return maySeeDetails ? `${router.refusal} on the machine of this node` : COLD_START_ERROR
}

export function isFromThisMachine(session: Session): boolean {
  return isOwnAddress(hostIn(session.connection.remoteAddress))
}

/** Gives a new or reset session the user of its certificate, or else the default user. */
export function beginLogin(node: NodeState, session: Session): void {
  const { users } = node
  const name = session.connection.certificateName
  const named = name && users.isKnown ? users.get(name) : undefined
  const isEarly =
    !users.isKnown && (!!name || !isFromThisMachine(session) || !users.isAdministrator(users.default))
  session.user = named?.isOn ? named : isEarly ? UNDECIDED : users.default
  session.isAuthenticated = named?.isOn === true || isPasswordless(users.default)
  session.database = databaseAfterLogin(node, session, session.user)
}

/** The user's home database, unless the client has chosen one. A user none of whose databases exists stays in 0, where it is refused. */
export function databaseAfterLogin({ config }: NodeState, session: Session, { homeDatabase }: User): number {
  if (session.hasChosenDatabase) return session.database
  return homeDatabase < config.number('databases') ? homeDatabase : 0
}

/** Returns the user if the credentials are valid. `isLocal` reports whether the client is on this machine. */
export function verifyCredentials(
  { users }: NodeState,
  credentials: Credentials,
  isLocal: () => boolean,
): User | undefined {
  const user = users.get(credentials.user)
  // Check the password even for an unknown user, so that timing does not reveal which names exist.
  const isValid = checkPassword(user ?? UNDECIDED, Buffer.from(credentials.password, 'latin1'))
  return isValid && (users.isKnown || (isLocal() && users.isAdministrator(user!))) ? user : undefined
}

/**
 * The log is rate-limited to ten lines per second. Only existing user names are logged, because people type passwords
 * into the wrong field.
 */
export function logFailedLogin(node: NodeState, userName: string, address: string, clientInfo: string): void {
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
export function revalidateSessions(node: NodeState, wasKnown: boolean): void {
  for (const session of [...node.clients.all()]) {
    const old = session.user
    if (old === UNDECIDED) beginLogin(node, session)
    // The user of an HTTP token has no rules that could change.
    if (old === UNDECIDED || old.selectors.length === 0) continue
    const user = node.users.get(old.name)
    // HTTP clients send their password with each request. A password from the local file may have been changed while
    // this node was offline.
    const needsSameLogin = session.isHttp || (!wasKnown && session.isAuthenticated)
    const mustDisconnect =
      user === undefined ||
      (needsSameLogin && !acceptsOldCredentials(old, user)) ||
      !mayStayConnected(node, session, user)
    session.user = mustDisconnect ? denyAllUser(old.name) : user
    if (user !== old) node.tracking.onUserChanged(session)
    // The login is complete only now. Later changes move no client, whose keys would seem to vanish between two commands.
    if (!wasKnown && node.users.isKnown && !session.isHttp)
      session.database = databaseAfterLogin(node, session, session.user)
    // A user may have deleted itself, alone or in a transaction.
    const { connection, isBlocked, lastCommand } = session
    const mayBeCause = lastCommand.startsWith('acl|') || (lastCommand === 'exec' && isBlocked)
    if (mustDisconnect) disconnect(node, session, mayBeCause || connection.isReplying)
    else if (session.isBlocked) node.reauthorizeBlocked(session)
  }
}

function acceptsOldCredentials(old: User, user: User): boolean {
  if (!user.isOn || user.needsNoPassword) return user.isOn
  return !old.needsNoPassword && old.passwords.every((hash) => user.passwords.includes(hash))
}

function mayStayConnected({ users }: NodeState, { isMonitor, subscriptions }: Session, user: User): boolean {
  if (isMonitor && !users.may(user, 'monitor')) return false
  if (subscriptions === null) return true
  const { channel, pattern, shard } = subscriptions
  return (
    [...channel, ...shard].every((name) => mayAccessChannel(user, name, false)) &&
    pattern.values().every((name) => mayAccessChannel(user, name, true))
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
