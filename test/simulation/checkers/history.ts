/*
 * The recorded requests and replies of simulated clients, which all checkers take as input.
 *
 * An operation takes effect between its invocation and its return. If its outcome is unknown (no reply, or -TIMEOUT),
 * it may take effect at any time after its invocation, or never. There is one restriction: once a running node has
 * reported the unknown outcome, the write is fenced. It cannot take effect after an acknowledged write to the same key
 * that began after the report.
 */
import { type Reply, show } from '../../support/reply.ts'

/** `failed`: refused with an error that guarantees no effect. `open`: the outcome is unknown. */
export type Outcome = 'done' | 'failed' | 'open'

export interface Operation {
  readonly client: string
  readonly args: readonly string[]
  readonly key: string
  readonly isWrite: boolean
  /** True for writes and for reads at QUORUM or above, which must be linearizable. Other reads may be stale. */
  readonly isOrdered: boolean
  readonly invokedMs: number
  /** Infinity while the outcome is unknown. */
  returnedMs: number
  /** When a running node reported the unknown outcome. Not set if the client gave up first, or if its node died. */
  fencedMs?: number
  outcome: Outcome
  reply: Reply | undefined
  /** The node that received the request. */
  readonly node: string
}

/** Errors that guarantee that the request had no effect. */
const REFUSALS = [
  'NOREPLICAS',
  'CLUSTERDOWN',
  'LOADING',
  'TRYAGAIN',
  'CROSSSLOT',
  'OOM',
  'MISCONF',
  'EXECABORT',
]
const OTHER_SLOT = /^ERR Script attempted to access keys that do not hash to the same slot/

/** Records the reply. An error that is not expected, a refusal or an unknown outcome indicates a bug, and is thrown. */
export function recordReply(
  operation: Operation,
  reply: Reply,
  nowMs: number,
  isExpectedError?: (text: string) => boolean,
): void {
  operation.reply = reply
  operation.returnedMs = nowMs
  operation.outcome = 'done'
  if (reply.type !== 'error' || isExpectedError?.(reply.value as string)) return
  const [errorCode] = (reply.value as string).replace(/^EXECABORT .*? because of: /, '').split(' ', 1)
  if (errorCode === 'TIMEOUT') {
    operation.outcome = 'open'
    operation.returnedMs = Number.POSITIVE_INFINITY
    operation.fencedMs = nowMs
  } else if (REFUSALS.includes(errorCode!) || (!operation.isWrite && OTHER_SLOT.test(reply.value as string)))
    operation.outcome = 'failed'
  else throw new Error(`${operation.args.join(' ')} was answered with ${reply.value as string}`)
}

/**
 * Whether a deposed primary has refused the write after running it. Like any write that is not committed yet, it was visible
 * to reads at level ONE meanwhile.
 */
export function wasRolledBack({ outcome, reply }: Operation): boolean {
  return outcome === 'failed' && String(reply?.value).includes('the write was rolled back')
}

export function byKey(history: readonly Operation[]): Map<string, Operation[]> {
  const keys = new Map<string, Operation[]>()
  for (const operation of history) {
    const list = keys.get(operation.key)
    if (list === undefined) keys.set(operation.key, [operation])
    else list.push(operation)
  }
  return keys
}

/** Formats the operation as one human-readable line. */
export function formatOperation(operation: Operation): string {
  const { client, invokedMs, node, outcome, reply, returnedMs, args } = operation
  const end = Number.isFinite(returnedMs) ? returnedMs.toFixed(1) : 'open'
  const level = operation.isOrdered ? '' : ' (one)'
  const replyText = outcome === 'open' && reply === undefined ? 'no reply' : show(reply, 120)
  const fence = operation.fencedMs === undefined ? '' : ` (fenced at ${operation.fencedMs.toFixed(1)})`
  return `${invokedMs.toFixed(1).padStart(9)} ..${end.padStart(9)} ${client} @${node} ${args.join(' ')}${level} -> ${replyText}${fence}`
}
