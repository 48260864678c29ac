/**
 * MULTI, EXEC, DISCARD, WATCH and UNWATCH. MULTI opens a queue on the session, the dispatcher fills it, and EXEC runs
 * each queued command through the executor (execute.ts). EXEC fails if a watched key has changed. No other client's
 * command can interleave with a transaction.
 */
import { ObjectPool } from '../../../../resp/index.ts'
import type { Session } from '../../session/session.ts'
import { Transaction } from '../../session/transaction.ts'
import { denyAllUser } from '../../users/user.ts'
import type { Call } from '../call.ts'
import {
  ADMIN,
  ALLOW_BUSY,
  type Command,
  FAST,
  LOADING,
  MAY_REPLICATE,
  NOSCRIPT,
  SKIP_SLOWLOG,
  STALE,
  WRITE,
} from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'
import { keysFrom } from '../key-specs.ts'
import { holdUntilCountsPropagate } from '../mesh-scope.ts'

const EXECABORT = 'EXECABORT Transaction discarded because of previous errors.'
const ROLLED_BACK =
  'EXECABORT Transaction discarded because one of its scripts wrote data and did not finish.'

const pool = new ObjectPool(64, () => new Transaction(0, WRITE | MAY_REPLICATE))

/** Returns a finished transaction to the pool. No references to it may remain. */
export function recycleTransaction(transaction: Transaction): void {
  if (transaction.clear()) pool.release(transaction)
}

function multi(call: Call): void {
  const { node, reply, session } = call
  if (session.transaction !== null) {
    reply.error('ERR MULTI calls can not be nested')
    return
  }
  session.transaction = pool.take()
  session.transaction.bytesMax = node.config.number('client-query-buffer-limit')
  reply.ok()
}

function exec(call: Call): void {
  const { node, reply, session } = call
  const transaction = session.transaction
  if (transaction === null) {
    reply.error('ERR EXEC without MULTI')
    return
  }
  const isTouched = node.watches.isTouched(session)
  node.watches.unwatch(session)
  const { refusal } = transaction
  if (refusal !== undefined) reply.error(`EXECABORT Transaction discarded because of: ${refusal}`)
  else if (transaction.hasError) reply.error(EXECABORT)
  else if (isTouched) reply.nilArray()
  else {
    const start = reply.mark()
    reply.array(transaction.count)
    return runQueue(call, session, transaction, start)
  }
  session.transaction = null
}

/**
 * Runs the queued commands. Returns early if a script moves to the worker thread; the dispatcher calls it again when
 * that script ends. `start` is the offset of the EXEC reply.
 */
export function runQueue(call: Call, session: Session, transaction: Transaction, start: number): void {
  const { node } = call
  const reply = session.writer
  while (!transaction.isRolledBack) {
    const queued = transaction.next()
    if (queued === undefined) break
    const before = reply.mark()
    const { isClosing: wasClosing, user } = session
    node.runNested(session, queued.spec, queued.args)
    // A client that killed its own connection gets no more replies, but its transaction runs to the end.
    if (wasClosing) reply.truncate(before)
    // The same holds if it deleted its own user, whose permissions therefore last until then.
    if (session.isClosing && session.user.selectors.length === 0) session.user = user
    if (node.scripting.long !== null) return
  }
  if (session.isClosing) session.user = denyAllUser(session.user.name)
  session.transaction = null
  // Clear the prefetched key lookups: the next transaction reuses this buffer, with different keys at the same offsets.
  node.space.lookAhead.forgetKeysIn(transaction.bytes)
  if (transaction.isRolledBack) {
    reply.truncate(start)
    reply.error(rolledBackError(transaction))
  }
  if (transaction.hasChangedSubscriptions) holdUntilCountsPropagate(call, session, start)
  if (!transaction.isRolledBack) recycleTransaction(transaction)
}

