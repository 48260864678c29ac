/**
 * CLUSTER SLOT-STATS. Reports `key-count`, the only metric that Redis and Valkey collect by default. The others would
 * add work to every command.
 */
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { subcommandSyntaxError } from '../help-lines.ts'

const DEFAULT_LIMIT = 16
/** This node's index in `mesh.nodes()`. */
const SELF = 0

export function slotStats(call: Call): void {
  const { reply, space } = call
  const slots = selectSlots(call)
  if (typeof slots === 'string') return reply.error(slots)
  reply.array(slots.length)
  for (const slot of slots) {
    reply.array(2)
    reply.integer(slot)
    reply.map(1)
    reply.bulkText('key-count')
    reply.integer(space.index.countOf(slot))
  }
}

/** Returns the slots to report, or an error reply. */
function selectSlots(call: Call): number[] | string {
  const { args } = call
  if (args.is(2, 'SLOTSRANGE') && args.count === 5) return selectRange(call)
  return args.is(2, 'ORDERBY') ? selectOrdered(call) : subcommandSyntaxError('CLUSTER', args.text(1))
}

function selectRange(call: Call): number[] | string {
  const first = call.integer(3)
  const last = call.integer(4)
  if (![first, last].every((slot) => slot >= 0 && slot < SLOT_COUNT))
    return 'ERR Invalid or out of range slot'
  if (first > last) return `ERR Start slot number ${first} is greater than end slot number ${last}`
  return slotsOfShard(call).filter((slot) => slot >= first && slot <= last)
}

function selectOrdered(call: Call): number[] | string {
  const { args, space } = call
  if (args.text(3).toLowerCase() !== 'key-count') return 'ERR Unrecognized sort metric for ORDERBY.'
  let limit = DEFAULT_LIMIT
  let direction = -1
  let limitCount = 0
  let directionCount = 0
  for (let i = 4; i < args.count; i++) {
    if (args.is(i, 'LIMIT') && i + 1 < args.count) {
      limit = call.integer(++i)
      limitCount++
      if (!(limit >= 1 && limit <= SLOT_COUNT))
        return `ERR Limit has to lie in between 1 and ${SLOT_COUNT} (maximum number of slots).`
    } else if (args.is(i, 'ASC') || args.is(i, 'DESC')) {
      direction = args.is(i, 'ASC') ? 1 : -1
      directionCount++
    } else return SYNTAX_ERROR
    if (limitCount > 1 || directionCount > 1) return 'ERR Multiple filters of the same type are disallowed.'
  }
  return slotsOfShard(call)
    .sort((a, b) => direction * (space.index.countOf(a) - space.index.countOf(b)) || a - b)
    .slice(0, limit)
}

/** A primary omits the slots that it only replicates, so that a client that queries all primaries sees each slot once. */
function slotsOfShard({ node }: Call): number[] {
  const owned = node.mesh.ranges().filter(({ owners }) => owners.includes(SELF))
  const served = owned.filter(({ owners }) => owners[0] === SELF)
  const slots: number[] = []
  for (const { first, last } of served.length > 0 ? served : owned)
    for (let slot = first; slot <= last; slot++) slots.push(slot)
  return slots
}
