/**
 * Authenticates and authorizes HTTP requests. A token is the value of a token directive, the default user's password,
 * or `user:password`. A node without tokens or passwords trusts local clients, as its client port does.
 *
 * CSRF and SSRF: many applications fetch URLs on behalf of others, and a browser does so for any page its user opens
 * (`<img src="/flushall">` sends no Origin header). Such a request carries the sender's ambient credentials: a local
 * address or a client certificate. So cross-origin requests are refused, and a GET with only ambient credentials is
 * read-only.
 */

import { hasTokens, TOKENS } from '../config/http-tokens.ts'
import { SIGNATURE_WINDOW_MS, type UsedSignatures } from '../mesh/services/catalogs/used-signatures.ts'
import { logFailedLogin, usersUnknownError, verifyCredentials } from '../redis/session/logins.ts'
import type { Credentials, NodeState } from '../redis/session/node-state.ts'
import { checkPassword, DEFAULT_USER, isPasswordless, trustedUser, type User } from '../redis/users/user.ts'
import { percentDecoded } from './json-bytes.ts'
import { type Problem, problem } from './problem.ts'
import {
  ACCESS_LEVELS,
  type Access,
  type HttpHead,
  type Pending,
  type Requester,
  type Route,
} from './route.ts'
import { SIGNED, signatureOf } from './signed-requests.ts'

export const TOKEN_PARAMETER = '_token'
const TOKEN_IN_QUERY = new RegExp(`(?:^|&)${TOKEN_PARAMETER}=([^&]*)`)
const unauthorized = (why: string): Problem => problem(401, 'UNAUTHORIZED', `WRONGPASS ${why}`)
export const UNAUTHORIZED = unauthorized(
  'invalid or missing token: send Authorization: Bearer with an HTTP token of this node',
)
export const BAD_SIGNATURE = unauthorized(
  'the signature is malformed, or does not match the request and a token of this node',
)
const REPLAY_PROBLEMS = {
  used: unauthorized('this signature has already been used: sign each request with a new nonce'),
  untimely: unauthorized(
    `the time of the signature is more than ${SIGNATURE_WINDOW_MS / 1000} s from the clock of this node, or before its start: sign the request again`,
  ),
  unknown: problem(
    503,
    'NOT_DONE',
    'TRYAGAIN this signature could not be recorded on a majority of nodes, or its token has signed too many requests in the last minute: sign the request again',
  ),
}
const loading = (node: NodeState) => problem(503, 'NOT_DONE', usersUnknownError(node))
const CROSS_ORIGIN = problem(403, 'FORBIDDEN', 'cross-origin requests are not allowed')
const CONFINED = problem(
  403,
  'FORBIDDEN',
  'NOPERM this request covers all databases, and this user is confined to some of them',
)
const NO_FETCH_METADATA = problem(
  403,
  'FORBIDDEN',
  'a browser that sends no Sec-Fetch-Site must send an Authorization header: use localhost, or HTTPS and a current browser',
)
const NOT_LOCAL = problem(
  403,
  'FORBIDDEN',
  'only local clients are allowed: start the node with --http-token',
)
const UNTRUSTED_HOST = problem(
  403,
  'FORBIDDEN',
  'this host name is not allowed: use localhost or an address, or start the node with --http-token',
)

/** A built-in user for each token directive, restricted by its access level. */
const TOKEN_USERS = TOKENS.map(([directive, access]) => ({ directive, access, user: trustedUser(directive) }))
/** The ACL command required for each access level, unless the route specifies one. */
const COMMANDS: Readonly<Record<Access, string>> = {
  metrics: 'mesh|info',
  read: 'mesh|info',
  write: 'set',
  admin: 'config|set',
}

export type Outcome = Requester | Problem

