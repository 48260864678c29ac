/*
 * Per-key invariants that hold for every possible ordering of the key's operations.
 *
 * Each check covers one guarantee (acknowledged increments count, acknowledged set members persist, deleted values do
 * not reappear) and describes the violation it finds. Unlike the linearizability search, these checks cope with long
 * histories and many unknown outcomes.
 */
import type { Reply } from '../../support/reply.ts'
import type { Operation } from './history.ts'

/** Describes a violated guarantee, or is undefined if the guarantee held. */
export type Violation = string | undefined

function amountOf({ args }: Operation): number {
  if (args[0] === 'INCR') return 1
  return args[0] === 'INCRBY' ? Number(args[2]) : 0
}

function numberOf(reply: Reply | undefined): number {
  return reply === undefined || reply.type === 'nil' || reply.type === 'null' ? 0 : Number(reply.value)
}

/** A read includes all increments acknowledged before it, and none that were never sent. Assumes positive amounts. */
export function counterBounds(history: readonly Operation[]): Violation {
  for (const seen of history) {
    if (seen.outcome !== 'done' || !seen.isOrdered) continue
    const value = numberOf(seen.reply)
    let min = amountOf(seen)
    let max = amountOf(seen)
    for (const other of history) {
      if (other === seen || other.outcome === 'failed') continue
      if (other.outcome === 'done' && other.returnedMs < seen.invokedMs) min += amountOf(other)
      if (other.invokedMs <= seen.returnedMs) max += amountOf(other)
    }
    if (value < min) return `${value} although ${min} had been confirmed`
    if (value > max) return `${value} although no more than ${max} was ever added`
  }
  return undefined
}

/** A later read never returns less than an earlier one. Assumes positive amounts. */
export function counterIsMonotonic(history: readonly Operation[]): Violation {
  const seen = history.filter(({ isOrdered, outcome }) => isOrdered && outcome === 'done')
  for (const before of seen) {
    for (const after of seen) {
      if (before.returnedMs >= after.invokedMs) continue
      const low = numberOf(after.reply)
      if (low < numberOf(before.reply)) return `${low} after ${numberOf(before.reply)}`
    }
  }
  return undefined
}

/** After an acknowledged SADD a member is present unless an SREM may have followed, and vice versa. */
export function setKeepsMembers(history: readonly Operation[]): Violation {
  for (const read of history) {
    if (read.outcome !== 'done' || !read.isOrdered || read.args[0] !== 'SMEMBERS') continue
    const members = new Set((read.reply!.value as readonly Reply[]).map(({ value }) => value as string))
    for (const [name, undo] of [
      ['SADD', 'SREM'],
      ['SREM', 'SADD'],
    ] as const) {
      const violation = findLostUpdate(history, read, members, name, undo)
      if (violation !== undefined) return violation
    }
  }
  return undefined
}

function findLostUpdate(
  history: readonly Operation[],
  read: Operation,
  members: ReadonlySet<string>,
  name: 'SADD' | 'SREM',
  undo: 'SADD' | 'SREM',
): Violation {
  for (const change of history) {
    const member = change.args[2]!
    const isKnown = change.args[0] === name && change.outcome === 'done'
    if (!isKnown || change.returnedMs >= read.invokedMs || members.has(member) === (name === 'SADD')) continue
    const isUndone = history.some(
      ({ invokedMs, outcome, returnedMs, args }) =>
        args[0] === undo &&
        args[2] === member &&
        outcome !== 'failed' &&
        returnedMs >= change.invokedMs &&
        invokedMs <= read.returnedMs,
    )
    if (!isUndone)
      return `${member} ${name === 'SADD' ? 'is missing' : 'has come back'} at ${read.invokedMs.toFixed(1)}`
  }
  return undefined
}

/**
 * Maps each value to the time its last SET completed. Values are unique, but a client may resend a SET. For ordering
 * against later writes, a SET with an unknown outcome completes when it is fenced, or never if it is not.
 */
function writeEndsOf(history: readonly Operation[]): Map<string, number> {
  const endsMs = new Map<string, number>()
  for (const { fencedMs, outcome, returnedMs, args } of history) {
    if (args[0] !== 'SET' || outcome === 'failed') continue
    endsMs.set(args[2]!, Math.max(endsMs.get(args[2]!) ?? 0, fencedMs ?? returnedMs))
  }
  return endsMs
}

/** A value is never read after a completed DEL that began after the value was written. */
export function noResurrection(history: readonly Operation[]): Violation {
  const removals = history.filter(({ outcome, args }) => args[0] === 'DEL' && outcome === 'done')
  const endsMs = writeEndsOf(history)
  for (const read of history) {
    if (read.outcome !== 'done' || !read.isOrdered || read.args[0] !== 'GET') continue
    const value = read.reply!.value as string
    const endMs = endsMs.get(value) ?? Number.POSITIVE_INFINITY
    const removal = removals.find(
      ({ invokedMs, returnedMs }) => invokedMs > endMs && returnedMs < read.invokedMs,
    )
    if (removal !== undefined) return `${value} is back though removed by ${removal.returnedMs.toFixed(1)}`
  }
  return undefined
}

/** No read misses a write that was acknowledged before the read began. Assumes unique values and no deletes. */
export function readsAreCurrent(history: readonly Operation[]): Violation {
  const writes = history.filter(({ outcome, args }) => args[0] === 'SET' && outcome === 'done')
  const endsMs = writeEndsOf(history)
  for (const read of history) {
    if (read.outcome !== 'done' || !read.isOrdered || read.args[0] !== 'GET') continue
    const { type, value } = read.reply!
    const isNil = type === 'nil' || type === 'null'
    const endMs = isNil ? Number.NEGATIVE_INFINITY : (endsMs.get(value as string) ?? Number.POSITIVE_INFINITY)
    const missed = writes.find(
      ({ invokedMs, returnedMs }) => invokedMs > endMs && returnedMs < read.invokedMs,
    )
    if (missed !== undefined) return `${missed.args[2]} is missed at ${read.invokedMs.toFixed(1)}`
  }
  return undefined
}

/** The checks for each key type, indexed by the first letter of the key. */
export const BOUNDS: Readonly<Record<string, readonly ((history: readonly Operation[]) => Violation)[]>> = {
  r: [readsAreCurrent],
  d: [noResurrection],
  m: [noResurrection],
  t: [],
  c: [counterBounds, counterIsMonotonic],
  s: [setKeepsMembers],
  l: [],
  f: [],
}
