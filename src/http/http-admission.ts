/**
 * HTTP admission [Rule]: decides who has sent an HTTP request. Its token is one of the directives, the password of the default user,
 * or `user:password`. A node without tokens and passwords trusts the programs of its own machine, as its client port does.
 *
 * Many programs fetch a URL for somebody else, and a browser does so for any page that its user opens: `<img src="/flushall">` has
 * no Origin header. So pages of other origins are refused, and without an Authorization header a GET may only read.
 */
import { hasTokens, TOKENS } from '../config/http-tokens.ts'
import { SIGNATURE_MS, type UsedSignatures } from '../mesh/used-signatures.ts'
import { noteFailedLogin, usersUnknown, userWith } from '../session/logins.ts'
import type { Credentials, NodeState } from '../session/node-state.ts'
import { DEFAULT_USER, isOpen, trustedUser } from '../users/user.ts'
import { type Problem, problem } from './item-port.ts'
import { percentDecoded } from './json-bytes.ts'
import { ACCESS_LEVELS, type Access, type HttpHead, type Requester, type Route } from './route.ts'
import { SIGNED, signatureOf } from './signed-requests.ts'

export const TOKEN_PARAMETER = '_token'
const TOKEN_IN_QUERY = new RegExp(`(?:^|&)${TOKEN_PARAMETER}=([^&]*)`)
const unauthorized = (why: string): Problem => problem(401, 'UNAUTHORIZED', `WRONGPASS ${why}`)
const UNAUTHORIZED = unauthorized(
  'invalid or missing token: send Authorization: Bearer with an HTTP token of this node',
)
const BAD_SIGNATURE = unauthorized(
  'the signature is malformed, or does not match the request and a token of this node',
)
const NOT_NEW = {
  used: unauthorized('this signature has been used: sign each request with a new nonce'),
  untimely: unauthorized(
    `the time of the signature is more than ${SIGNATURE_MS / 1000} s from the clock of this node, or before its start: sign the request again`,
  ),
  unknown: problem(
    503,
    'NOT_DONE',
    'TRYAGAIN no majority could remember this signature: sign the request again',
  ),
}
const loading = (node: NodeState) => problem(503, 'NOT_DONE', usersUnknown(node))
const FOREIGN_PAGE = problem(403, 'FORBIDDEN', 'web pages of other origins have no access')
const BLIND_BROWSER = problem(
  403,
  'FORBIDDEN',
  'a browser must send an Authorization header to this address: use localhost',
)
const STRANGER = problem(
  403,
  'FORBIDDEN',
  'only the machine of this node has access: start the node with --http-token',
)
const FOREIGN_NAME = problem(
  403,
  'FORBIDDEN',
  'this host name has no access: use localhost or an address, or start the node with --http-token',
)

/** The built-in users of the tokens. Their access decides what they may do. */
const OF_TOKENS = TOKENS.map(([directive, access]) => ({ directive, access, user: trustedUser(directive) }))
/** The command that a user needs for a route which names none. */
const COMMANDS: Readonly<Record<Access, string>> = {
  metrics: 'mesh|info',
  read: 'mesh|info',
  write: 'set',
  admin: 'config|set',
}

export type Outcome = Requester | Problem
/** The outcome needs the body, other nodes or the authenticator of the program. */
export type LaterOutcome = (body: Buffer, done: (outcome: Outcome) => void) => void

export function requesterOf(
  head: HttpHead,
  node: NodeState,
  signatures: UsedSignatures,
): Outcome | LaterOutcome {
  if (isFromForeignPage(head)) return FOREIGN_PAGE
  const { config, users } = node
  if (!users.isKnown && !head.isFromThisMachine) return loading(node)
  const authorization = head.headers.get('authorization')
  const token = tokenOf(head)
  const ofToken = OF_TOKENS.find(({ directive }) => isSameToken(token, config.text(directive)))
  if (ofToken !== undefined) return ofToken
  if (SIGNED.test(authorization ?? '')) return signerOf(head, node, signatures)
  const candidates = credentialsOf(token, head, node)
  for (const given of candidates) {
    const user = userWith(node, given, () => head.isFromThisMachine)
    if (user !== undefined) return { access: 'admin', user }
  }
  const certified = token === '' && users.isKnown ? users.get(head.certificateName || ' ') : undefined
  if (certified?.isOn) return { access: 'admin', user: certified }
  if (!isClosed(node) && candidates.length === 0)
    return refusesStranger(head, node) ?? ofThisMachine(head, node)
  if (token === '') return UNAUTHORIZED
  return users.isKnown
    ? refuse(candidates[0] ?? { user: DEFAULT_USER, password: token, address: head.remoteAddress }, node)
    : loading(node)
}

