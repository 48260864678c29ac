/**
 * GEOADD, GEOPOS, GEOHASH and GEODIST. Area searches are in geo-search.ts.
 *
 * `effect: 'self'` means that the request is replicated verbatim.
 */
import { TYPE_SORTED_SET } from '../../../store/entry.ts'
import { SYNTAX_ERROR } from '../arguments.ts'
import { type Call, WRONG_TYPE_REF } from '../call.ts'
import { type Command, DENYOOM, READONLY, WRITE } from '../command.ts'
import { READS_KEY, UPDATES_KEY } from '../key-specs.ts'
import { addMembers, CHANGED, NX, optionAt, reserveScores, XX } from '../sorted-sets/sorted-sets.ts'
import { findPoint, readPoint, readUnit, writeDistance, writePoint } from './geo-arguments.ts'
import { geoSearchCommands } from './geo-search.ts'
import { GeoPoint } from './geohash.ts'

const point = new GeoPoint()
const other = new GeoPoint()

function geoadd(call: Call): void {
  const { args } = call
  let options = 0
  let first = 2
  for (; first < args.count && (optionAt(call, first) & (NX | XX | CHANGED)) !== 0; first++)
    options |= optionAt(call, first)
  const count = (args.count - first) / 3
  if (count === 0 || !Number.isInteger(count) || (options & (NX | XX)) === (NX | XX))
    return call.reply.error(SYNTAX_ERROR)
  const scores = reserveScores(count)
  for (let nth = 0; nth < count; nth++) {
    if (!readPoint(call, first + 3 * nth, point)) return
    scores[nth] = point.score
  }
  addMembers(call, options, first + 2, 3)
}

function geopos(call: Call): void {
  const { args, reply } = call
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++) {
    if (findPoint(call, ref, i, point)) writePoint(reply, point)
    else reply.nilArray()
  }
}

function geohash(call: Call): void {
  const { args, reply } = call
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  reply.array(args.count - 2)
  for (let i = 2; i < args.count; i++) {
    if (findPoint(call, ref, i, point)) reply.bulkText(point.text)
    else reply.nil()
  }
}

function geodist(call: Call): void {
  const { args, reply } = call
  if (args.count > 5) return reply.error(SYNTAX_ERROR)
  const unit = args.count === 5 ? readUnit(call, 4) : 1
  if (unit === 0) return
  const ref = call.findTyped(1, TYPE_SORTED_SET)
  if (ref === WRONG_TYPE_REF) return
  if (!findPoint(call, ref, 2, point) || !findPoint(call, ref, 3, other)) return reply.nil()
  writeDistance(reply, point.distanceTo(other.longitude, other.latitude) / unit)
}

const COMMON = { group: 'geo', since: '3.2.0', complexity: 'O(1) for each member' } as const
const MEMBERS = 'key [member [member ...]]'

export const geoCommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'geoadd',
    arity: -5,
    flags: WRITE | DENYOOM,
    keySpecs: UPDATES_KEY,
    effect: 'self',
    run: geoadd,
    summary: 'Adds geospatial members to a sorted set',
    complexity: 'O(log(N)) for each member',
    syntax: 'key [NX|XX] [CH] longitude latitude member [longitude latitude member ...]',
  },
  {
    ...COMMON,
    name: 'geopos',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_KEY,
    run: geopos,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the longitude and latitude of members',
    syntax: MEMBERS,
  },
  {
    ...COMMON,
    name: 'geohash',
    arity: -2,
    flags: READONLY,
    keySpecs: READS_KEY,
    run: geohash,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the geohashes of members',
    syntax: MEMBERS,
  },
  {
    ...COMMON,
    name: 'geodist',
    arity: -4,
    flags: READONLY,
    keySpecs: READS_KEY,
    run: geodist,
    replyCache: 'key',
    replicaRead: 'touches',
    summary: 'Returns the distance between two members',
    syntax: 'key member1 member2 [M|KM|FT|MI]',
  },
  ...geoSearchCommands,
]
