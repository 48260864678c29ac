/**
 * Describes encoded effects in the terms of Raft: which key changes, to which version, and from which base.
 * Only syncs, hints and rollbacks need that. A whole copy applies its batches without it.
 */

import { ABSENT, type Effect, type KeyVersion } from '../../../raft/store.ts'
import { ByteReader } from '../../../store/byte-writer.ts'
import {
  EFFECT_DATABASE_ORDER,
  EFFECT_FLUSH,
  EFFECT_HEADER_BYTES,
  EFFECT_PUT,
  EFFECT_REMOVE,
  EFFECT_RUN,
  EFFECT_SLICE,
  EFFECT_TAKE,
  EffectHeader,
  keyArgumentOf,
} from '../../../store/effects/effect-header.ts'
import { ALL_DATABASES, DATABASE_COUNT } from '../../../store/entry.ts'
import { nameOf } from '../peer-port.ts'
import { isDatabaseOrder, ORDER_KEY, versionOfOrder } from './database-order.ts'
import { PayloadSpan } from './payload-span.ts'

export type EncodedEffect = Effect & {
  readonly bytes: PayloadSpan
  /** The version in the header. A removal has one too. */
  readonly timestamp: number
}

const header = new EffectHeader()

/** The effects up to `end`, or up to the first that is malformed. */
export function* effectsIn(bytes: Buffer, start: number, end: number): Generator<EncodedEffect> {
  const input = new ByteReader(bytes, start, end)
  while (!input.isAtEnd) {
    const effect = readEffect(input)
    if (effect === undefined) return
    yield effect
  }
}

/** The only argument of a FLUSH or DATABASE_ORDER effect. */
export function argumentOf({ bytes, end, start }: PayloadSpan): Buffer {
  return bytes.subarray(start + EFFECT_HEADER_BYTES + 4, end)
}

/** Returns a physical database, or ALL_DATABASES. */
export function flushedDatabaseOf(effect: PayloadSpan): number {
  return argumentOf(effect).readInt8(0)
}

/** Returns undefined for malformed input. */
export function readEffect(input: ByteReader): EncodedEffect | undefined {
  const { position } = input
  if (!input.skip(EFFECT_HEADER_BYTES)) return undefined
  header.read(input.view, position)
  const { argumentCount, database, term, verb, version: timestamp } = header
  const keyAt = keyArgumentOf(verb)
  if (verb < EFFECT_RUN || verb > EFFECT_SLICE || database >= DATABASE_COUNT || argumentCount <= keyAt)
    return undefined
  for (let at = 0; at <= keyAt; at++) input.sized()
  const { start: keyStart, stop: keyEnd } = input
  for (let at = keyAt + 1; at < argumentCount && !input.isBroken; at++) input.sized()
  if (input.isBroken) return undefined

  const bytes = new PayloadSpan(input.bytes, position, input.position - position)
  if (verb === EFFECT_FLUSH || verb === EFFECT_DATABASE_ORDER)
    return argumentCount === 1 ? describeDatabaseChange(verb, bytes, timestamp) : undefined
  const key = nameOf(database, input.bytes, keyStart, keyEnd)
  if (verb === EFFECT_REMOVE) return { kind: 'key', key, version: ABSENT, base: null, bytes, timestamp }
  const isFirstSlice = verb === EFFECT_SLICE && header.base === 0
  let base: KeyVersion | null = null
  if (verb === EFFECT_TAKE) base = readOrigin(new ByteReader(input.bytes, keyEnd, input.position))
  else if (verb !== EFFECT_PUT && !isFirstSlice)
    base = { key, version: header.base === 0 ? ABSENT : { term: header.baseTerm, timestamp: header.base } }
  return { kind: 'key', key, version: { term, timestamp }, base, bytes, timestamp }
}

function describeDatabaseChange(
  verb: number,
  bytes: PayloadSpan,
  timestamp: number,
): EncodedEffect | undefined {
  const argument = argumentOf(bytes)
  if (verb === EFFECT_DATABASE_ORDER) {
    if (!isDatabaseOrder(argument)) return undefined
    return { kind: 'key', key: ORDER_KEY, version: versionOfOrder(argument), base: null, bytes, timestamp }
  }
  if (argument.length !== 1) return undefined
  const database = flushedDatabaseOf(bytes)
  if (database < ALL_DATABASES || database >= DATABASE_COUNT) return undefined
  const removes = (key: string): boolean =>
    database === ALL_DATABASES ? key !== ORDER_KEY : key.charCodeAt(0) === database
  return { kind: 'flush', removes, bytes, timestamp }
}

/** Reads the source of a TAKE (`Origin` in effect-log.ts). */
function readOrigin(input: ByteReader): KeyVersion {
  input.sized()
  input.u32()
  const [timestamp, term, database] = [input.f64(), input.u32(), input.u8() % DATABASE_COUNT]
  return { key: nameOf(database, input.bytes, input.start, input.stop), version: { term, timestamp } }
}
