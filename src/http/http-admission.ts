/**
 * HTTP admission [Rule]: decides what an HTTP request may do. A node with tokens or a password goes by the token of the request.
 * A node with neither trusts the programs of its own machine, as its client port does.
 *
 * A browser sends requests on behalf of any page that its user opens, and `<img src="/flushall">` has no Origin header. So pages
 * of other origins are refused, and a browser without a token may only read.
 */
import { hasTokens, TOKENS } from '../config/http-tokens.ts'
import type { Config } from '../config/index.ts'
import { type Problem, problem } from './item-port.ts'
import { percentDecoded } from './json-bytes.ts'
import { ACCESS_LEVELS, type Access, type HttpHead } from './route.ts'

export const TOKEN_PARAMETER = '_token'
const TOKEN_IN_QUERY = new RegExp(`(?:^|&)${TOKEN_PARAMETER}=([^&]*)`)
const UNAUTHORIZED = problem(
  401,
  'UNAUTHORIZED',
  'WRONGPASS invalid or missing token: send Authorization: Bearer with an HTTP token of this node',
)
const FOREIGN_PAGE = problem(403, 'FORBIDDEN', 'web pages of other origins have no access')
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

export function accessOf(head: HttpHead, config: Config): Access | Problem {
  if (isFromForeignPage(head)) return FOREIGN_PAGE
  const given = tokenOf(head)
  for (const [directive, access] of TOKENS) if (isSameToken(given, config.text(directive))) return access
  if (hasTokens(config)) return UNAUTHORIZED
  return refusesStranger(head, config) ?? (isBrowser(head) ? 'read' : 'admin')
}

export function refusesPage(head: HttpHead, config: Config): Problem | undefined {
  return hasTokens(config) ? undefined : refusesStranger(head, config)
}

export function allows(access: Access, needed: Access): boolean {
  return ACCESS_LEVELS.indexOf(access) >= ACCESS_LEVELS.indexOf(needed)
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
function refusesStranger({ headers, isFromThisMachine }: HttpHead, config: Config): Problem | undefined {
  if (!isFromThisMachine || headers.has('x-forwarded-for') || headers.has('forwarded')) return STRANGER
  const host = headers.get('host') ?? ''
  if (/^(?:[0-9.]+|\[[0-9a-f:.]+\]|localhost)(?::[0-9]*)?$/i.test(host)) return undefined
  return host.replace(/:[0-9]*$/, '').toLowerCase() === config.text('advertise').toLowerCase()
    ? undefined
    : FOREIGN_NAME
}