/** Needs only the request line and headers, so that no body is buffered for a client whose credentials are invalid. */
export function requesterOf(
  head: HttpHead,
  node: NodeState,
  signatures: UsedSignatures,
): Outcome | Pending<Outcome> {
  if (isCrossOrigin(head)) return CROSS_ORIGIN
  const { users } = node
  if (!users.isKnown && !head.isFromThisMachine) return loading(node)
  const authorization = head.headers.get('authorization')
  const token = tokenOf(head)
  const byToken = tokenRequester(node, (value) => isSameToken(token, value))
  if (byToken !== undefined) return byToken
  if (SIGNED.test(authorization ?? '')) return signerOf(head, node, signatures)
  const candidates = credentialsOf(token, head, node)
  for (const given of candidates) {
    const user = verifyCredentials(node, given, () => head.isFromThisMachine)
    if (user !== undefined)
      return { access: 'admin', user, credential: { kind: 'password', password: given.password } }
  }
  const certificateUser = token === '' && users.isKnown ? users.get(head.certificateName || ' ') : undefined
  if (certificateUser?.isOn) return ambientRequester(head, certificateUser, 'certificate')
  if (!requiresToken(node) && candidates.length === 0)
    return checkLocalRequest(head, node) ?? ambientRequester(head, users.default, 'local')
  if (token === '') return UNAUTHORIZED
  return users.isKnown
    ? tryAuthenticator(
        candidates[0] ?? { user: DEFAULT_USER, password: token, address: head.remoteAddress },
        node,
      )
    : loading(node)
}

/**
 * Returns the requester with its user's current ACL rules, or undefined if its credential has been revoked. A request
 * can stay open for a long time: its body may be delayed, its command may block, or it may be an event stream.
 */
export function revalidated(requester: Requester, node: NodeState): Requester | undefined {
  const { credential } = requester
  if (credential.kind === 'token')
    return node.config.text(credential.directive) === credential.value ? requester : undefined
  if (credential.kind === 'local' && requiresToken(node)) return undefined
  const user = node.users.get(requester.user.name)
  if (user === requester.user) return requester
  if (!user?.isOn) return undefined
  if (credential.kind === 'password' && !checkPassword(user, Buffer.from(credential.password, 'latin1')))
    return undefined
  return { ...requester, user }
}

/** The requester of the first token directive whose value matches. */
function tokenRequester({ config }: NodeState, matches: (value: string) => boolean): Requester | undefined {
  for (const { access, directive, user } of TOKEN_USERS) {
    const value = config.text(directive)
    if (matches(value)) return { access, user, credential: { kind: 'token', directive, value } }
  }
  return undefined
}

/**
 * The possible readings of a token as user name and password. Passwordless users are excluded, so a name alone gives no
 * remote access.
 */
function credentialsOf(token: string, { remoteAddress: address }: HttpHead, node: NodeState): Credentials[] {
  const colon = token.indexOf(':')
  const found = [{ user: DEFAULT_USER, password: token, address }]
  if (colon !== -1) found.unshift({ user: token.slice(0, colon), password: token.slice(colon + 1), address })
  const hasPassword = (user: string): boolean => {
    const known = node.users.get(user)
    return known === undefined ? node.authenticator !== null : !known.needsNoPassword
  }
  return token === '' ? [] : found.filter(({ user }) => hasPassword(user))
}

function tryAuthenticator(given: Credentials, node: NodeState): Problem | Pending<Outcome> {
  const fail = (): Problem => {
    logFailedLogin(node, given.user, given.address, `addr=${given.address} cmd=http`)
    return UNAUTHORIZED
  }
  const { authenticator, users } = node
  if (authenticator === null) return fail()
  return {
    start: (done) =>
      authenticator(given, (name) => {
        const user = users.get(name ?? ' ')
        done(user?.isOn ? { access: 'admin', user, credential: { kind: 'authenticator' } } : fail())
      }),
  }
}

function signerOf(head: HttpHead, node: NodeState, signatures: UsedSignatures): Problem | Pending<Outcome> {
  const signature = signatureOf(head)
  const signer = signature && tokenRequester(node, signature.isMadeWith)
  if (signature === undefined || signer === undefined) {
    logFailedLogin(node, DEFAULT_USER, head.remoteAddress, `addr=${head.remoteAddress} cmd=http`)
    return BAD_SIGNATURE
  }
  return {
    start: (done) =>
      signatures.use(signer.user.name, signature.timeMs, signature.bytes, (freshness) =>
        done(freshness === 'new' ? { ...signer, coversBody: signature.covers } : REPLAY_PROBLEMS[freshness]),
      ),
  }
}

/** Handles credentials that a browser or other client attaches to every request, including forged ones. */
function ambientRequester(head: HttpHead, user: User, kind: 'certificate' | 'local'): Outcome {
  const hasHeader = head.headers.has('authorization')
  // Browsers send no Sec-Fetch-Site to 0.0.0.0 or a LAN address. A page cannot add a header without a preflight.
  if (isBrowser(head) && !hasHeader && !head.headers.has('sec-fetch-site')) return NO_FETCH_METADATA
  const mayBeForged = !hasHeader && (head.method === 'GET' || head.method === 'HEAD')
  // Only a script on the node's own page can send Bearer. A browser sends Basic automatically if the URL contains a
  // user name.
  const isOwnPage = /^Bearer\b/i.test(head.headers.get('authorization') ?? '')
  const access = (isBrowser(head) && !isOwnPage) || mayBeForged ? 'read' : 'admin'
  return { access, user, credential: { kind } }
}

