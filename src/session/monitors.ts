/**
 * Implements MONITOR: tracks the monitoring sessions and formats a line for each request, with secrets redacted.
 * Command definitions determine which commands are shown. A client's own node formats its requests, and relays the
 * lines while another node has a monitor.
 */
import type { Args } from '../../resp/index.ts'
import { isSecretArgument, REDACTED } from '../stats/secret-arguments.ts'
import type { Session } from './session.ts'

export class Monitors {
  /** Number of monitors on other nodes. */
  remoteCount = 0
  onChange: () => void = () => {}
  readonly #sessions = new Set<Session>()
  readonly #relay: (line: string) => void

  constructor(relay: (line: string) => void = () => {}) {
    this.#relay = relay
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
  feed(session: Session, args: Args, nowMs: number, address = addressOf(session)): void {
    if (!this.isWatched) return
    const line = monitorLine(session.database, address, args, nowMs)
    if (this.remoteCount !== 0) this.#relay(line)
    this.show(line, false)
  }

  /** Writes a line to the local monitors. `isRemote` means that it came from another node. */
  show(line: string, isRemote: boolean): void {
    for (const monitor of this.#sessions) {
      if (isRemote && monitor.isNodeScope) continue
      monitor.writer.status(line)
      monitor.connection.markDirty()
    }
  }
}

/**
 * A node reports its own clients' requests, wherever they run. A forwarding-only (edge) node with a restricted
 * credential (edge key) could forge lines, however, so its requests are reported by the data node that runs them, with
 * the edge node's id as the address.
 */
export function isShownHere({ isFromEdgeKey, isProxied }: Session): boolean {
  return !isProxied || isFromEdgeKey
}

/** Example: `1700000000.123000 [0 127.0.0.1:5000] "SET" "k" "\x00"` */
export function monitorLine(database: number, address: string, args: Args, nowMs: number): string {
  const seconds = Math.floor(nowMs / 1000)
  const microseconds = Math.floor((nowMs - seconds * 1000) * 1000)
  let line = `${seconds}.${String(microseconds).padStart(6, '0')} [${database} ${address}]`
  for (let i = 0; i < args.count; i++) {
    line += ` "${isSecretArgument(args, i) ? REDACTED : escapeBytes(args.text(i))}"`
  }
  return line
}

const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '"': '\\"',
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
}

/** Escapes bytes as Redis prints them between double quotes (sdscatrepr). */
export function escapeBytes(text: string): string {
  return text.replace(/[^ !#-[\]-~]/g, (char) => {
    return ESCAPES[char] ?? `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`
  })
}

function addressOf({ connection }: Session): string {
  return connection.socketPath === undefined ? connection.remoteAddress : `unix:${connection.socketPath}`
}
