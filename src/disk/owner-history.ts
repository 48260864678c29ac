/**
 * The owner history: the configurations (owner-configuration.ts) under which this node may have helped to commit
 * writes, and the generations of this node whose acknowledged writes are all on this disk. majority-rule.ts explains
 * how it is used.
 *
 * It is a section of the write-ahead log, so it is never newer than the data that it describes, and a digest reply or
 * an acknowledgment is sent only after the history that led to it is synced.
 */
import { isCount, isFlag, isId, isListOf } from '../../gossip/index.ts'
import type { OwnershipJournal } from '../replication/ownership/past-owners.ts'
import type { ByteReader, ByteWriter } from '../store/byte-writer.ts'
import { hasFields, parseJson } from './json-validation.ts'
import type { Section } from './operations.ts'
import { type Configuration, isConfiguration } from './owner-configuration.ts'
import { HOLDERS_MAX } from './roster.ts'

export interface HistoryEntry {
  readonly configuration: Configuration
  /** This node's generation when it recorded the entry. */
  readonly generation: number
  /** This node has recovered or handed off a slot under the configuration. */
  isUsed: boolean
  /** The owners whose digest queries this node has answered under it. They may have used it. */
  readonly queriedBy: string[]
}

/** Synced before a node announces that it leaves the mesh. */
interface Departure {
  /** The generation that leaves. */
  readonly generation: number
  /** The owners of the last configuration that the node recorded while leaving, or null if there is none. */
  readonly successorIds: readonly string[] | null
}

export interface History {
  /**
   * The last configuration under which all owners were known to have recovered their slots, with this node's
   * generation at that time. Null until the first checkpoint.
   */
  readonly checkpoint: Pick<HistoryEntry, 'generation' | 'configuration'> | null
  /** The other configurations, and this node's further generations, since the checkpoint. */
  readonly entries: HistoryEntry[]
  readonly generations: number[]
  readonly departure?: Departure
}

export interface OwnerHistoryDeps {
  /** The current configuration, or undefined while this node knows no owners. */
  configuration(): Configuration | undefined
  generation(): number
  /** Whether `appendfsync` is `always`. */
  syncsAlways(): boolean
}

/** A history that needs more entries is discarded. */
export const ENTRIES_MAX = 32
/** The oldest generation is dropped first. A peer that still refers to it then considers this disk outdated. */
export const GENERATIONS_MAX = 1024

export class OwnerHistory implements Section, OwnershipJournal {
  readonly name = 'owners'
  readonly #deps: OwnerHistoryDeps
  #history: History | null = emptyHistory()
  #isDirty = false
  /** Lets `onUsed`, which is called for every slot, return early. */
  #lastUsed: Configuration | undefined
  /** Also kept outside the history, because a checkpoint may complete before the departure is announced. */
  #departure: Departure | undefined

  constructor(deps: OwnerHistoryDeps) {
    this.#deps = deps
  }

  /** Null if this disk may lack writes that the node has acknowledged. The next checkpoint starts a new history. */
  get current(): History | null {
    return this.#deps.syncsAlways() ? this.#history : null
  }

  get needsCheckpoint(): boolean {
    const { generation, configuration, syncsAlways } = this.#deps
    if (!syncsAlways()) return false
    const history = this.#history
    if (!history?.checkpoint || history.entries.length > 0) return true
    const { checkpoint } = history
    return checkpoint.generation !== generation() || checkpoint.configuration.hash !== configuration()?.hash
  }

  /** Call once this node and all owners have durably recovered their slots under the configuration. */
  checkpoint(configuration: Configuration): void {
    this.#replace({ ...emptyHistory(), checkpoint: { configuration, generation: this.#deps.generation() } })
  }

  /** Call when the node has dropped all its keys. */
  reset(): void {
    this.#replace(emptyHistory())
  }

  /** Records the current generation, so that a disk restored from before it can be recognized. */
  noteGeneration(): void {
    const history = this.#history
    const generation = this.#deps.generation()
    if (history === null || coversGeneration(history, generation)) return
    history.generations.push(generation)
    if (history.generations.length > GENERATIONS_MAX) history.generations.shift()
    this.#isDirty = true
  }

  onQuerying(): void {
    this.#currentEntry()
  }

