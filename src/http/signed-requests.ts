/**
 * HMAC request signing, which proves possession of a token without sending it. An attacker who sees the request in
 * transit or in a proxy log can neither modify nor replay it.
 *
 *   Authorization: HMAC-SHA256 time=SECONDS, nonce=WORD, body=SHA256, signature=HMAC
 *   HMAC = HMAC-SHA256, keyed with the token, of these lines: time, nonce, method, path with query, body, and then
 *          `name:value` for each of SIGNED_HEADERS that the request has
 *
 * The body is read only after the signature has been verified and the mesh has confirmed that it is recent and unused
 * (catalogs/used-signatures.ts). The body hash is compared last.
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import type { HttpHead } from './route.ts'

export const SIGNED = /^HMAC-SHA256 /i
const FIELDS = /^\S+ time=(\d{1,12}), *nonce=([\w-]{8,64}), *body=([0-9a-f]{64}), *signature=([0-9a-f]{64})$/
/** The headers that change what a request does, in the order in which they are signed. */
const SIGNED_HEADERS = ['argument-encoding', 'database', 'no-touch', 'read-consistency']

export interface Signature {
  readonly timeMs: number
  readonly bytes: Buffer
  isMadeWith(token: string): boolean
  covers(body: Buffer): boolean
}

/** Returns undefined if the header is malformed. */
export function signatureOf({ headers, method, path, query }: HttpHead): Signature | undefined {
  const [, time, nonce, bodyHash, hex] = FIELDS.exec(headers.get('authorization') ?? '') ?? []
  if (hex === undefined) return undefined
  const bytes = Buffer.from(hex, 'hex')
  const target = query === '' ? path : `${path}?${query}`
  const headerLines = SIGNED_HEADERS.filter((name) => headers.has(name)).map(
    (name) => `${name}:${headers.get(name)}`,
  )
  const signed = [time, nonce, method, target, bodyHash, ...headerLines].join('\n')
  const hmacOf = (token: string): Buffer =>
    createHmac('sha256', Buffer.from(token, 'latin1')).update(signed, 'latin1').digest()
  return {
    timeMs: Number(time) * 1000,
    bytes,
    isMadeWith: (token) => token !== '' && timingSafeEqual(bytes, hmacOf(token)),
    covers: (body) => createHash('sha256').update(body).digest('hex') === bodyHash,
  }
}
