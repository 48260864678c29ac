/**
 * Formats a session as a CLIENT LIST line with the same fields as Redis 7.4, and determines its client type. Fields
 * with no exact equivalent here (reply buffers) show the closest value.
 */
import type { Args } from '../../../resp/index.ts'
import { type Session, stateBytesOf } from './session.ts'

export type ClientType = 'normal' | 'pubsub' | 'replica' | 'master'

/** Parses a client type, ignoring case. No client of this server is ever a replica or a master. */
export function clientTypeOf(name: string): ClientType | undefined {
  const lower = name.toLowerCase()
  if (lower === 'slave') return 'replica'
  return lower === 'normal' || lower === 'pubsub' || lower === 'replica' || lower === 'master'
    ? lower
    : undefined
}

export function typeOfSession(session: Session): ClientType {
  return session.subscriptions === null ? 'normal' : 'pubsub'
}

/** Estimated memory of a session besides its buffers: session, connection, socket. */
const SESSION_BYTES = 2048

/** The `tot-mem` of CLIENT LIST, which `maxmemory-clients` limits. */
export function memoryOf(session: Session, queryBytes = session.connection.pendingBytes): number {
  const { connection, transaction, writer } = session
  return (
    SESSION_BYTES +
    Math.max(queryBytes, connection.bufferBytes) +
    writer.bytes.length +
    Math.max(0, connection.queuedBytes - writer.length) +
    (transaction?.queuedBytes ?? 0) +
    stateBytesOf(session)
  )
}

/** `running` is the session's current request. As in Redis, it still counts toward the query buffer. */
export function clientLine(session: Session, nowMs: number, running?: Args): string {
  const { connection, writer, subscriptions, transaction } = session
  let argumentBytes = 0
  for (let i = 0; running !== undefined && i < running.count; i++) argumentBytes += running.length(i)
  const queryBytes = connection.pendingBytes + (running ? running.requestEnd - running.requestStart : 0)
  const queryFreeBytes = Math.max(0, connection.bufferBytes - queryBytes)
  const transactionBytes = transaction === null ? 0 : transaction.queuedBytes
  const waitingBytes = Math.max(0, connection.queuedBytes - writer.length)
  const totalBytes = memoryOf(session, queryBytes)
  return [
    `id=${session.publicId} addr=${connection.remoteAddress} laddr=${connection.localAddress} fd=${connection.descriptor}`,
    `name=${session.name} age=${secondsSince(session.createdMs, nowMs)}`,
    `idle=${secondsSince(session.lastActiveMs, nowMs)} flags=${flagsOf(session)} db=${session.database}`,
    `sub=${subscriptions === null ? 0 : subscriptions.channel.size}`,
    `psub=${subscriptions === null ? 0 : subscriptions.pattern.size}`,
    `ssub=${subscriptions === null ? 0 : subscriptions.shard.size}`,
    `multi=${transaction === null ? -1 : transaction.count} watch=${session.watches?.keyCount ?? 0}`,
    `qbuf=${queryBytes} qbuf-free=${queryFreeBytes}`,
    `argv-mem=${argumentBytes} multi-mem=${transactionBytes} rbs=${writer.bytes.length} rbp=${writer.length}`,
    `obl=${writer.length} oll=${waitingBytes === 0 ? 0 : 1} omem=${waitingBytes} tot-mem=${totalBytes}`,
    `events=${waitingBytes === 0 ? 'r' : 'rw'} cmd=${session.lastCommand} user=${session.user.name}`,
    `redir=${session.tracker?.redirectId ?? -1} resp=${session.protocol}`,
    `lib-name=${session.libName} lib-ver=${session.libVersion}`,
  ].join(' ')
}

function secondsSince(thenMs: number, nowMs: number): number {
  return Math.max(0, Math.floor((nowMs - thenMs) / 1000))
}

/** Flags in the order of Redis; N when none applies. */
function flagsOf(session: Session): string {
  let flags = ''
  if (session.isMonitor) flags += 'O'
  if (session.subscriptions !== null) flags += 'P'
  if (session.transaction !== null) flags += 'x'
  if (session.isBlocked) flags += 'b'
  if (session.tracker !== null) flags += 't'
  if (session.tracker?.isRedirectBroken) flags += 'R'
  if (session.tracker?.prefixes.size) flags += 'B'
  if (session.watches?.isTouched === true) flags += 'd'
  if (session.isClosing) flags += 'c'
  if (session.connection.socketPath !== undefined) flags += 'U'
  if (session.isReadonly) flags += 'r'
  if (session.isNoEvict) flags += 'e'
  if (session.isNoTouch) flags += 'T'
  return flags === '' ? 'N' : flags
}
