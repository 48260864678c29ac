/**
 * The state of one client request (a command or transaction) and its RESP encoding.
 */
import type { CommandArgument } from './api.ts'
import { CacheError } from './cache-error.ts'

export type Words = readonly CommandArgument[]
/** A script differs from other writes: it may fail after it has written. */
export type Access = 'read' | 'write' | 'script'

export const NO_SLOT = -1

export class Request {
  /** A string unless an argument is binary, because strings concatenate much faster than buffers. */
  payload: string | Buffer
  readonly bytes: number
  readonly replyCount: number
  readonly resolve: (reply: unknown) => void
  readonly reject: (error: CacheError) => void
  access: Access = 'read'
  slot = NO_SLOT
  /** If false, the request may also use keys in other slots. */
  isOneKey = false
  levels = ''
  traceparent: string | undefined
  wantsBytes = false
  isIdempotent = false
  /** The near cache keeps its reply. */
  isCached = false
  /** How long the command may block at the node. Above 0 it needs a connection of its own. */
  blockMs = 0
  dueMs = 0
  hasOwnTimeout = false
  /** When to retry. Infinity while the request is assigned to a connection, except for replica reads. */
  retryMs = Number.POSITIVE_INFINITY
  failures = 0
  /** How many more times a read may be hedged to another node. Limited, because the read itself may be what is slow. */
  hedgesLeft = 2
  /** The current attempt was written to a socket. */
  isSent = false
  /** An earlier attempt may have run. */
  isOpen = false
  isSettled = false

  constructor(commands: readonly Words[], resolve: Request['resolve'], reject: Request['reject']) {
    this.payload = payloadOf(commands)
    this.bytes = Buffer.byteLength(this.payload)
    this.replyCount = commands.length
    this.resolve = resolve
    this.reject = reject
  }
}

/** As MESH MAXLENGTHS returns them. */
export type LengthLimits = Readonly<Record<'client-query-buffer-limit' | 'proto-max-bulk-len', string>>

/** A node closes the connection when these limits are exceeded, which would leave the outcome of other writes unknown. */
export function checkLength(commands: readonly Words[], bytes: number, limits: LengthLimits): void {
  if (bytes > Number(limits['client-query-buffer-limit']))
    throw new CacheError("INVALID the request is longer than the server's client-query-buffer-limit")
  const wordBytesMax = Number(limits['proto-max-bulk-len'])
  if (bytes <= wordBytesMax) return
  if (
    commands
      .flat()
      .some((word) => Buffer.byteLength(typeof word === 'object' ? word : `${word}`) > wordBytesMax)
  )
    throw new CacheError("INVALID a value is longer than the server's proto-max-bulk-len")
}

/** Copies binary arguments, so the caller may reuse them immediately. */
export function payloadOf(commands: readonly Words[]): string | Buffer {
  const pieces: Uint8Array[] = []
  let text = ''
  for (const words of commands) {
    text += `*${words.length}\r\n`
    for (const word of words) {
      if (word instanceof Uint8Array) {
        pieces.push(Buffer.from(`${text}$${word.length}\r\n`), word)
        text = '\r\n'
      } else {
        const body = textOf(word)
        text += `$${Buffer.byteLength(body)}\r\n${body}\r\n`
      }
    }
  }
  return pieces.length === 0 ? text : Buffer.concat([...pieces, Buffer.from(text)])
}

export function textOf(word: CommandArgument): string {
  if (typeof word === 'string') return word
  if (typeof word === 'number' || typeof word === 'bigint') return String(word)
  if (word instanceof Uint8Array) return Buffer.from(word).toString()
  throw new CacheError(`INVALID a key or argument must be a string, a number or bytes, not ${typeof word}`)
}