/** The ways to read a token as a name and a password. A user that needs no password is not opened to other machines by its name. */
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

function refuse(given: Credentials, node: NodeState): Problem | LaterOutcome {
  const fail = (): Problem => {
    noteFailedLogin(node, given.user, given.address, `addr=${given.address} cmd=http`)
    return UNAUTHORIZED
  }
  const { authenticator, users } = node
  if (authenticator === null) return fail()
  return (_body, done) =>
    authenticator(given, (name) => {
      const user = users.get(name ?? ' ')
      done(user?.isOn ? { access: 'admin', user } : fail())
    })
}

function signerOf(head: HttpHead, node: NodeState, signatures: UsedSignatures): Problem | LaterOutcome {
  const signature = signatureOf(head)
  const signer = OF_TOKENS.find(({ directive }) => signature?.isMadeWith(node.config.text(directive)))
  if (signature === undefined || signer === undefined) {
    noteFailedLogin(node, DEFAULT_USER, head.remoteAddress, `addr=${head.remoteAddress} cmd=http`)
    return BAD_SIGNATURE
  }
  return (body, done) => {
    if (!signature.covers(body)) return done(BAD_SIGNATURE)
    signatures.use(signature.timeMs, signature.bytes, (novelty) =>
      done(novelty === 'new' ? signer : NOT_NEW[novelty]),
    )
  }
}

function ofThisMachine(head: HttpHead, { users }: NodeState): Outcome {
  const hasHeader = head.headers.has('authorization')
  // Browsers send no Sec-Fetch-Site to 0.0.0.0 or an address of the LAN. A page cannot add a header without a preflight.
  if (isBrowser(head) && !hasHeader && !head.headers.has('sec-fetch-site')) return BLIND_BROWSER
  const mayBeFetched = !hasHeader && (head.method === 'GET' || head.method === 'HEAD')
  // Only a script of the node's own page can add this header. A browser adds Basic by itself, for a URL with a name.
  const isOwnPage = /^Bearer\b/i.test(head.headers.get('authorization') ?? '')
  const access = (isBrowser(head) && !isOwnPage) || mayBeFetched ? 'read' : 'admin'
  return { access, user: users.default, hasNoToken: true }
}

/** True: every request needs a token. */
function isClosed({ config, users }: NodeState): boolean {
  return hasTokens(config) || !isOpen(users.default)
}

export function refusesPage(head: HttpHead, node: NodeState): Problem | undefined {
  return isClosed(node) ? undefined : refusesStranger(head, node)
}

export function refusesRoute(requester: Requester, route: Route, { users }: NodeState): Problem | undefined {
  const needed = route.access as Access
  const refusal = refusesAccess(requester, needed)
  if (refusal !== undefined) return refusal
  const { keysCommand } = route
  const command = keysCommand ?? COMMANDS[needed]
  if (users.may(requester.user, command, keysCommand !== undefined)) return undefined
  const keys = keysCommand === undefined ? '' : ' on all keys'
  return problem(
    403,
    'FORBIDDEN',
    `NOPERM this request needs the permission to run the '${command}' command${keys}`,
  )
}

export function refusesAccess(requester: Requester, needed: Access): Problem | undefined {
  if (allows(requester.access, needed)) return undefined
  return problem(403, 'FORBIDDEN', `this request needs ${whatGives(needed, requester)}`)
}

export function allows(access: Access, needed: Access): boolean {
  return ACCESS_LEVELS.indexOf(access) >= ACCESS_LEVELS.indexOf(needed)
}

/** The cure for a lack of this access. */
export function whatGives(access: Access, { hasNoToken }: Requester): string {
  return hasNoToken
    ? 'the header Authorization: Bearer, or a POST that comes from no browser: any other request may only read'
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

/** Sec-Fetch-Site decides if it is there, because a reverse proxy may have changed the Host header. */
function isFromForeignPage({ headers }: HttpHead): boolean {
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

/** Also refuses requests that a proxy on this machine passes on, and names that others may point here (DNS rebinding). */
function refusesStranger(
  { headers, isFromThisMachine }: HttpHead,
  { config }: NodeState,
): Problem | undefined {
  if (!isFromThisMachine || headers.has('x-forwarded-for') || headers.has('forwarded')) return STRANGER
  const host = headers.get('host') ?? ''
  if (/^(?:[0-9.]+|\[[0-9a-f:.]+\]|localhost)(?::[0-9]*)?$/i.test(host)) return undefined
  return host.replace(/:[0-9]*$/, '').toLowerCase() === config.text('advertise').toLowerCase()
    ? undefined
    : FOREIGN_NAME
}