function requiresToken({ config, users }: NodeState): boolean {
  return hasTokens(config) || !isPasswordless(users.default)
}

export function checkPageAccess(head: HttpHead, node: NodeState): Problem | undefined {
  return requiresToken(node) ? undefined : checkLocalRequest(head, node)
}

export function checkRouteAccess(
  requester: Requester,
  route: Route,
  { users }: NodeState,
): Problem | undefined {
  const needed = route.access as Access
  const refusal = checkAccess(requester, needed)
  if (refusal !== undefined) return refusal
  const { isForAnyUser, keysCommand, spansDatabases } = route
  if (isForAnyUser) return undefined
  if (spansDatabases && requester.user.isConfined) return CONFINED
  const command = keysCommand ?? COMMANDS[needed]
  if (users.may(requester.user, command, keysCommand !== undefined)) return undefined
  const keys = keysCommand === undefined ? '' : ' on all keys'
  return problem(
    403,
    'FORBIDDEN',
    `NOPERM this request needs permission to run the '${command}' command${keys}`,
  )
}

export function checkAccess(requester: Requester, needed: Access): Problem | undefined {
  if (allows(requester.access, needed)) return undefined
  return problem(403, 'FORBIDDEN', `this request needs ${accessHint(needed, requester)}`)
}

export function allows(access: Access, needed: Access): boolean {
  return ACCESS_LEVELS.indexOf(access) >= ACCESS_LEVELS.indexOf(needed)
}

/** Describes how to obtain this access level, for error messages. */
export function accessHint(access: Access, { credential }: Requester): string {
  return credential.kind === 'local' || credential.kind === 'certificate'
    ? 'the header Authorization: Bearer, or a POST that does not come from a browser: any other request may only read'
    : `the token that --${tokenNameOf(access)} sets`
}

/** The directive whose token gives this access. */
export function tokenNameOf(access: Access): string {
  return TOKENS.find((token) => token[1] === access)![0]
}

function tokenOf({ headers, query }: HttpHead): string {
  const authorization = headers.get('authorization') ?? ''
  if (/^Bearer /i.test(authorization)) return authorization.slice('Bearer '.length).trimStart()
  return percentDecoded(TOKEN_IN_QUERY.exec(query)?.[1] ?? '') ?? ''
}

/** The time depends only on the length of `given`. Hashing both for timingSafeEqual would cost as much as the command. */
function isSameToken(given: string, token: string): boolean {
  if (token === '') return false
  let difference = given.length ^ token.length
  for (let i = 0; i < given.length; i++)
    difference |= given.charCodeAt(i) ^ token.charCodeAt(i % token.length)
  return difference === 0
}

/** Sec-Fetch-Site takes precedence, because a reverse proxy may have changed the Host header. */
function isCrossOrigin({ headers }: HttpHead): boolean {
  const site = headers.get('sec-fetch-site')
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  const origin = headers.get('origin')
  return origin !== undefined && origin.replace(/^https?:\/\//, '') !== headers.get('host')
}

/** A page cannot change the User-Agent of a request to another origin without a preflight, and no preflight succeeds. */
function isBrowser({ headers }: HttpHead): boolean {
  return (
    headers.has('origin') ||
    headers.has('sec-fetch-site') ||
    headers.get('user-agent')?.startsWith('Mozilla/') === true
  )
}

/** Also refuses requests forwarded by a local proxy, and host names that an attacker could point here (DNS rebinding). */
function checkLocalRequest(
  { headers, isFromThisMachine }: HttpHead,
  { config }: NodeState,
): Problem | undefined {
  if (!isFromThisMachine || headers.has('x-forwarded-for') || headers.has('forwarded')) return NOT_LOCAL
  const host = headers.get('host') ?? ''
  if (/^(?:[0-9.]+|\[[0-9a-f:.]+\]|localhost)(?::[0-9]*)?$/i.test(host)) return undefined
  return host.replace(/:[0-9]*$/, '').toLowerCase() === config.text('advertise').toLowerCase()
    ? undefined
    : UNTRUSTED_HOST
}
