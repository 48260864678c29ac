/**
 * The operations in a record body, and their replay at startup.
 *
 *   an effect, in the replication format (store/effects/effect-log.ts); its first byte is below
 *   64
 *   FORGET     u8 database | u32 length | key
 *   DROP_SLOT  u16 slot
 *   FLUSH      u8 database + 1 | f64 version
 *   FLUSH_SLOT u8 database + 1 | u16 slot
 *   RESET
 *   SECTION    u8 number | u32 length | bytes (sections.ts)
 *   ENTRY      an entry of a shard's log, whose effects are replayed like the others (shard-section.ts)
 *
 * Snapshots are fuzzy: commands keep running, so each key is captured at a different point after the start of the
 * snapshot's log. The log contains only what was applied, in order, so it is replayed verbatim:
 * - An effect that sets the whole key replaces the current value, even a newer one. Later records recreate that value.
 * - An incremental effect is applied if its base version is present. Otherwise the snapshot already has its result, or
 *   a later record removes the key.
 */

import { readEffect } from '../mesh/replication/store/encoded-effect.ts'
import type { Replay } from '../redis/commands/replay.ts'
import { ByteReader, type ByteWriter } from '../store/byte-writer.ts'
import { EFFECT_DATABASE_ORDER, EFFECT_FLUSH } from '../store/effects/effect-header.ts'
import { DATABASE_COUNT } from '../store/entry.ts'
import { SLOT_COUNT } from '../store/index/hash-slot.ts'
import type { Keyspace } from '../store/keyspace.ts'

export const FORGET = 64
export const DROP_SLOT = 65
export const FLUSH = 66
export const RESET = 67
const SECTION = 68
export const ENTRY = 69
export const FLUSH_SLOT = 70

/** The numbers are part of the stored format. */
const SECTION_NUMBERS = {
  databases: 1,
  scripts: 3,
  libraries: 4,
  users: 5,
  directives: 6,
  'user-file': 7,
  expiries: 9,
  member: 11,
  shards: 12,
} as const

/** Persistent node state other than keys. Sections store values rather than deltas, so replay is idempotent. */
export interface Section {
  readonly name: keyof typeof SECTION_NUMBERS
  /** Whether the state changed since the last `write`. Read in the middle of commands, so it must have no side effects. */
  readonly hasChanged: boolean
  write(out: ByteWriter, isFull: boolean): void
  /** Marks `input` as broken if it is malformed. */
  read(input: ByteReader): void
  /** Called after all records have been read. */
  onLoaded(): void
}

export function writeSection(section: Section, out: ByteWriter, isFull: boolean): void {
  out.u8(SECTION)
  out.u8(SECTION_NUMBERS[section.name])
  const mark = out.beginSized()
  section.write(out, isFull)
  out.endSized(mark)
}

export interface EntryReplay {
  /** `applyEffect` replays the next effect. Both return false if their input is malformed. */
  replayEntry(input: ByteReader, applyEffect: (effects: ByteReader) => boolean): boolean
}

export interface OperationDeps {
  readonly entries: EntryReplay | undefined
  readonly space: Keyspace
  readonly replay: Replay
  readonly sections: readonly Section[]
}

/** Returns false if the input is malformed. */
export function applyOperations(deps: OperationDeps, input: ByteReader, nowMs: number): boolean {
  deps.space.nowMs = nowMs
  let isValid = true
  while (isValid && !input.isAtEnd)
    isValid =
      input.bytes[input.position]! < FORGET ? applyEffect(deps, input, nowMs) : applyOther(deps, input, nowMs)
  deps.replay.release()
  return isValid && !input.isBroken
}

function applyEffect({ replay, space }: OperationDeps, input: ByteReader, nowMs: number): boolean {
  const verb = input.bytes[input.position]
  // A standalone node has also logged these changes as a FLUSH operation or in the `databases` section.
  if (verb === EFFECT_FLUSH || verb === EFFECT_DATABASE_ORDER) return readEffect(input) !== undefined
  if (!replay.read(input)) return false
  space.hlc.observe(replay.version)
  const outcome = replay.applyRead(nowMs)
  if (outcome !== 'base-mismatch' || !replay.setsWholeKey) return outcome !== 'broken'
  space.forget(replay.database, input.bytes, replay.keyStart, replay.keyEnd)
  return replay.applyRead(nowMs) !== 'broken'
}

function applyOther(deps: OperationDeps, input: ByteReader, nowMs: number): boolean {
  const { entries, sections, space } = deps
  const operation = input.u8()
  if (operation === ENTRY)
    return entries?.replayEntry(input, (effects) => applyEffect(deps, effects, nowMs)) === true
  if (operation === RESET) space.reset()
  else if (operation === DROP_SLOT) space.dropSlot(input.u16() % SLOT_COUNT)
  else if (operation === FLUSH) {
    space.clear((input.u8() % (DATABASE_COUNT + 1)) - 1)
    space.hlc.observe(input.f64())
  } else if (operation === FLUSH_SLOT) {
    const database = (input.u8() % (DATABASE_COUNT + 1)) - 1
    space.clearSlot(input.u16() % SLOT_COUNT, database)
  } else if (operation === FORGET || operation === SECTION) {
    const number = input.u8()
    input.sized()
    const { bytes, start, stop } = input
    if (operation === FORGET) space.forget(number % DATABASE_COUNT, bytes, start, stop)
    else {
      const body = new ByteReader(bytes, start, stop)
      sections.find(({ name }) => SECTION_NUMBERS[name] === number)?.read(body)
      return body.isAtEnd && !body.isBroken
    }
  } else return false
  return true
}
