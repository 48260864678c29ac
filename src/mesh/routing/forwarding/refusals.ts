/**
 * Error replies for requests that the mesh does not run or whose outcome is unknown.
 *
 * Clients act on the error code. After -TRYAGAIN or -CLUSTERDOWN, nothing was run and the request can be retried. After
 * -TIMEOUT, a write may have run and may still be lost. In the advice texts, `placement single-primary` selects
 * single-primary mode, and a `key-groups` rule maps keys with a common prefix to one slot.
 */

export function errorReply(error: string): Buffer {
  return Buffer.from(`-${error}\r\n`, 'latin1')
}

/** Not enough owners of the slot can be reached for a write. */
export const TOO_FEW_OWNERS = 'NOREPLICAS Not enough good replicas to write.'
export const DOWN = 'CLUSTERDOWN The cluster is down'
export const NOT_SERVED = 'CLUSTERDOWN Hash slot not served'
export const NO_MESH = 'CLUSTERDOWN this node has just started and has not found its mesh yet'
export const OTHER_MESH =
  'CLUSTERDOWN this node has bootstrapped a second mesh alongside an older one: run hypercache status'
export const OVERRULED =
  'CLUSTERDOWN the mesh has gone on without this node, which keeps its own history of the data: run hypercache status'
export const WAS_RESET =
  'CLUSTERDOWN this node has left its mesh after CLUSTER RESET: use CLUSTER MEET to rejoin'
export const WAS_FORGOTTEN =
  'CLUSTERDOWN this node was removed by CLUSTER FORGET: it rejoins after 60 seconds, or on CLUSTER MEET'
export const UNREACHABLE = errorReply('CLUSTERDOWN the primary of the slot does not respond')

export const SINGLE_PRIMARY_ADVICE = 'run hypercache placement single-primary'
export const SINGLE_SLOT_ADVICE = `give the keys a common {tag} or a key-groups rule, or ${SINGLE_PRIMARY_ADVICE}`
const SHOWN_BYTES_MAX = 64

export function quoted(key: Buffer): string {
  const shown = key.toString('latin1', 0, SHOWN_BYTES_MAX).replace(/[^ -~]/g, '?')
  return `'${shown}${key.length > SHOWN_BYTES_MAX ? '...' : ''}'`
}

/** Starts with the same text as the Redis error, because clients match on it. `keys` are examples from different slots. */
export function crossSlot(keys: readonly Buffer[]): string {
  return `CROSSSLOT Keys in request don't hash to the same slot (${keys.map(quoted).join(' and ')}): ${SINGLE_SLOT_ADVICE}`
}

export function allNodesError(name: string): string {
  return `CROSSSLOT ${name} affects the keys of all nodes, so it cannot be part of a transaction: send it alone, or ${SINGLE_PRIMARY_ADVICE}`
}

export function catalogError(name: string): string {
  return `CROSSSLOT ${name} runs on the primary of slot 0, so it cannot be in one transaction with keys: send it separately, or ${SINGLE_PRIMARY_ADVICE}`
}

/** Starts with the same text as the error of Redis Cluster. */
export const SWAP_REFUSED = `ERR SWAPDB is not allowed in cluster mode: ${SINGLE_PRIMARY_ADVICE}`

export const TOO_MANY_WAITING = 'TRYAGAIN too many requests are waiting for a primary: nothing was run'
export const OVERLOADED =
  'TRYAGAIN too many requests are waiting for the primary of the slot: nothing was run'
export const OVERLOADED_REPLY = errorReply(OVERLOADED)
/** The command may have read an outdated value, and has changed nothing. */
export const STALE = errorReply('TRYAGAIN the slot moved to another primary: nothing was changed')

/** The request was sent to the primary, and no reply came. */
export const OUTCOME_UNKNOWN = errorReply(
  'TIMEOUT no reply from the primary of the slot: the write may or may not have been run',
)
/** A read that may have crashed its primary is not retried, so it cannot crash the next one. */
export const NOT_RETRIED =
  'TIMEOUT no reply from the primary of the slot: this read may have crashed that node, so it is not retried on another node'
export const NOT_RETRIED_REPLY = errorReply(NOT_RETRIED)
/** The primary ran the write, but too few other owners acknowledged it. */
export const UNCOMMITTED = errorReply(
  'TIMEOUT the write was run but not acknowledged by enough owners in time: its outcome is unknown',
)

/** The primary ran the write, but was replaced before a quorum had it. */
export const DISCARDED = errorReply(
  'TRYAGAIN the primary was replaced, and the write was rolled back: nothing was changed',
)
/** A peer sent a reply that cannot be merged with those of the other sub-requests. */
export const MALFORMED = errorReply('ERR another node has sent a malformed reply: send the request again')

/** Appended to the error of a write that was split by node, if only some sub-requests failed. */
export const PARTIAL_FAILURE_SUFFIX = ' (other parts of the request were run)'

/** Between nodes only: the node that got the request is not the primary, and has run nothing. */
export const NOT_PRIMARY = 'NOTPRIMARY this node is not the primary of the slot'
/** Between nodes only: the write's permit is no longer valid (fencing.ts), and nothing was run. */
export const FENCED = 'NOTPRIMARY the permit of this write is no longer valid'
export const FENCED_REPLY = errorReply(FENCED)
/** Between nodes only: the request must wait for its key (encoding-waits.ts), and nothing was run. */
export const KEY_BUSY = 'NOTPRIMARY a key of this request is being copied'
export const KEY_BUSY_REPLY = errorReply(KEY_BUSY)

/** The errors of a node that cannot serve, and has therefore neither read nor written a key. */
const OUTAGE_ERRORS: readonly string[] = [DOWN, NOT_SERVED, TOO_FEW_OWNERS, TOO_MANY_WAITING]
const OUTAGE_REPLIES = OUTAGE_ERRORS.map(errorReply)

export function isOutageError(error: string): boolean {
  return OUTAGE_ERRORS.includes(error)
}

/** Only for replies that cannot come from a script, which may return any text. */
export function isOutageReply(reply: Buffer): boolean {
  return OUTAGE_REPLIES.some((refusal) => refusal.equals(reply))
}

/** For a persistent mesh that has not resumed since this node started. */
export function waitingForData(nodeNames: string): string {
  return `LOADING the mesh is waiting for the data of ${nodeNames.replace(/[^ -~]/g, '?')}: run hypercache status`
}
