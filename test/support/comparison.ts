/*
 * Compares two replies, for the conformance scripts and the fuzzer.
 *
 * Comparison is exact by default. A command may relax it only for results that Redis itself leaves unspecified (set
 * order, timestamps, random choices). Errors are always compared as errors.
 */
import { type Reply, show } from './reply.ts'

export type Comparison =
  /** Type and bytes are equal. */
  | { readonly how: 'exact' }
  /** The members of the aggregate are equal as a multiset. */
  | { readonly how: 'unordered' }
  /** A map, or a flat list of pairs, equal as a multiset of pairs. */
  | { readonly how: 'pairs' }
  /** [cursor, members]: the cursor exactly, the members as a multiset (of pairs). */
  | { readonly how: 'scan' }
  | { readonly how: 'scan-pairs' }
  /** Only the type of the reply. */
  | { readonly how: 'type' }
  /** The type and, for aggregates, the length and member types, recursively. */
  | { readonly how: 'shape' }
  /** Like exact, but only the first `count` members. Lists of simple strings (flags, categories) may be in any order. */
  | { readonly how: 'head'; readonly count: number }
  /** Integers (or lists of them) that can differ because the clock advances. -1 and -2 must be equal. */
  | { readonly how: 'near'; readonly tolerance: number }
  /** Numbers in text that can differ in their last digits. */
  | { readonly how: 'round'; readonly digits: number }
  /** Like exact, after masking all 40-character hex IDs and all numbers. */
  | { readonly how: 'masked' }
  /** Like exact, but compares consumer and pending-entry times approximately and ignores `radix-tree-nodes`. */
  | { readonly how: 'stream-state' }
  /** Only the first word of an error. */
  | { readonly how: 'error-code' }
  /** Both replies contain these names, as `name:value` fields, `name=value` fields or plain tokens. */
  | { readonly how: 'fields'; readonly fields: readonly string[] }
  | { readonly how: 'ignore' }

export const EXACT: Comparison = { how: 'exact' }

/** Scales a time tolerance, which allows for one second, to replies that were produced up to `seconds` apart. */
export function scaleTolerance(comparison: Comparison, seconds: number): Comparison {
  return comparison.how === 'near' ? { how: 'near', tolerance: comparison.tolerance * seconds } : comparison
}

/** The reason why the replies differ, or undefined if they are equal. */
export function difference(ours: Reply, theirs: Reply, comparison: Comparison = EXACT): string | undefined {
  if (comparison.how === 'ignore') return undefined
  if (comparison.how === 'fields') return missingField(ours, theirs, comparison.fields)
  const isSame =
    comparison.how === 'near'
      ? isNear(ours, theirs, comparison.tolerance)
      : canonical(ours, comparison) === canonical(theirs, comparison)
  return isSame ? undefined : `ours   ${show(ours)}\n  theirs ${show(theirs)}`
}

/** Two replies are equal if and only if their canonical forms are. */
function canonical(reply: Reply, comparison: Comparison): string {
  const { type, value } = reply
  if (type === 'error') {
    return comparison.how === 'error-code' ? `error:${String(value).split(' ')[0]}` : exact(reply)
  }
  switch (comparison.how) {
    case 'type':
      return type
    case 'shape':
      return shape(reply)
    case 'head':
      return head(reply, comparison.count)
    case 'masked':
      return masked(reply)
    case 'stream-state':
      return streamState(reply)
    case 'round':
      return rounded(reply, comparison.digits)
    case 'unordered':
      return typeof value === 'string' ? exact(reply) : `${type}[${sorted(value.map(exact))}]`
    case 'pairs':
      return typeof value === 'string' ? exact(reply) : `${type}[${sorted(pairs(value))}]`
    case 'scan':
    case 'scan-pairs': {
      const members = value[1]
      if (typeof value === 'string' || typeof members !== 'object') return exact(reply)
      const how = comparison.how === 'scan' ? 'unordered' : 'pairs'
      return `scan ${exact(value[0]!)} ${canonical(members, { how })}`
    }
    default:
      return exact(reply)
  }
}

function exact(reply: Reply): string {
  const { type, value } = reply
  if (typeof value === 'string') return `${type}:${value.length}:${value}`
  return `${type}[${value.map(exact).join(',')}]`
}

function shape(reply: Reply): string {
  return typeof reply.value === 'string' ? reply.type : `${reply.type}[${reply.value.map(shape).join(',')}]`
}

