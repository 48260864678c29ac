/**
 * Radius and box searches: GEOSEARCH, GEOSEARCHSTORE and the four legacy GEORADIUS commands.
 *
 * `effect: 'declared'` means that the handler records the changes to replicate. For keys on different nodes, 'to-first'
 * stores the result in the first key and 'to-last' stores the result in the last key.
 */
import type { Args } from '../../../../resp/index.ts'
import { TYPE_SORTED_SET } from '../../../store/entry.ts'
import { reusable } from '../../../store/reusable.ts'
import { Cut } from '../../../store/sorted-sets/cut.ts'
import { LargeSortedSet } from '../../../store/sorted-sets/large-sorted-set.ts'
import { countBelow, countMembers } from '../../../store/sorted-sets/sorted-set.ts'
import { SortedSetWalk } from '../../../store/sorted-sets/sorted-set-walk.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import { type Call, refuse, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, MOVABLE_KEYS, READONLY, WRITE } from '../command.ts'
import { keyAfter, keyAt, READS_KEY } from '../key-specs.ts'
import { storeSortedSet } from '../sorted-sets/sorted-set-store.ts'
import { findPoint, readPoint, readUnit, writeDistance, writePoint } from './geo-arguments.ts'
import { Area, GeoPoint } from './geohash.ts'

/**
 * How a command specifies its search area: with options (GEOSEARCH, GEOSEARCHSTORE), or positionally, as coordinates
 * (GEORADIUS) or a member (GEORADIUSBYMEMBER).
 */
type Form = 'search' | 'search-store' | 'coordinates' | 'member'
const OPTIONS_AT: Readonly<Record<Form, number>> = { search: 2, 'search-store': 3, coordinates: 6, member: 5 }

const WITH_DISTANCE = 1
const WITH_HASH = 2
const WITH_COORDINATES = 4
const WITH_ANYTHING = 7
const ANY = 8
const STORES_DISTANCE = 16
const FROM_MEMBER = 32
const FROM_COORDINATES = 64
const BY_RADIUS = 128
const BY_BOX = 256
const NO_MEMBER = 'ERR could not decode requested zset member'
/** Result arrays longer than this are released instead of reused. */
const RETAINED_RESULTS_MAX = 4096

/**
 * Parsed options of the current request. `order` is 1 for nearest first, -1 for farthest first. `count` and `storeAt`
 * are 0 if absent.
 */
const request = { options: 0, order: 0, count: 0, storeAt: 0, unit: 1 }
const area = new Area()
const point = new GeoPoint()
const lowerBound = new Cut()
const walk = reusable(new SortedSetWalk())

/** The matches: their ranks in the sorted set and their distances in meters. */
let ranks: number[] = []
let distances: number[] = []
let order: number[] = []
const byDistance = (a: number, b: number): number => request.order * (distances[a]! - distances[b]!)

function search(call: Call, form: Form, mayStore: boolean): void {
  const ref = call.findTyped(form === 'search-store' ? 2 : 1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF || !readRequest(call, ref, form, mayStore)) return
  const foundCount = ref === 0 ? 0 : collect(call, ref)
  order.length = foundCount
  for (let i = 0; i < foundCount; i++) order[i] = i
  if (request.order !== 0) order.sort(byDistance)
  const count = Math.min(foundCount, request.count || foundCount)
  if (request.storeAt === 0) replyResults(call, ref, count)
  else storeResults(call, ref, count, form === 'search-store' ? 'geosearchstore' : 'georadiusstore')
  if (ranks.length > RETAINED_RESULTS_MAX) [ranks, distances, order] = [[], [], []]
}

function collect({ space }: Call, ref: number): number {
  const countMax = (request.options & ANY) !== 0 ? request.count : Number.POSITIVE_INFINITY
  const length = countMembers(space, ref)
  let count = 0
  area.cover()
  for (let cell = 0; cell < area.cellCount; cell++) {
    const end = area.cells[cell]! + area.cellSize
    lowerBound.atScore(area.cells[cell]!, false)
    let rank = countBelow(space, ref, lowerBound)
    walk.open(space, ref, rank, length - rank, false)
    for (; count < countMax && walk.nextScore() && walk.score < end; rank++) {
      const distance = area.distanceIfInside(point.setScore(walk.score))
      if (distance < 0) continue
      ranks[count] = rank
      distances[count++] = distance
    }
  }
  return count
}

/** Seeks to the nth result and returns its distance in the requested unit. */
function openResult({ space }: Call, ref: number, nth: number): number {
  walk.open(space, ref, ranks[order[nth]!]!, 1, false)
  walk.next()
  return distances[order[nth]!]! / request.unit
}

function replyResults(call: Call, ref: number, count: number): void {
  const { reply } = call
  const { options } = request
  const extraCount = (options & 1) + ((options >>> 1) & 1) + ((options >>> 2) & 1)
  reply.array(count)
  for (let nth = 0; nth < count; nth++) {
    const distance = openResult(call, ref, nth)
    if (extraCount > 0) reply.array(1 + extraCount)
    reply.bulk(walk.buffer, walk.start, walk.end)
    if ((options & WITH_DISTANCE) !== 0) writeDistance(reply, distance)
    if ((options & WITH_HASH) !== 0) reply.integerBig(BigInt(Math.floor(walk.score)))
    if ((options & WITH_COORDINATES) !== 0) writePoint(reply, point.setScore(walk.score))
  }
}

