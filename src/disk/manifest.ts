/**
 * Manifest [Machine]: the small file that says whose disk this is, which other files count, and who else holds data.
 *
 *   hypercache FORMAT HASH \n JSON \n spaces up to a whole block
 *
 * It has two copies, which are overwritten in place one after the other. So one of them is whole after any power loss, either
 * may be damaged, and a full disk can still take a new one.
 */
import { hashBytes } from '../store/xxhash.ts'
import { DiskFailure, type DiskFile, type Folder } from './folder.ts'
import type { Roll } from './roll.ts'

/** The version of all files in the folder. Effects and whole entries are part of it. */
const FORMAT = 2
/** That of 0.1.0, a subset of the current one. Each start saves the manifest before it appends a record, which upgrades the folder. */
const FORMAT_MIN = 1
export const MANIFEST_NAMES = ['manifest.1', 'manifest.2'] as const
/** Before the names of files that are kept aside. */
export const DAMAGED = 'damaged.'
const BLOCK_BYTES = 4096
const BYTES_MAX = 8 * 2 ** 20

export interface DiskOwner {
  /** Empty: the node runs without a mesh. */
  readonly id: string
  readonly name: string
  readonly address: string
  /** What decides in which slots keys lie. */
  readonly layout: string
}

export interface StoredSnapshot {
  readonly generation: number
  readonly recordCount: number
  readonly bytes: number
  readonly savedMs: number
  /** The records of the log that were made while it was written. It is no state that ever existed without them. */
  readonly firstRecord: number
  readonly lastRecord: number
}

export interface Manifest {
  /** Rises with each change. */
  readonly serial: number
  /** Random; part of every checksum. */
  readonly salt: number
  readonly owner: DiskOwner
  readonly snapshot: StoredSnapshot | null
  /** Generations, the oldest first. */
  readonly logs: readonly number[]
  readonly hasTombstones: boolean
  /** Null: the node has not been a member of a mesh. */
  readonly roll: Roll | null
}

export const logName = (generation: number): string => `log.${generation}`
export const snapshotName = (generation: number): string => `snapshot.${generation}`

export function isDataFile(name: string): boolean {
  return /^(?:log|snapshot)\.\d+$/.test(name)
}

export function filesOf({ logs, snapshot }: Manifest): string[] {
  return [...(snapshot === null ? [] : [snapshotName(snapshot.generation)]), ...logs.map(logName)]
}

/** May a node with these files damaged start empty? Others have its keys, or it was never a member and has confirmed nothing. */
export function mayRefill({ owner, roll }: Manifest): boolean {
  return roll === null ? owner.id !== '' : Math.min(roll.replicationFactor, roll.holders.length) > 1
}

function encode(manifest: Manifest): Buffer {
  const json = Buffer.from(JSON.stringify(manifest))
  const head = Buffer.from(`hypercache ${FORMAT} ${hashBytes(json, FORMAT)}\n`)
  const padding = Buffer.alloc(BLOCK_BYTES - ((head.length + json.length) % BLOCK_BYTES), ' ').fill(
    '\n',
    0,
    1,
  )
  return Buffer.concat([head, json, padding])
}

function readCopy(folder: Folder, name: string): Manifest | undefined {
  const file = folder.open(name)
  const bytes = Buffer.alloc(Math.min(file?.size ?? 0, BYTES_MAX))
  const isRead = file?.read(bytes, bytes.length, 0)
  file?.close()
  const [, format, hash, json] = /^hypercache (\d{1,9}) (\d+)\n([^\n]*)\n/.exec(bytes.toString()) ?? []
  if (!isRead || json === undefined) return undefined
  if (hashBytes(Buffer.from(json), Number(format)) !== Number(hash)) return undefined
  if (Number(format) >= FORMAT_MIN && Number(format) <= FORMAT) return JSON.parse(json) as Manifest
  throw new DiskFailure(
    `the files in ${folder.path} have format ${format}, and this version reads formats ${FORMAT_MIN} to ${FORMAT}: start the version that wrote them`,
  )
}

export class ManifestCopies {
  /** The latest content, which may not be on the disk yet. Undefined: no copy is whole. */
  current: Manifest | undefined
  /** The copies that are missing or damaged. */
  readonly unreadable: readonly string[]
  readonly #folder: Folder
  /** The worse copy first, so that the better one stays until another is whole. */
  readonly #names: readonly string[]
  #isSaving = false
  #waiting: (() => void)[] = []
  /** A write has found no room, and waits for `retry`. */
  #stuck: (() => void) | undefined

  constructor(folder: Folder) {
    this.#folder = folder
    const copies = MANIFEST_NAMES.map((name) => ({ name, manifest: readCopy(folder, name) }))
    copies.sort((a, b) => (a.manifest?.serial ?? 0) - (b.manifest?.serial ?? 0))
    this.#names = copies.map(({ name }) => name)
    this.unreadable = copies.flatMap(({ manifest, name }) => (manifest === undefined ? name : []))
    this.current = copies[1]!.manifest
  }

  get isStuck(): boolean {
    return this.#stuck !== undefined
  }

  /** `done` follows when both copies have this change. Files that it names must be synced, and so must their names. */
  save(change: Partial<Manifest>, done: () => void): void {
    this.current = { ...this.current!, ...change, serial: (this.current?.serial ?? 0) + 1 }
    this.#waiting.push(done)
    if (!this.#isSaving) this.#saveBoth()
  }

  retry(): void {
    const stuck = this.#stuck
    this.#stuck = undefined
    stuck?.()
  }

  #saveBoth(): void {
    const [bytes, waiting] = [encode(this.current!), this.#waiting]
    this.#waiting = []
    this.#isSaving = true
    this.#saveOne(this.#names[0]!, bytes, () =>
      this.#saveOne(this.#names[1]!, bytes, () => {
        for (const done of waiting) done()
        this.#isSaving = false
        if (this.#waiting.length > 0) this.#saveBoth()
      }),
    )
  }

  #saveOne(name: string, bytes: Buffer, done: () => void): void {
    const known = this.#folder.open(name)
    const file: DiskFile | undefined = known ?? this.#folder.create(name)
    if (file?.write(bytes, bytes.length, 0)) {
      file.sync(() => {
        file.close()
        if (known === undefined) this.#folder.sync(done)
        else done()
      })
      return
    }
    file?.close()
    this.#stuck = () => this.#saveOne(name, bytes, done)
  }
}
