/*
 * A store for testing the consensus core alone. A key is named DATABASE:SLOT:NAME, and its value is a number.
 *
 * `add` and `copy` compute the new value from what this store has, without checking any version. A sync that applies an effect
 * to the wrong base therefore produces a wrong value under the right version, which only a comparison of the values reveals.
 *
 * A *large* value is sent as a sum of several slices, so a slice that is lost or repeated gives a wrong value too.
 */
import { type Range, SlotSet } from '../../../src/raft/slot-set.ts'
import {
  ABSENT,
  type Chunk,
  type Effect,
  type Image,
  isInRange,
  isSameVersion,
  type Key,
  type Payload,
  type PayloadStorage,
  POINTS_PER_SLOT,
  type Slices,
  type Store,
  type Summary,
  type Version,
} from '../../../src/raft/store.ts'

export const SLOT_COUNT = 6
/** About the encoded size of a `set`. */
const OPERATION_BYTES = 80

export type Command =
  | readonly ['set', Key, number]
  | readonly ['add', Key, number]
  | readonly ['delete', Key]
  | readonly ['copy', destination: Key, source: Key]
  | readonly ['flush', database: number]

/** A command with the version that it gives its key, and the version of the key that it reads. */
type Operation = readonly [command: Command, version: Version, base: Version]

interface Value {
  readonly version: Version
  readonly value: number
}

export function slotOf(key: Key): number {
  return Number(key[2])
}

const CLEARED_KEYS_MAX = 4
const PARTIAL_TERM = 2 ** 31 - 1

/** Into how many slices the value of a key is split. 0 if it is small. */
export type SliceCounts = (key: Key) => number

class ToySlices implements Slices {
  isOpen = true
  readonly #key: Key
  readonly #store: ToyStore
  readonly #version: Version
  readonly #operations: Operation[]
  #takenCount = 0