  onQueried(peerId: string): void {
    if (this.#history === null || !this.#deps.configuration()?.owners.some(({ id }) => id === peerId)) return
    const entry = this.#currentEntry()
    if (entry === undefined || entry.isUsed || entry.queriedBy.includes(peerId)) return
    entry.queriedBy.push(peerId)
    this.#isDirty = true
  }

  onUsed(): void {
    if (this.#history === null || this.#lastUsed === this.#deps.configuration()) return
    this.#lastUsed = this.#deps.configuration()
    const entry = this.#currentEntry()
    if (entry === undefined || entry.isUsed) return
    entry.isUsed = true
    this.#isDirty = true
  }

  /** The node must not announce its departure until this is synced. */
  beginDeparture(): void {
    if (this.#departure?.generation !== this.#deps.generation()) this.#setDeparture(null)
  }

  /** The other owners stop waiting for a node that leaves, so they may use a configuration without querying it. */
  onMembersWhileLeaving(): void {
    this.onUsed()
    const ids = this.#deps.configuration()?.owners.map(({ id }) => id)
    if (ids !== undefined && ids.join() !== this.#departure?.successorIds?.join()) this.#setDeparture(ids)
  }

  #setDeparture(successorIds: Departure['successorIds']): void {
    this.#departure = { generation: this.#deps.generation(), successorIds }
    this.#replace(this.#history)
  }

  onDataDropped(): void {
    if (this.#history !== null) this.#replace(null)
  }

  /** Finds or adds the entry for the current configuration. Returns undefined if there is nothing to record. */
  #currentEntry(): HistoryEntry | undefined {
    const configuration = this.#deps.configuration()
    if (this.#history === null || configuration === undefined) return undefined
    const { checkpoint, entries } = this.#history
    const generation = this.#deps.generation()
    const isCurrent = (item: History['checkpoint']): boolean =>
      item?.generation === generation && item.configuration.hash === configuration.hash
    if (isCurrent(checkpoint)) return undefined
    const known = entries.find(isCurrent)
    if (known !== undefined) return known
    if (entries.length === ENTRIES_MAX) {
      this.#replace(null)
      return undefined
    }
    entries.push({ configuration, generation, isUsed: false, queriedBy: [] })
    this.#isDirty = true
    return entries.at(-1)
  }

  #replace(history: History | null): void {
    const departure = this.#departure
    const isLeaving = departure !== undefined && departure.generation === this.#deps.generation()
    this.#history = history !== null && isLeaving ? { ...history, departure } : history
    this.#lastUsed = undefined
    this.#isDirty = true
  }

  // The log section holds the whole history as JSON.

  get hasChanged(): boolean {
    return this.#isDirty || this.#history !== this.current
  }

  write(out: ByteWriter, isFull: boolean): void {
    const json = Buffer.from(JSON.stringify(this.current))
    out.sized(json, 0, json.length)
    // A snapshot may fail, so the log still needs the change.
    if (isFull) return
    this.#history = this.current
    this.#isDirty = false
  }

  read(input: ByteReader): void {
    input.sized()
    const stored = parseJson(input.bytes.toString('utf8', input.start, input.stop))
    if (isHistoryOrNull(stored)) this.#history = stored
    else input.isBroken = true
  }

  onLoaded(): void {
    // `read` has restored the history.
  }
}

function emptyHistory(): History {
  return { checkpoint: null, entries: [], generations: [] }
}

/** False if the node ran as this generation with other files: the disk has since been wiped or restored from a backup. */
export function coversGeneration({ generations, checkpoint }: History, generation: number): boolean {
  return generation <= (checkpoint?.generation ?? -1) || generations.includes(generation)
}

const areIds = isListOf(isId, HOLDERS_MAX)
const CHECKPOINT_FIELDS = { configuration: isConfiguration, generation: isCount }
const isCheckpoint = hasFields(CHECKPOINT_FIELDS)
const isEntry = hasFields({ ...CHECKPOINT_FIELDS, isUsed: isFlag, queriedBy: areIds })
const isDeparture = hasFields({
  generation: isCount,
  successorIds: (value) => value === null || areIds(value),
})
const isHistory = hasFields({
  checkpoint: (value) => value === null || isCheckpoint(value),
  entries: isListOf(isEntry, ENTRIES_MAX),
  generations: isListOf(isCount, GENERATIONS_MAX),
  departure: (value) => value === undefined || isDeparture(value),
})

export function isHistoryOrNull(value: unknown): value is History | null {
  return value === null || isHistory(value)
}