function storeResults(call: Call, ref: number, count: number, event: string): void {
  const result = new LargeSortedSet(call.space)
  result.elements.reserve(count)
  for (let nth = 0; nth < count; nth++) {
    const distance = openResult(call, ref, nth)
    result.add(
      (request.options & STORES_DISTANCE) !== 0 ? distance || 0 : walk.score,
      walk.buffer,
      walk.start,
      walk.end,
    )
  }
  storeSortedSet(call, request.storeAt, result, event)
}

/**
 * Writes an error reply and returns false if the request is invalid. As in Redis, the member and radius are not parsed
 * if the key is missing.
 */
function readRequest(call: Call, ref: number, form: Form, mayStore: boolean): boolean {
  const isSearch = form === 'search' || form === 'search-store'
  request.options = request.order = request.count = 0
  request.storeAt = form === 'search-store' ? 1 : 0
  if (form === 'coordinates' && !(readPoint(call, 2, area.center) && readRadius(call, 4))) return false
  if (form === 'member' && ref !== 0 && !(readMember(call, ref, 2) && readRadius(call, 3))) return false
  for (let i = OPTIONS_AT[form]; i < call.args.count;) {
    const consumed =
      readOption(call, i) || (isSearch ? readArea(call, ref, i, mayStore) : readStore(call.args, i, mayStore))
    if (consumed <= 0) return consumed === 0 && refuse(call, SYNTAX_ERROR)
    i += consumed
  }
  const { options } = request
  if (request.storeAt !== 0 && (options & WITH_ANYTHING) !== 0) {
    const what = isSearch ? 'GEOSEARCHSTORE' : 'STORE option in GEORADIUS'
    return refuse(call, `ERR ${what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options`)
  }
  if (isSearch && (options & (FROM_MEMBER | FROM_COORDINATES)) === 0)
    return refuse(
      call,
      `ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for ${call.args.text(0)}`,
    )
  if (isSearch && (options & (BY_RADIUS | BY_BOX)) === 0)
    return refuse(call, `ERR exactly one of BYRADIUS and BYBOX can be specified for ${call.args.text(0)}`)
  if ((options & ANY) !== 0 && request.count === 0)
    return refuse(call, 'ERR the ANY argument requires COUNT argument')
  if (request.count !== 0 && (options & ANY) === 0) request.order ||= 1
  return true
}

// The next three parsers return the number of arguments consumed, 0 if they do not recognize the option, or -1 after
// writing an error reply.

function readOption(call: Call, i: number): number {
  const { args } = call
  if (args.is(i, 'WITHDIST')) request.options |= WITH_DISTANCE
  else if (args.is(i, 'WITHHASH')) request.options |= WITH_HASH
  else if (args.is(i, 'WITHCOORD')) request.options |= WITH_COORDINATES
  else if (args.is(i, 'ANY')) request.options |= ANY
  else if (args.is(i, 'ASC')) request.order = 1
  else if (args.is(i, 'DESC')) request.order = -1
  else if (args.is(i, 'COUNT') && i + 1 < args.count) {
    request.count = call.integer(i + 1)
    return request.count > 0 || refuse(call, request.count <= 0 ? 'ERR COUNT must be > 0' : NOT_AN_INTEGER)
      ? 2
      : -1
  } else return 0
  return 1
}

function readStore(args: Args, i: number, mayStore: boolean): number {
  if (!mayStore || !isStoreOption(args, i)) return 0
  request.storeAt = i + 1
  request.options = (request.options & ~STORES_DISTANCE) | (args.is(i, 'STOREDIST') ? STORES_DISTANCE : 0)
  return 2
}

function readArea(call: Call, ref: number, i: number, mayStore: boolean): number {
  if (mayStore && acceptOption(call.args, i, 'STOREDIST', 0, STORES_DISTANCE, 0)) return 1
  if (acceptOption(call.args, i, 'FROMMEMBER', 1, FROM_MEMBER, FROM_COORDINATES))
    return ref === 0 || readMember(call, ref, i + 1) ? 2 : -1
  if (acceptOption(call.args, i, 'FROMLONLAT', 2, FROM_COORDINATES, FROM_MEMBER))
    return readPoint(call, i + 1, area.center) ? 3 : -1
  if (acceptOption(call.args, i, 'BYRADIUS', 2, BY_RADIUS, BY_BOX)) return readRadius(call, i + 1) ? 3 : -1
  if (acceptOption(call.args, i, 'BYBOX', 3, BY_BOX, BY_RADIUS)) return readBox(call, i + 1) ? 4 : -1
  return 0
}