/**
 * A rollback covers only keys. Changes of users, functions, scripts and settings have been sent to the other nodes already, and a
 * primary that is about to hand over cannot make sure that their reversal commits.
 */
function rolledBackError(transaction: Transaction): string {
  const names = (transaction.started as CommandSpec[])
    .filter(mayChangeMoreThanKeys)
    .map(({ fullName }) => fullName.replace('|', ' ').toUpperCase())
  if (names.length === 0) return `${ROLLED_BACK} Nothing was written. Fix the script.`
  return `${ROLLED_BACK} No key was changed, but these commands ran before the script and were not rolled back: ${[...new Set(names)].join(', ')}. Fix the script.`
}

function mayChangeMoreThanKeys({ changesCatalog, changesScriptCache, flags }: CommandSpec): boolean {
  return changesCatalog || changesScriptCache || (flags & ADMIN) !== 0
}

/** Drops the open transaction, its queue and its watched keys. */
export function dropTransaction(call: Call): void {
  call.session.transaction = null
  call.node.watches.unwatch(call.session)
}

function discard(call: Call): void {
  if (call.session.transaction === null) {
    call.reply.error('ERR DISCARD without MULTI')
    return
  }
  dropTransaction(call)
  call.reply.ok()
}

function watch(call: Call): void {
  const { args, node, reply, session } = call
  if (session.transaction !== null) {
    reply.error('ERR WATCH inside MULTI is not allowed')
    return
  }
  const bytes = args.ends[args.count - 1]! - args.starts[1]!
  const refusal = node.watches.refusal(session, args.count - 1, bytes)
  if (refusal !== undefined) {
    reply.error(refusal)
    return
  }
  for (let i = 1; i < args.count; i++) node.watches.watch(session, args.bytes, args.starts[i]!, args.ends[i]!)
  reply.ok()
}

function unwatch(call: Call): void {
  call.node.watches.unwatch(call.session)
  call.reply.ok()
}

const FLAGS = NOSCRIPT | LOADING | STALE

export const transactionCommands: readonly Command[] = [
  {
    name: 'multi',
    arity: 1,
    flags: FLAGS | FAST | ALLOW_BUSY,
    group: 'transactions',
    serve: multi,
    isForwardable: true,
    isNeverQueued: true,
    summary: 'Starts a transaction: queues the following commands until EXEC or DISCARD',
    since: '1.2.0',
    complexity: 'O(1)',
    syntax: '',
  },
  {
    name: 'exec',
    arity: 1,
    flags: FLAGS | SKIP_SLOWLOG,
    group: 'transactions',
    serve: exec,
    isForwardable: true,
    isNeverQueued: true,
    summary: 'Runs the queued commands atomically, unless a watched key was changed',
    since: '1.2.0',
    complexity: 'Depends on commands in the transaction',
    syntax: '',
  },
  {
    name: 'discard',
    arity: 1,
    flags: FLAGS | FAST | ALLOW_BUSY,
    group: 'transactions',
    serve: discard,
    isNeverQueued: true,
    summary: 'Drops the queued commands and all watches',
    since: '2.0.0',
    complexity: 'O(N), when N is the number of queued commands',
    syntax: '',
  },
  {
    name: 'watch',
    arity: -2,
    flags: FLAGS | FAST | ALLOW_BUSY,
    keySpecs: [keysFrom(1, 'RO')],
    group: 'transactions',
    serve: watch,
    isNeverQueued: true,
    copiesNoValues: true,
    summary: 'Makes the next EXEC fail if one of the keys changes before it',
    since: '2.2.0',
    complexity: 'O(1) for every key.',
    syntax: 'key [key ...]',
  },
  {
    name: 'unwatch',
    arity: 1,
    flags: FLAGS | FAST | ALLOW_BUSY,
    group: 'transactions',
    serve: unwatch,
    summary: 'Forgets all watched keys',
    since: '2.2.0',
    complexity: 'O(1)',
    syntax: '',
  },
]
