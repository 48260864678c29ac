/*
 * Per-key invariants that hold for every possible ordering of the key's operations.
 *
 * Each check covers one guarantee (acknowledged increments count, acknowledged set members persist, deleted values do
 * not reappear) and describes the violation it finds. Unlike the linearizability search, these checks cope with long
 * histories and many unknown outcomes.
 */
import type { Reply } from '../support/reply.ts'
import type { Operation } from './history.ts'

/** Describes a violated guarantee, or is undefined if the guarantee held. */
export type Violation = string | undefined

function amountOf({ words }: Operation): number {
  if (words[0] === 'INCR') return 1
  return words[0] === 'INCRBY' ? Number(words[2]) : 0
}

function numberOf(reply: Reply | undefined): number {
  return reply === undefined || reply.type === 'nil' || reply.type === 'null' ? 0 : Number(reply.value)
}

/** A read includes all increments acknowledged before it, and none that were never sent. Assumes positive amounts. */
export function counterBounds(history: readonly Operation[]): Violation {
  for (const seen of history) {
    if (seen.outcome !== 'done' || !seen.isOrdered) continue
    const value = numberOf(seen.reply)
    let least = amountOf(seen)
    let most = amountOf(seen)
    for (const other of history) {
      if (other === seen || other.outcome === 'failed') continue
      if (other.outcome === 'done' && other.returnedMs < seen.invokedMs) least += amountOf(other)
      if (other.invokedMs <= seen.returnedMs) most += amountOf(other)
    }
    if (value < least) return `${value} although ${least} had been confirmed`
    if (value > most) return `${value} although no more than ${most} was ever added`
  }
  return undefined
}

/** A later read never returns less than an earlier one. Assumes positive amounts. */
export function counterNeverFalls(history: readonly Operation[]): Violation {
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
    if (read.outcome !== 'done' || !read.isOrdered || read.words[0] !== 'SMEMBERS') continue
    const members = new Set((read.reply!.value as readonly Reply[]).map(({ value }) => value as string))
    for (const [name, undo] of [
      ['SADD', 'SREM'],
      ['SREM', 'SADD'],
    ] as const) {
      const violation = missing(history, read, members, name, undo)
      if (violation !== undefined) return violation
    }
  }
  return undefined
}

function missing(
  history: readonly Operation[],
  read: Operation,
  members: ReadonlySet<string>,
  name: 'SADD' | 'SREM',
  undo: 'SADD' | 'SREM',
): Violation {
  for (const change of history) {
    const member = change.words[2]!
    const isKnown = change.words[0] === name && change.outcome === 'done'
    if (!isKnown || change.returnedMs >= read.invokedMs || members.has(member) === (name === 'SADD')) continue
    const isUndone = history.some(
      ({ invokedMs, outcome, returnedMs, words }) =>
        words[0] === undo &&
        words[2] === member &&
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
  for (const { fencedMs, outcome, returnedMs, words } of history) {
    if (words[0] !== 'SET' || outcome === 'failed') continue
    endsMs.set(words[2]!, Math.max(endsMs.get(words[2]!) ?? 0, fencedMs ?? returnedMs))
  }
  return endsMs
}

/** A value is never read after a completed DEL that began after the value was written. */
export function nothingComesBack(history: readonly Operation[]): Violation {
  const removals = history.filter(({ outcome, words }) => words[0] === 'DEL' && outcome === 'done')
  const endsMs = writeEndsOf(history)
  for (const read of history) {
    if (read.outcome !== 'done' || !read.isOrdered || read.words[0] !== 'GET') continue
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
  const writes = history.filter(({ outcome, words }) => words[0] === 'SET' && outcome === 'done')
  const endsMs = writeEndsOf(history)
  for (const read of history) {
    if (read.outcome !== 'done' || !read.isOrdered || read.words[0] !== 'GET') continue
    const { type, value } = read.reply!
    const isNothing = type === 'nil' || type === 'null'
    const endMs = isNothing
      ? Number.NEGATIVE_INFINITY
      : (endsMs.get(value as string) ?? Number.POSITIVE_INFINITY)
    const missed = writes.find(
      ({ invokedMs, returnedMs }) => invokedMs > endMs && returnedMs < read.invokedMs,
    )
    if (missed !== undefined) return `${missed.words[2]} is missed at ${read.invokedMs.toFixed(1)}`
  }
  return undefined
}

/** The checks for each key type, indexed by the first letter of the key. */
export const BOUNDS: Readonly<Record<string, readonly ((history: readonly Operation[]) => Violation)[]>> = {
  r: [readsAreCurrent],
  d: [nothingComesBack],
  m: [nothingComesBack],
  t: [],
  c: [counterBounds, counterNeverFalls],
  s: [setKeepsMembers],
  l: [],
  f: [],
}