function acceptOption(
  args: Args,
  i: number,
  token: string,
  valueCount: number,
  option: number,
  conflict: number,
): boolean {
  const isAccepted = args.is(i, token) && i + valueCount < args.count && (request.options & conflict) === 0
  if (isAccepted) request.options |= option
  return isAccepted
}

function readMember(call: Call, ref: number, i: number): boolean {
  return findPoint(call, ref, i, area.center) || refuse(call, NO_MEMBER)
}

function readRadius(call: Call, i: number): boolean {
  const radius = call.float(i)
  if (!(radius >= 0))
    return refuse(call, radius < 0 ? 'ERR radius cannot be negative' : 'ERR need numeric radius')
  request.unit = readUnit(call, i + 1)
  area.isBox = false
  area.halfWidth = area.halfHeight = radius * request.unit
  return request.unit !== 0
}

function readBox(call: Call, i: number): boolean {
  const width = call.float(i)
  const height = call.float(i + 1)
  if (width !== width || height !== height)
    return refuse(call, `ERR need numeric ${width !== width ? 'width' : 'height'}`)
  if (width < 0 || height < 0) return refuse(call, 'ERR height or width cannot be negative')
  request.unit = readUnit(call, i + 2)
  area.isBox = true
  area.halfWidth = (width * request.unit) / 2
  area.halfHeight = (height * request.unit) / 2
  return request.unit !== 0
}

function isStoreOption(args: Args, i: number): boolean {
  return i + 1 < args.count && (args.is(i, 'STORE') || args.is(i, 'STOREDIST'))
}

/** Returns the index of the GEORADIUS destination key, or 0 if there is none. The last STORE or STOREDIST wins. */
function destinationOf(args: Args): number {
  let at = 0
  for (let i = OPTIONS_AT.member; i < args.count; i++) if (isStoreOption(args, i)) at = ++i
  return at
}

const UNIT = 'M|KM|FT|MI'
const ORDER = '[ASC|DESC] [COUNT count [ANY]]'
const WITH = '[WITHCOORD] [WITHDIST] [WITHHASH]'
const AREA = `<FROMMEMBER member|FROMLONLAT longitude latitude> <BYRADIUS radius <${UNIT}>|BYBOX width height <${UNIT}>>`
const COMMON = {
  group: 'geo',
  complexity: 'O(N+log(M)) for N members around the area, and M in the set',
} as const

function radiusCommands(name: string, form: Form, center: string): Command[] {
  const spec = {
    ...COMMON,
    arity: -OPTIONS_AT[form],
    syntax: `key ${center} radius ${UNIT} ${WITH} ${ORDER}`,
  }
  const around = `the members within a radius of ${form === 'member' ? 'a member' : 'a point'}`
  const options = form === 'member' ? 'the `BYRADIUS` and `FROMMEMBER` arguments' : 'the `BYRADIUS` argument'
  return [
    {
      ...spec,
      name: `${name}_ro`,
      flags: READONLY,
      keySpecs: READS_KEY,
      run: (call) => search(call, form, false),
      replyCache: 'key',
      replicaRead: 'touches',
      since: '3.2.10',
      summary: `Returns ${around}`,
      deprecated: { since: '6.2.0', replacedBy: `\`GEOSEARCH\` with ${options}` },
    },
    {
      ...spec,
      name,
      flags: WRITE | DENYOOM | MOVABLE_KEYS,
      keySpecs: [
        keyAt(1, 'RO access'),
        keyAfter('STORE', OPTIONS_AT[form], 'OW update'),
        keyAfter('STOREDIST', OPTIONS_AT[form], 'OW update'),
      ],
      findKeys: ({ args }, into) =>
        void (destinationOf(args) === 0 ? into.push(1) : into.push(1, destinationOf(args))),
      effect: 'declared',
      onlyReads: (args) => destinationOf(args) === 0,
      run: (call) => search(call, form, true),
      since: '3.2.0',
      summary: `Returns or stores ${around}`,
      syntax: `${spec.syntax} [STORE key|STOREDIST key]`,
      deprecated: { since: '6.2.0', replacedBy: `\`GEOSEARCH\` and \`GEOSEARCHSTORE\` with ${options}` },
    },
  ]
}

export const geoSearchCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'geosearch',
    arity: -7,
    flags: READONLY,
    keySpecs: READS_KEY,
    run: (call) => search(call, 'search', false),
    replyCache: 'key',
    replicaRead: 'touches',
    since: '6.2.0',
    summary: 'Returns the members in a circle or box',
    syntax: `key ${AREA} ${ORDER} ${WITH}`,
  },
  {
    ...COMMON,
    name: 'geosearchstore',
    arity: -8,
    flags: WRITE | DENYOOM,
    keySpecs: [keyAt(1, 'OW update'), keyAt(2, 'RO access')],
    effect: 'declared',
    run: (call) => search(call, 'search-store', true),
    since: '6.2.0',
    summary: 'Stores the members in a circle or box',
    syntax: `destination source ${AREA} ${ORDER} [STOREDIST]`,
  },
  ...radiusCommands('georadius', 'coordinates', 'longitude latitude'),
  ...radiusCommands('georadiusbymember', 'member', 'member'),
]
