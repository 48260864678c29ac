/**
 * Signed requests [Rule]: an HTTP request that proves a token without showing it. Whoever reads the request on its way,
 * or in the log of a proxy, can neither change it nor send it again.
 *
 *   Authorization: HMAC-SHA256 time=SECONDS, nonce=WORD, body=SHA256, signature=HMAC
 *   HMAC = HMAC-SHA256 with the token over these lines: time, nonce, method, path with query, body
 *
 * The head alone shows that the signature is right. The hash of the body is compared when the body has arrived. Then the mesh is
 * asked if the signature is new (mesh/used-signatures.ts).
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import type { HttpHead } from './route.ts'

export const SIGNED = /^HMAC-SHA256 /i
const FIELDS = /^\S+ time=(\d{1,12}), *nonce=([\w-]{8,64}), *body=([0-9a-f]{64}), *signature=([0-9a-f]{64})$/

export interface Signature {
  readonly timeMs: number
  readonly bytes: Buffer
  isMadeWith(token: string): boolean
  covers(body: Buffer): boolean
}

/** Undefined: the header is malformed. */
export function signatureOf({ headers, method, path, query }: HttpHead): Signature | undefined {
  const [, time, nonce, bodyHash, hex] = FIELDS.exec(headers.get('authorization') ?? '') ?? []
  if (hex === undefined) return undefined
  const bytes = Buffer.from(hex, 'hex')
  const signed = [time, nonce, method, query === '' ? path : `${path}?${query}`, bodyHash].join('\n')
  const hmacOf = (token: string): Buffer =>
    createHmac('sha256', Buffer.from(token, 'latin1')).update(signed, 'latin1').digest()
  return {
    timeMs: Number(time) * 1000,
    bytes,
    isMadeWith: (token) => token !== '' && timingSafeEqual(bytes, hmacOf(token)),
    covers: (body) => createHash('sha256').update(body).digest('hex') === bodyHash,
  }
}