/** A list of lists: the first `count` members of each, with lists of flags sorted. */
function head(reply: Reply, count: number): string {
  const { type, value } = reply
  if (typeof value === 'string') return exact(reply)
  const members = value.slice(0, count)
  const areFlags = members.length > 0 && members.every((member) => member.type === 'status')
  return areFlags
    ? `${type}[${sorted(value.map(exact))}]`
    : `${type}[${members.map((element) => head(element, count)).join(',')}]`
}

function masked({ type, value }: Reply): string {
  if (typeof value !== 'string') return `${type}[${value.map(masked).join(',')}]`
  return `${type}:${value.replace(/[0-9a-f]{40}/g, 'ID').replace(/\d+/g, 'N')}`
}

const CONSUMER_TIMES: ReadonlySet<unknown> = new Set(['idle', 'inactive', 'seen-time', 'active-time'])

function streamState(reply: Reply): string {
  const { type, value } = reply
  if (typeof value === 'string') return exact(reply)
  const isPendingEntry = /^\d+-\d+$/.test(String(value[0]?.value))
  const members = value.map((member, at) => {
    if (member.type !== 'integer') return streamState(member)
    const name = value[at - 1]?.value
    if (name === 'radix-tree-nodes') return 'any'
    const isTime = CONSUMER_TIMES.has(name) || (isPendingEntry && at === value.length - 2)
    if (!isTime || member.value === '-1') return exact(member)
    const ms = Number(member.value)
    return `about ${Math.round((ms > 1e12 ? Date.now() - ms : ms) / 100_000)}`
  })
  return `${type}[${members.join(',')}]`
}

function sorted(texts: string[]): string {
  return texts.sort().join(',')
}

/** Members that are aggregates are already pairs (RESP3 WITHSCORES); otherwise two adjacent members form one. */
function pairs(members: readonly Reply[]): string[] {
  if (members.every((member) => typeof member.value !== 'string')) return members.map(exact)
  const found: string[] = []
  for (let index = 0; index < members.length; index += 2) {
    const second = members[index + 1]
    found.push(`${exact(members[index]!)}=${second === undefined ? '' : exact(second)}`)
  }
  return found
}

function rounded(reply: Reply, digits: number): string {
  const { type, value } = reply
  if (typeof value !== 'string') return `${type}[${value.map((member) => rounded(member, digits)).join(',')}]`
  const number = Number(value)
  return value !== '' && Number.isFinite(number) ? `${type}:${number.toPrecision(digits)}` : exact(reply)
}

function isNear(ours: Reply, theirs: Reply, tolerance: number): boolean {
  if (ours.type !== theirs.type) return false
  if (typeof ours.value !== 'string' || typeof theirs.value !== 'string') {
    const others = theirs.value as readonly Reply[]
    const members = ours.value as readonly Reply[]
    return (
      members.length === others.length &&
      members.every((element, at) => isNear(element, others[at]!, tolerance))
    )
  }
  const areCounts = /^\d+$/.test(ours.value) && /^\d+$/.test(theirs.value)
  if (!areCounts) return ours.value === theirs.value
  const delta = BigInt(ours.value) - BigInt(theirs.value)
  return (delta < 0n ? -delta : delta) <= BigInt(tolerance)
}

function missingField(ours: Reply, theirs: Reply, fields: readonly string[]): string | undefined {
  if (ours.type !== theirs.type) return `ours   ${show(ours, 120)}\n  theirs ${show(theirs, 120)}`
  const [mine, other] = [tokens(ours), tokens(theirs)]
  const missingInOurs = fields.filter((field) => !mine.has(field))
  if (missingInOurs.length > 0) return `ours has no ${missingInOurs.join(', ')}`
  const missingInOracle = fields.filter((field) => !other.has(field))
  return missingInOracle.length > 0
    ? `the oracle has no ${missingInOracle.join(', ')}: mend the script`
    : undefined
}

/** Splits all strings in the reply into tokens at whitespace, `,`, `:` and `=`. */
function tokens(reply: Reply): Set<string> {
  const found = new Set<string>()
  if (typeof reply.value !== 'string') {
    for (const member of reply.value) for (const token of tokens(member)) found.add(token)
    return found
  }
  const text = reply.type === 'verbatim' ? reply.value.slice(4) : reply.value
  for (const token of text.split(/[\s,:=]+/)) found.add(token)
  return found
}
