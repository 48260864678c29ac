/**
 * Implements MONITOR: tracks the monitoring sessions and formats a line for each request, with secrets redacted.
 * Command definitions determine which commands are shown. A client's own node formats its requests, and broadcasts the
 * lines while another node has a monitor.
 */
import { type Args, longReplyBytesMin } from '../../../resp/index.ts'
import { isSecretArgument, REDACTED, type SecretArguments } from '../stats/secret-arguments.ts'
import type { Session } from './session.ts'

/**
 * A line is copied for each other node. A longer one would exceed the default output limit of its monitors anyway, so only
 * its beginning is broadcast.
 */
const BROADCAST_BYTES_MAX = 32 * 2 ** 20
const BROADCAST_PREFIX_BYTES = 1024

export class Monitors {
  /** Number of monitors on other nodes. */
  remoteCount = 0
  onChange: () => void = () => {}
  readonly #sessions = new Set<Session>()
  readonly #broadcast: (line: string) => void

  constructor(broadcast: (line: string) => void = () => {}) {
    this.#broadcast = broadcast
  }

  get count(): number {
    return this.#sessions.size
  }

  /** True if any node has a monitor. */
  get isWatched(): boolean {
    return this.#sessions.size !== 0 || this.remoteCount !== 0
  }

  add(session: Session): void {
    session.isMonitor = true
    session.connection.setListening(true)
    this.#sessions.add(session)
    this.onChange()
  }

  remove(session: Session): void {
    if (!this.#sessions.delete(session)) return
    session.isMonitor = false
    session.connection.setListening(session.subscriptions !== null)
    this.onChange()
  }

  /** Reports a request that `session` has just run. Commands called from scripts override `address`. */
  feed(
    session: Session,
    command: SecretArguments,
    args: Args,
    nowMs: number,
    address = addressOf(session),
  ): void {
    if (!this.isWatched) return
    const line = monitorLine(session.database, address, command, args, nowMs)
    if (this.remoteCount !== 0) this.#broadcast(broadcastText(line))
    this.#send(line, false)
  }

  /** Writes a line from another node to the local monitors. */
  showRemote(line: string): void {
    if (this.#sessions.size !== 0) this.#send(Buffer.from(`+${withoutLineBreaks(line)}\r\n`, 'latin1'), true)
  }

  #send(line: Buffer, isRemote: boolean): void {
    for (const { connection, isNodeScope, writer } of this.#sessions) {
      if (isRemote && isNodeScope) continue
      if (line.length >= longReplyBytesMin && !connection.isReplying) connection.sendShared(line)
      else {
        writer.raw(line, 0, line.length)
        connection.markDirty()
      }
    }
  }
}

/**
 * A node reports its own clients' requests, wherever they run. An edge node with a restricted
 * credential (edge key) could forge lines, however, so its requests are reported by the data node that runs them, with
 * the edge node's id as the address.
 */
export function isShownHere({ isFromEdgeKey, isForwarded }: Session): boolean {
  return !isForwarded || isFromEdgeKey
}

/**
 * Returns a status reply such as `+1700000000.123000 [0 127.0.0.1:5000] "SET" "k" "\x00"`. It can be four times as long as
 * the request, so it is measured first and then written in place.
 */
export function monitorLine(
  database: number,
  address: string,
  command: SecretArguments,
  args: Args,
  nowMs: number,
): Buffer {
  const seconds = Math.floor(nowMs / 1000)
  const microseconds = Math.floor((nowMs - seconds * 1000) * 1000)
  const head = `+${seconds}.${String(microseconds).padStart(6, '0')} [${database} ${withoutLineBreaks(address)}]`
  const shown = (i: number): Uint8Array =>
    isSecretArgument(command, args, i) ? REDACTED_BYTES : args.bytes.subarray(args.starts[i]!, args.ends[i]!)
  let length = head.length + '\r\n'.length
  for (let i = 0; i < args.count; i++) length += ' ""'.length + escapedLength(shown(i))
  const line = Buffer.allocUnsafe(length)
  let at = line.write(head, 'latin1')
  for (let i = 0; i < args.count; i++) {
    line[at++] = SPACE
    line[at++] = QUOTE
    at = writeEscaped(shown(i), line, at)
    line[at++] = QUOTE
  }
  line.write('\r\n', at, 'latin1')
  return line
}

const SPACE = 32
const QUOTE = 34
const TILDE = 126
const REDACTED_BYTES = Buffer.from(REDACTED)

const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '"': '\\"',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
}

/** How Redis prints each byte between double quotes (sdscatrepr). */
const ESCAPED_BYTES = Array.from({ length: 256 }, (_, byte) => {
  const char = String.fromCharCode(byte)
  const isPrintable = byte >= SPACE && byte <= TILDE
  return Buffer.from(ESCAPES[char] ?? (isPrintable ? char : `\\x${byte.toString(16).padStart(2, '0')}`))
})

function escapedLength(bytes: Uint8Array): number {
  let length = 0
  for (let i = 0; i < bytes.length; i++) length += ESCAPED_BYTES[bytes[i]!]!.length
  return length
}

/** Returns where the output ends. */
function writeEscaped(bytes: Uint8Array, output: Buffer, at: number): number {
  for (let i = 0; i < bytes.length; i++) {
    const escaped = ESCAPED_BYTES[bytes[i]!]!
    for (let k = 0; k < escaped.length; k++) output[at++] = escaped[k]!
  }
  return at
}

/** The line without its RESP framing. */
function broadcastText(line: Buffer): string {
  const end = line.length - 2
  if (line.length <= BROADCAST_BYTES_MAX) return line.toString('latin1', 1, end)
  const cut = 1 + BROADCAST_PREFIX_BYTES
  return `${line.toString('latin1', 1, cut)}... (${end - cut} more bytes)`
}

function withoutLineBreaks(text: string): string {
  return text.replace(/[\r\n]/g, ' ')
}

function addressOf({ connection }: Session): string {
  return connection.socketPath === undefined ? connection.remoteAddress : `unix:${connection.socketPath}`
}
