/**
 * Single-set commands and SMOVE. Set algebra is in set-algebra.ts; the storage format is in store/sets/.
 *
 * `effect` selects what is replicated: the request ('self') or the changes that the handler records ('declared'). For
 * keys on different nodes, 'element' moves one element.
 */

import {
  countElements,
  eachElement,
  eachElementAt,
  hasNoElements,
  removeElement,
  visitElement,
} from '../../../store/collections/elements.ts'
import { tableOf } from '../../../store/collections/large-table.ts'
import { indexFrom } from '../../../store/collections/random-choice.ts'
import { TYPE_SET } from '../../../store/entry.ts'
import { reusable } from '../../../store/reusable.ts'
import { setAdd, setHas, setReserve } from '../../../store/sets/set.ts'
import { Span } from '../../../store/span.ts'
import { MUST_BE_POSITIVE, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, NOTIFY_SET, WRONG_TYPE_REF } from '../call.ts'
import { rejectIfTooLarge } from '../collection-limit.ts'
import { type Command, DENYOOM, FAST, READONLY, WRITE } from '../command.ts'
import { eachRandomElement, removeElements, scanElements } from '../elements.ts'
import {
  DELETES_FROM_KEY,
  INSERTS_INTO_KEY,
  INSPECTS_KEY,
  MOVES_BETWEEN_KEYS,
  POPS_FROM_KEY,
  READS_KEY,
} from '../key-specs.ts'
import { replySamples } from '../random-count.ts'
import { BUFFER_BYTES } from '../request-budget.ts'
import { readSignedCount } from '../signed-count.ts'
import { setAlgebraCommands } from './set-algebra.ts'

