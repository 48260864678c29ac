/**
 * Parses the HTTP/1.1 request line and headers (RFC 9112). To prevent request smuggling (RFC 9112 11.2), it refuses
 * anything that a proxy could interpret differently: bare line feeds, folded lines, spaces before a colon, and multiple
 * length headers.
 *
 * node:http is not used, because even with an empty handler it costs more than three GETs over RESP.
 */
import { badRequest, type Problem, problem } from '../problem.ts'
import type { HttpHead } from '../route.ts'

export interface RequestHead extends HttpHead {
  readonly isKeptAlive: boolean
}

export type Origin = Pick<
  HttpHead,
  'remoteAddress' | 'isFromThisMachine' | 'certificateName' | 'lacksCertificate'
>

const REQUEST_LINE =
  /^([A-Z]+) (?:https?:\/\/[\w.:[\]-]+)?(\/[!->@-~\x80-\xff]*)(?:\?([!-~\x80-\xff]*))? HTTP\/1\.([01])\r\n/
const FIELD_LINES = /(?:[\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*\r\n)*$/y
export const MALFORMED = badRequest('malformed HTTP request: this port speaks HTTP/1.1')
const UNKNOWN_CODING = problem(501, 'NOT_IMPLEMENTED', 'the only supported Transfer-Encoding is chunked')
/** Prevents decompression bombs: a few kilobytes can expand to gigabytes. */
const COMPRESSED = problem(
  415,
  'UNSUPPORTED_MEDIA_TYPE',
  'send the body uncompressed, without Content-Encoding',
)

/** `text` is the head with its line endings, excluding the final empty line. */
export function readHead(text: string, origin: Origin): RequestHead | Problem {
  const line = REQUEST_LINE.exec(text)
  if (line === null || !areFieldLines(text, line[0].length)) return MALFORMED
  const headers = headersOf(text, line[0].length)
  const isHttp10 = line[4] === '0'
  // RFC 9112 3.2: exactly one Host. 6.1: no Transfer-Encoding in HTTP/1.0.
  if (isHttp10 ? headers.has('transfer-encoding') : headers.get('host')?.includes(',') !== false)
    return MALFORMED
  const bodyLength = bodyLengthOf(headers)
  if (typeof bodyLength === 'object') return bodyLength
  if (bodyLength !== 0 && (headers.get('content-encoding')?.toLowerCase() ?? 'identity') !== 'identity')
    return COMPRESSED
  const connection = headers.get('connection') ?? ''
  return {
    method: line[1]!,
    path: line[2]!,
    query: line[3] ?? '',
    remoteAddress: origin.remoteAddress,
    isFromThisMachine: origin.isFromThisMachine,
    certificateName: origin.certificateName,
    lacksCertificate: origin.lacksCertificate,
    headers,
    bodyLength,
    isKeptAlive: isHttp10 ? /^keep-alive$/i.test(connection) : !/\bclose\b/i.test(connection),
  }
}

export function areFieldLines(text: string, start: number): boolean {
  FIELD_LINES.lastIndex = start
  return FIELD_LINES.test(text)
}

/** The values of a repeated header are joined by commas (RFC 9110 5.3). */
function headersOf(text: string, first: number): Map<string, string> {
  const headers = new Map<string, string>()
  for (let at = first; at < text.length;) {
    const colon = text.indexOf(':', at)
    const name = text.slice(at, colon).toLowerCase()
    let start = colon + 1
    let end = text.indexOf('\r', colon)
    at = end + 2
    // String.trim would also remove the byte 0xa0.
    while (start < end && text.charCodeAt(start) <= 32) start++
    while (start < end && text.charCodeAt(end - 1) <= 32) end--
    const value = text.slice(start, end)
    const earlier = headers.get(name)
    headers.set(name, earlier === undefined ? value : `${earlier}, ${value}`)
  }
  return headers
}

/** RFC 9112 6.3. */
function bodyLengthOf(headers: ReadonlyMap<string, string>): RequestHead['bodyLength'] | Problem {
  const length = headers.get('content-length')
  const coding = headers.get('transfer-encoding')
  if (length !== undefined)
    return coding === undefined && /^\d{1,15}$/.test(length) ? Number(length) : MALFORMED
  if (coding === undefined) return 0
  return coding.toLowerCase() === 'chunked' ? 'chunked' : UNKNOWN_CODING
}
