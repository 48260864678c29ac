/**
 * Parses and formats coordinates, units and distances as Redis 7.4 does.
 */
import { decimalWidth, type ReplyWriter, writeDecimal } from '../../../../resp/index.ts'
import { findMember, scoreOf } from '../../../store/sorted-sets/sorted-set.ts'
import { NOT_A_FLOAT } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type GeoPoint, LATITUDE_MAX, LONGITUDE_MAX } from './geohash.ts'

const digits = Buffer.alloc(32)
const POINT = 46

/** Parses a longitude and latitude starting at argument i. Writes an error reply and returns false if invalid. */
export function readPoint(call: Call, i: number, into: GeoPoint): boolean {
  const longitude = call.float(i)
  const latitude = call.float(i + 1)
  into.longitude = longitude
  into.latitude = latitude
  if (Math.abs(longitude) <= LONGITUDE_MAX && Math.abs(latitude) <= LATITUDE_MAX) return true
  const isNumber = longitude === longitude && latitude === latitude
  call.reply.error(
    isNumber
      ? `ERR invalid longitude,latitude pair ${formatFixed6(longitude)},${formatFixed6(latitude)}`
      : NOT_A_FLOAT,
  )
  return false
}

/** Equivalent to printf's %f. */
function formatFixed6(value: number): string {
  if (!Number.isFinite(value)) return value < 0 ? '-inf' : 'inf'
  return Math.abs(value) >= 1e21
    ? `${BigInt(value)}.000000`
    : (Object.is(value, -0) ? '-' : '') + value.toFixed(6)
}

/** Looks up the position of the member at argument i. Returns false if the member or the key (`ref` 0) does not exist. */
export function findPoint({ args, space }: Call, ref: number, i: number, into: GeoPoint): boolean {
  const element = ref === 0 ? 0 : findMember(space, ref, args.bytes, args.starts[i]!, args.ends[i]!)
  if (element !== 0) into.setScore(scoreOf(space, ref, element))
  return element !== 0
}

/** Returns meters per unit for argument i. Writes an error reply and returns 0 if the unit is unknown. */
export function readUnit({ args, reply }: Call, i: number): number {
  if (args.is(i, 'M')) return 1
  if (args.is(i, 'KM')) return 1000
  if (args.is(i, 'FT')) return 0.3048
  if (args.is(i, 'MI')) return 1609.34
  reply.error('ERR unsupported unit provided. please use M, KM, FT, MI')
  return 0
}

export function writePoint(reply: ReplyWriter, { latitude, longitude }: GeoPoint): void {
  reply.array(2)
  reply.doubleText(longitude.toFixed(17).replace(/\.?0+$/, ''))
  reply.doubleText(latitude.toFixed(17).replace(/\.?0+$/, ''))
}

/** Writes the distance with four decimal places. */
export function writeDistance(reply: ReplyWriter, distance: number): void {
  const scaled = distance * 10_000
  if (!Number.isFinite(scaled)) return reply.bulkText(String(distance))
  // Redis rounds the product, and a tie to even.
  const rounded = scaled % 2 === 0.5 ? Math.floor(scaled) : Math.round(scaled)
  const whole = Math.floor(rounded / 10_000)
  const width = decimalWidth(whole)
  writeDecimal(digits, width, whole)
  writeDecimal(digits, width + 5, 10_000 + (rounded - whole * 10_000))
  digits[width] = POINT
  reply.bulk(digits, 0, width + 5)
}
