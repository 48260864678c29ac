/** Stores pages, responses of route handlers, images, and the results of `fetch` and `unstable_cache`. */
import { setBounded } from '../scheduling/bounded-map.ts'
import type {
  IncrementalContext,
  IncrementalEntry,
  IncrementalHandler,
  IncrementalValue,
  ServerContext,
  TagDurations,
} from './api.ts'
import { nowMs, type TaggedEntries } from './tagged-entries.ts'

const TAGS_HEADER = 'x-next-cache-tags'
/** Bounds an instance that is used for more than one request. */
const READS_MAX = 4096
const STALE_REVALIDATE_SECONDS = 1

export class MeshIncrementalHandler implements IncrementalHandler {
  readonly #entries: TaggedEntries
  readonly #buildId: string
  readonly #createdMs = nowMs()
  /** When this request first read each key. Next.js renders only after that. */
  readonly #readMs = new Map<string, number>()

  constructor(entries: TaggedEntries, buildId: string) {
    this.#entries = entries
    this.#buildId = buildId
  }

  async get(key: string, context: IncrementalContext): Promise<IncrementalEntry | null> {
    const name = this.#nameOf(key, context.kind)
    const found = await this.#entries.get<IncrementalEntry>(name, [
      ...(context.tags ?? []),
      ...(context.softTags ?? []),
    ])
    if (!this.#readMs.has(name)) setBounded(this.#readMs, name, nowMs(), READS_MAX)
    if (found === undefined) return null
    return found.isStale ? asStale(found.value, context) : found.value
  }

  async set(
    key: string,
    value: IncrementalValue | null,
    { cacheControl, tags = [] }: IncrementalContext,
  ): Promise<void> {
    const name = this.#nameOf(key, value?.kind)
    const header = value?.headers?.[TAGS_HEADER]
    const startedMs = this.#readMs.get(name) ?? this.#createdMs
    this.#readMs.delete(name)
    await this.#entries.set(name, {
      value: { value, cacheControl, lastModified: nowMs() } satisfies IncrementalEntry,
      tags: typeof header === 'string' && header !== '' ? [...tags, ...header.split(',')] : tags,
      startedMs,
      ttlMs: (cacheControl?.expire ?? Number.POSITIVE_INFINITY) * 1000,
    })
  }

  revalidateTag(tags: string | string[], durations?: TagDurations): Promise<void> {
    return this.#entries.invalidate([tags].flat(), durations)
  }

  /** Nothing is cached for the duration of a request. */
  resetRequestCache(): void {}

  /** A page refers to the scripts of its build. Data can be shared between builds. */
  #nameOf(key: string, kind: string | undefined): string {
    return kind === 'FETCH' ? `data:${key}` : `page:${this.#buildId}:${key}`
  }
}

/** Next.js can recognize a stale entry of another server only by its age. */
function asStale(entry: IncrementalEntry, context: IncrementalContext): IncrementalEntry {
  const olderThan = (seconds: number): number => nowMs() - seconds * 1000 - 1
  if (entry.value?.kind === 'FETCH')
    return { ...entry, lastModified: olderThan(context.revalidate || entry.value.revalidate || 0) }
  const cacheControl = { ...entry.cacheControl, revalidate: STALE_REVALIDATE_SECONDS }
  return { ...entry, cacheControl, lastModified: olderThan(STALE_REVALIDATE_SECONDS) }
}

/** There is no such file in development, where Next.js caches no pages. */
export function readBuildId({ fs, serverDistDir }: ServerContext): string | undefined {
  try {
    return fs?.readFileSync(`${serverDistDir}/../BUILD_ID`, 'utf8').trim()
  } catch {
    return undefined
  }
}
