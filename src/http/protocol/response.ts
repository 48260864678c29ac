/**
 * Response [Rule]: the bytes of an HTTP/1.1 response (RFC 9112 4), and the text of a server-sent event.
 */
import { Buffer } from 'node:buffer'
import type { HttpAnswer } from '../route.ts'

/** Clients ignore the reason phrase, and it may be empty. */
const REASONS: Readonly<Record<number, string>> = {
  200: 'OK',
  202: 'Accepted',
  400: 'Bad Request',
  401: 'Unauthorized',
  403: 'Forbidden',
  404: 'Not Found',
  405: 'Method Not Allowed',
  408: 'Request Timeout',
  409: 'Conflict',
  413: 'Content Too Large',
  500: 'Internal Server Error',
  503: 'Service Unavailable',
  504: 'Gateway Timeout',
}

export const CONTINUE = 'HTTP/1.1 100 Continue\r\n\r\n'
export const HEARTBEAT = ':\n\n'

/** An event stream has no length: it ends with its connection. */
export function responseBytes(
  answer: HttpAnswer,
  date: string,
  isKeptAlive: boolean,
  hasBody: boolean,
): Buffer {
  const { events, headers, status } = answer
  let head = `HTTP/1.1 ${status} ${REASONS[status] ?? ''}\r\ndate: ${date}\r\nx-content-type-options: nosniff\r\n`
  head += isKeptAlive ? 'connection: keep-alive\r\n' : 'connection: close\r\n'
  for (const name in headers) head += `${name}: ${headers[name]}\r\n`
  if (headers?.['cache-control'] === undefined) head += 'cache-control: no-store\r\n'
  if (events !== undefined)
    return Buffer.from(`${head}content-type: text/event-stream\r\nx-accel-buffering: no\r\n\r\n`)
  if (headers?.['content-type'] === undefined) head += 'content-type: application/json\r\n'
  const body = answer.body ?? `${JSON.stringify(answer.json)}\n`
  head += `content-length: ${Buffer.byteLength(body)}\r\n\r\n`
  if (!hasBody) return Buffer.from(head)
  return typeof body === 'string' ? Buffer.from(head + body) : Buffer.concat([Buffer.from(head), body])
}

export function eventText(data: string, event: string | undefined): string {
  return `${event === undefined ? '' : `event: ${event}\n`}data: ${data.replace(/\r\n?|\n/g, '\ndata: ')}\n\n`
}