function sadd(call: Call): void {
  const { args, space, reply } = call
  let ref = call.findToGrow(1, TYPE_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0) ref = createSet(call, 1, args.ends[2]! - args.starts[2]!)
  ref = setReserve(space, ref, args.count - 2, args.bytes, args.starts[2]!, args.ends[2]!)
  let added = 0
  for (let i = 2; i < args.count; i++) {
    const after = setAdd(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
    if (after === 0) continue
    ref = after
    added++
  }
  if (added > 0) {
    space.changed(ref)
    call.notify(NOTIFY_SET, 'sadd', 1)
  }
  reply.integer(added)
}

/** Creates an empty set with capacity for its first member, to avoid an immediate reallocation. */
function createSet(call: Call, i: number, memberLength: number): number {
  const capacity = Math.min(Math.max(memberLength + 1, 9), 32 + call.args.length(i))
  return call.space.resizeValue(call.create(i, TYPE_SET, capacity), 0, 0)
}

function srem(call: Call): void {
  removeElements(call, TYPE_SET, NOTIFY_SET, 'srem')
}

function smove(call: Call): void {
  const { args, space, reply } = call
  const source = call.findTypedForWrite(1, TYPE_SET)
  if (source === WRONG_TYPE_REF) return
  // If the source is missing, the target's type is not checked, as in Redis.
  if (source === 0) {
    reply.integer(0)
    return
  }
  const target = call.findTypedForWrite(2, TYPE_SET)
  if (target === WRONG_TYPE_REF) return
  const start = args.starts[3]!
  const end = args.ends[3]!
  if (source === target || !setHas(space, source, args.bytes, start, end)) {
    reply.integer(source === target && setHas(space, source, args.bytes, start, end) ? 1 : 0)
    return
  }
  if (rejectIfTooLarge(call, target)) return
  moveOut(call, removeElement(space, source, args.bytes, start, end))
  moveIn(call, target)
  reply.integer(1)
}

function moveOut(call: Call, source: number): void {
  const { args, space, effects } = call
  const isEmpty = hasNoElements(space, source)
  if (!isEmpty) {
    space.changed(source)
    if (effects.isOn)
      effects.run(call.database, 'SREM', args, 1, args.bytes.subarray(args.starts[3], args.ends[3]))
  }
  call.notify(NOTIFY_SET, 'srem', 1)
  if (isEmpty) call.removeEntry(source, 1)
}

function moveIn(call: Call, target: number): void {
  const { args, space, effects } = call
  if (target === 0)
    target = setReserve(
      space,
      createSet(call, 2, args.length(3)),
      1,
      args.bytes,
      args.starts[3]!,
      args.ends[3]!,
    )
  const after = setAdd(space, target, args.bytes, args.starts[3]!, args.ends[3]!)
  if (after === 0) return
  space.changed(after)
  if (effects.isOn)
    effects.run(call.database, 'SADD', args, 2, args.bytes.subarray(args.starts[3], args.ends[3]))
  call.notify(NOTIFY_SET, 'sadd', 2)
}

function smembers(call: Call): void {
  const { space, reply } = call
  const ref = call.findTyped(1, TYPE_SET)
  if (ref === WRONG_TYPE_REF) return
  reply.set(ref === 0 ? 0 : countElements(space, ref))
  if (ref !== 0) eachElement(space, ref, (bytes, start, end) => reply.bulk(bytes, start, end))
}

function sismember(call: Call): void {
  const ref = call.findTyped(1, TYPE_SET)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(hasMember(call, ref, 2) ? 1 : 0)
}

function smismember(call: Call): void {
  const ref = call.findTyped(1, TYPE_SET)
  if (ref === WRONG_TYPE_REF) return
  const count = call.args.count
  call.reply.array(count - 2)
  for (let i = 2; i < count; i++) call.reply.integer(hasMember(call, ref, i) ? 1 : 0)
}

function hasMember(call: Call, ref: number, i: number): boolean {
  const args = call.args
  return ref !== 0 && setHas(call.space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
}

function scard(call: Call): void {
  const ref = call.findTyped(1, TYPE_SET)
  if (ref !== WRONG_TYPE_REF) call.reply.integer(ref === 0 ? 0 : countElements(call.space, ref))
}

function sscan(call: Call): void {
  scanElements(call, TYPE_SET)
}

// SPOP removes random members, SRANDMEMBER only returns them. SPOP is replicated as SREM.

/**
 * The members of the replicated SREM are spread as function arguments, so the stack limits their number. Above this,
 * SPOP replicates the remaining set instead.
 */
const EFFECT_MEMBERS_MAX = 60_000

const member = reusable(new Span())
const picked = [0]

function spop(call: Call): void {
  const { args, reply, space } = call
  if (args.count > 3) {
    reply.error(SYNTAX_ERROR)
    return
  }
  const hasCount = args.count === 3
  const count = hasCount ? call.integer(2) : 1
  if (!(count >= 0)) {
    reply.error(MUST_BE_POSITIVE)
    return
  }
  const ref = call.findTypedForWrite(1, TYPE_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0 && !hasCount) reply.nil()
  else if (ref === 0 || count === 0) reply.set(0)
  else if (!hasCount) popOne(call, ref)
  else if (count >= countElements(space, ref)) popAll(call, ref)
  else popSome(call, ref, count)
}

function popOne(call: Call, ref: number): void {
  const { space, effects, args } = call
  pick(call, ref)
  call.reply.bulk(member.bytes, member.start, member.end)
  const effectArgs = effects.isOn ? [member.copy()] : []
  ref = removeElement(space, ref, member.bytes, member.start, member.end)
  const isEmpty = hasNoElements(space, ref)
  if (!isEmpty) {
    space.changed(ref)
    effects.run(call.database, 'SREM', args, 1, ...effectArgs)
  }
  call.notify(NOTIFY_SET, 'spop', 1)
  if (isEmpty) call.removeEntry(ref, 1)
}

function popAll(call: Call, ref: number): void {
  call.reply.set(countElements(call.space, ref))
  replyMembers(call, ref)
  call.notify(NOTIFY_SET, 'spop', 1)
  call.removeEntry(ref, 1)
}

function popSome(call: Call, ref: number, count: number): void {
  const { space, effects, reply } = call
  const popped: Buffer[] = []
  eachRandomElement(call, ref, count, (bytes, start, end) => {
    call.budget.reserve(BUFFER_BYTES + end - start)
    popped.push(Buffer.from(bytes.subarray(start, end)))
  })
  reply.set(count)
  for (const element of popped) reply.bulkBuffer(element)
  for (const element of popped) ref = removeElement(space, ref, element, 0, element.length)
  space.changed(ref)
  if (count > EFFECT_MEMBERS_MAX) effects.put(ref)
  else if (effects.isOn) effects.run(call.database, 'SREM', call.args, 1, ...popped)
  call.notify(NOTIFY_SET, 'spop', 1)
}

function srandmember(call: Call): void {
  const { args, reply, space } = call
  if (args.count > 3) {
    reply.error(SYNTAX_ERROR)
    return
  }
  const hasCount = args.count === 3
  const count = hasCount ? readSignedCount(call, 2) : 1
  if (count !== count) return
  const ref = call.findTyped(1, TYPE_SET)
  if (ref === WRONG_TYPE_REF) return
  if (ref === 0 && !hasCount) reply.nil()
  else if (ref === 0 || count === 0) reply.array(0)
  else if (count < 0) replySamples(call, -count, -count, () => replyOne(call, ref))
  else if (!hasCount) replyOne(call, ref)
  else if (count >= countElements(space, ref)) {
    reply.array(countElements(space, ref))
    replyMembers(call, ref)
  } else {
    reply.array(count)
    eachRandomElement(call, ref, count, (bytes, start, end) => reply.bulk(bytes, start, end))
  }
}

function replyOne(call: Call, ref: number): void {
  pick(call, ref)
  call.reply.bulk(member.bytes, member.start, member.end)
}

function replyMembers(call: Call, ref: number): void {
  const { space, reply } = call
  eachElement(space, ref, (bytes, start, end) => reply.bulk(bytes, start, end))
}

/** Points `member` at one random member. */
function pick(call: Call, ref: number): void {
  const { space, node } = call
  const random = node.ports.random32()
  if (space.entries.isLarge(ref)) visitElement(space, ref, tableOf(space, ref).sample(random), captureMember)
  else {
    picked[0] = indexFrom(random, countElements(space, ref))
    eachElementAt(space, ref, picked, captureMember)
  }
}

function captureMember(bytes: Buffer, start: number, end: number): void {
  member.set(bytes, start, end)
}

const setRandomCommands: readonly Command[] = [
  {
    name: 'spop',
    arity: -2,
    flags: WRITE | FAST,
    keySpecs: POPS_FROM_KEY,
    group: 'set',
    effect: 'declared',
    isBulkPop: true,
    run: spop,
    tips: ['nondeterministic_output'],
    summary: 'Removes and returns random members',
    since: '1.0.0',
    complexity: 'O(1) without a count, else O(N) where N is the count',
    syntax: 'key [count]',
  },
  {
    name: 'srandmember',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'set',
    run: srandmember,
    replicaRead: 'touches',
    tips: ['nondeterministic_output'],
    summary: 'Returns random members; a negative count allows duplicates',
    since: '1.0.0',
    complexity: 'O(1) without a count, else O(N) where N is the count',
    syntax: 'key [count]',
  },
]

const FAST_READ = READONLY | FAST

export const setCommands: readonly Command[] = [
  {
    name: 'sadd',
    arity: -3,
    flags: WRITE | DENYOOM | FAST,
    keySpecs: INSERTS_INTO_KEY,
    group: 'set',
    effect: 'self',
    run: sadd,
    summary: 'Adds members and returns how many are new',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of members to be added',
    syntax: 'key member [member ...]',
  },
  {
    name: 'srem',
    arity: -3,
    flags: WRITE | FAST,
    keySpecs: DELETES_FROM_KEY,
    group: 'set',
    effect: 'self',
    run: srem,
    summary: 'Removes members, and deletes the set if it becomes empty',
    since: '1.0.0',
    complexity: 'O(N) where N is the number of members to be removed',
    syntax: 'key member [member ...]',
  },
  {
    name: 'smove',
    arity: 4,
    flags: WRITE | FAST,
    keySpecs: MOVES_BETWEEN_KEYS,
    group: 'set',
    effect: 'declared',
    run: smove,
    summary: 'Moves a member from one set to another',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'source destination member',
  },
  {
    name: 'smembers',
    arity: 2,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'set',
    run: smembers,
    replyCache: 'key',
    replicaRead: 'touches',
    tips: ['nondeterministic_output_order'],
    summary: 'Returns all members',
    since: '1.0.0',
    complexity: 'O(N) where N is the size of the set',
    syntax: 'key',
  },
  {
    name: 'sismember',
    arity: 3,
    flags: FAST_READ,
    keySpecs: INSPECTS_KEY,
    group: 'set',
    run: sismember,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns whether a member exists',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key member',
  },
  {
    name: 'smismember',
    arity: -3,
    flags: FAST_READ,
    keySpecs: READS_KEY,
    group: 'set',
    run: smismember,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns whether each of the given members is in a set',
    since: '6.2.0',
    complexity: 'O(N) where N is the number of requested members',
    syntax: 'key member [member ...]',
  },
  {
    name: 'scard',
    arity: 2,
    flags: FAST_READ,
    keySpecs: INSPECTS_KEY,
    group: 'set',
    run: scard,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the number of members',
    since: '1.0.0',
    complexity: 'O(1)',
    syntax: 'key',
  },
  {
    name: 'sscan',
    arity: -3,
    flags: READONLY,
    keySpecs: READS_KEY,
    group: 'set',
    run: sscan,
    tips: ['nondeterministic_output'],
    summary: 'Iterates over the members of a set incrementally',
    since: '2.8.0',
    complexity: 'O(1) for every call, O(N) for a complete iteration',
    syntax: 'key cursor [MATCH pattern] [COUNT count]',
  },
  ...setAlgebraCommands,
  ...setRandomCommands,
]