  constructor(store: ToyStore, key: Key, count: number) {
    this.#key = key
    this.#store = store
    this.#version = store.versionOf(key)
    const versionAfter = (done: number): Version =>
      done === count ? this.#version : { term: PARTIAL_TERM, timestamp: done }
    this.#operations = Array.from({ length: count }, (_, at) =>
      at === 0
        ? [['set', key, store.get(key)! - count + 1], versionAfter(1), ABSENT]
        : [['add', key, 1], versionAfter(at + 1), versionAfter(at)],
    )
  }

  get isDone(): boolean {
    return this.#takenCount === this.#operations.length
  }

  get heldBytes(): number {
    return 0
  }

  take(): Payload | null {
    if (this.isOpen && !this.#isUnchanged) return null
    const slice = encode([this.#operations[this.#takenCount++]])
    if (this.isDone) this.close()
    return slice
  }

  /** Encodes all the rest. */
  encodeAhead(): void {
    if (this.#isUnchanged) this.close()
  }

  close(): void {
    this.isOpen = false
  }

  get #isUnchanged(): boolean {
    return isSameVersion(this.#store.versionOf(this.#key), this.#version)
  }
}

export class ToyStore implements Store {
  readonly databaseOrder = 0
  /** Counts changes, so that a checker can skip a store that has none. */
  changeCount = 0
  isFull = false
  sliceCountOf: SliceCounts = () => 0
  #slices: ToySlices[] = []
  readonly #slots = Array.from({ length: SLOT_COUNT }, () => new Map<Key, Value>())
  readonly #checksums: (number | undefined)[] = []

  get(key: Key): number | undefined {
    return this.#slots[slotOf(key)]!.get(key)?.value
  }

  /** The values that are being encoded. */
  get openSlices(): Slices[] {
    return this.#slices.filter(({ isOpen }) => isOpen)
  }

  hasPartialValue(slot: number): boolean {
    return [...this.#slots[slot]!.values()].some(({ version }) => version.term === PARTIAL_TERM)
  }

  clone(): ToyStore {
    const copy = new ToyStore()
    for (const [slot, keys] of this.#slots.entries()) copy.#slots[slot] = new Map(keys)
    return copy
  }

  /** Covers the values too, unlike a digest. */
  checksumOf(slot: number): number {
    return (this.#checksums[slot] ??= [...this.#slots[slot]!].reduce(
      (sum, [key, { value, version }]) => sum + hash(key, version.term, version.timestamp, value),
      0,
    ))
  }

  /** Executes commands as a primary does, and returns the batch. Timestamps repeat in other terms, as with a wrong clock. */
  execute(commands: readonly Command[], slots: SlotSet, term: number, index: number): Uint8Array {
    const operations = commands.map((command, at): Operation => {
      const read = command[0] === 'copy' ? command[2] : command[0] === 'add' ? command[1] : undefined
      const base = read === undefined ? ABSENT : this.versionOf(read)
      const operation: Operation = [command, { term, timestamp: 100 * index + at }, base]
      this.#apply(operation, slots)
      return operation
    })
    return encode(operations)
  }

  applyBatch(bytes: Payload, slots: SlotSet): boolean {
    for (const operation of decode<Operation[]>(bytes)) this.#apply(operation, slots)
    return true
  }

  fitsAnyCopy(bytes: Payload): boolean {
    return decode<Operation[]>(bytes).every(([[verb]]) => verb === 'set')
  }

  createPayloadStorage(): PayloadStorage {
    return { keep: (payload) => payload, release: () => {}, share: (payload) => payload }
  }

  effectsOf(bytes: Payload): (Effect & { operation: Operation })[] {
    return decode<Operation[]>(bytes).map((operation) => {
      const [command, version, baseVersion] = operation
      if (command[0] === 'flush')
        return { kind: 'flush', removes: (key) => key[0] === `${command[1]}`, operation }
      const [verb, key] = command
      const read = verb === 'copy' ? command[2] : verb === 'add' ? key : undefined
      const base = read === undefined ? null : { key: read, version: baseVersion }
      return { kind: 'key', key, version: verb === 'delete' ? ABSENT : version, base, operation }
    })
  }

  encodeBatch(effects: readonly Effect[]): Payload {
    return encode(effects.map((effect) => (effect as Effect & { operation: Operation }).operation))
  }

  applyEffect(effect: Effect, slots: SlotSet): boolean {
    this.#apply((effect as Effect & { operation: Operation }).operation, slots)
    return true
  }

  versionOf(key: Key): Version {
    return this.#slots[slotOf(key)]!.get(key)?.version ?? ABSENT
  }

  imageOf(key: Key): Image {
    return { key, version: this.versionOf(key), bytes: encode(this.get(key) ?? null) }
  }

  slicesOf(key: Key): Slices | null {
    if (!this.#isLarge(key)) return null
    const slices = new ToySlices(this, key, this.sliceCountOf(key))
    this.#slices = [...this.#slices.filter(({ isOpen }) => isOpen), slices]
    return slices
  }

  removePartialValues(slots: SlotSet): void {
    for (const key of this.#keysOf(slots)) if (this.versionOf(key).term === PARTIAL_TERM) this.remove(key)
  }

  install({ bytes, key, version }: Image): void {
    const value = decode<number | null>(bytes)
    this.#write(key, value === null ? undefined : { version, value })
  }

  chunkOf(points: readonly Range[], bytesMax: number): { chunk: Chunk; omittedKeys: Key[] } {
    const all = points.flatMap((range) => this.keysIn(range))
    const keys = all.filter((key) => !this.#isLarge(key))
    const omittedKeys = keys.splice(Math.floor(bytesMax / OPERATION_BYTES))
    omittedKeys.push(...all.filter((key) => this.#isLarge(key)))
    const operations = keys.map(
      (key): Operation => [['set', key, this.get(key)!], this.versionOf(key), ABSENT],
    )
    return { chunk: { bytes: encode(operations), keyCount: keys.length }, omittedKeys }
  }

  installChunk({ bytes }: Chunk): void {
    this.applyBatch(bytes, SlotSet.of())
  }

  remove(key: Key): void {
    this.#write(key, undefined)
  }

  clear(slots: SlotSet): void {
    for (const key of this.#keysOf(slots)) this.remove(key)
  }

  clearGradually(slots: SlotSet): boolean {
    const keys = this.#keysOf(slots)
    for (const key of keys.slice(0, CLEARED_KEYS_MAX)) this.remove(key)
    return keys.length <= CLEARED_KEYS_MAX
  }

  pointOf(key: Key): number {
    return slotOf(key) * POINTS_PER_SLOT + hash(key)
  }

  summarize(points: Range): Summary {
    const keys = this.keysIn(points)
    const digestOf = (key: Key): number => hash(key, this.versionOf(key).term, this.versionOf(key).timestamp)
    return { digest: keys.reduce((sum, key) => sum + digestOf(key), 0), keyCount: keys.length }
  }

  keysIn(points: Range): Key[] {
    return this.#slots
      .slice(Math.floor(points.start / POINTS_PER_SLOT), Math.ceil(points.end / POINTS_PER_SLOT))
      .flatMap((keys) => [...keys.keys()])
      .filter((key) => isInRange(this.pointOf(key), points))
  }

  #apply([command, version]: Operation, slots: SlotSet): void {
    if (command[0] === 'flush') {
      for (const key of this.#keysOf(slots)) if (key[0] === `${command[1]}`) this.remove(key)
    } else if (command[0] === 'delete') this.remove(command[1])
    else {
      const [verb, key, argument] = command
      const previous = verb === 'add' ? (this.get(key) ?? 0) : 0
      this.#write(key, { version, value: verb === 'copy' ? (this.get(argument) ?? 0) : previous + argument })
    }
  }

  #isLarge(key: Key): boolean {
    return this.sliceCountOf(key) > 0 && this.get(key) !== undefined
  }

  #keysOf(slots: SlotSet): Key[] {
    return this.#slots.flatMap((keys, slot) => (slots.has(slot) ? [...keys.keys()] : []))
  }

  #write(key: Key, value: Value | undefined): void {
    const slot = slotOf(key)
    if (value === undefined) this.#slots[slot]!.delete(key)
    else this.#slots[slot]!.set(key, value)
    this.#checksums[slot] = undefined
    this.changeCount++
  }
}

/** An unsigned 32-bit hash, with the finalizer of MurmurHash3 after each word. */
function hash(text: string, ...numbers: number[]): number {
  let state = 0
  for (let at = 0; at < text.length + numbers.length; at++) {
    state = (state + 0x9e3779b9) ^ (at < text.length ? text.charCodeAt(at) : numbers[at - text.length]!)
    state = Math.imul(state ^ (state >>> 16), 0x85ebca6b)
    state = Math.imul(state ^ (state >>> 13), 0xc2b2ae35)
    state ^= state >>> 16
  }
  return state >>> 0
}

function encode(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value), 'latin1')
}

function decode<Decoded>(bytes: Payload): Decoded {
  return JSON.parse((bytes as Buffer).toString('latin1')) as Decoded
}
