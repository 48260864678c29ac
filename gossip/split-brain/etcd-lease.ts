/**
 * Implements the split-brain lease on etcd, using its JSON gateway (etcd 3.4 and later).
 *
 * The lease is a key attached to an etcd lease, created by a transaction only if it does not exist. The key's create
 * revision serves as the epoch (fencing token), because etcd revisions are monotonic. Every request has a deadline. A
 * failed, late or malformed response counts as "not held", and a grant with an unknown outcome is revoked. Lease
 * operations never throw.
 */
import type { LeasePort, LeaseResult } from './lease.ts'

export interface EtcdLeaseOptions {
  /** `http://host:2379`, tried in turn, beginning with the last that replied; at most ENDPOINTS_COUNT_MAX. */
  readonly endpoints: readonly string[]
  /** One key per mesh. */
  readonly key: string
  /** Timeout per HTTP request. One lease operation makes up to five. */
  readonly requestMsMax?: number
  /** For example an authorization token. */
  readonly headers?: Readonly<Record<string, string>>
}

const ENDPOINTS_COUNT_MAX = 9
const RESPONSE_BYTES_MAX = 64 * 1024
/** When this many operations are queued, a new one immediately returns "not held". */
const QUEUED_OPERATIONS_MAX = 8

const REQUEST_MS_MAX = 1500
const NOT_HELD: LeaseResult = { isHeld: false, epoch: 0 }
const UNKNOWN: LeaseResult = { ...NOT_HELD, isUnknown: true }

type Json = Readonly<Record<string, unknown>>

/** The etcd lease granted to this node. */
interface Grant {
  readonly leaseId: string
  readonly epoch: number
}

/** The value of the key: its holder, its create revision and its lease. */
interface Entry {
  readonly holderId: string
  readonly epoch: number
  readonly leaseId: string
}

export class EtcdLease implements LeasePort {
  readonly counters: { requests: number; requestsFailed: number; granted: number; denied: number }

  /** Serializes operations, so that a release and the following acquire cannot be reordered. */
  private queue: Promise<unknown>
  private queuedCount: number
  private readonly endpoints: readonly string[]
  private readonly key: string
  private readonly requestMsMax: number
  private readonly headers: Readonly<Record<string, string>>
  private endpointIndex: number
  private grant: Grant | undefined

  constructor(options: EtcdLeaseOptions) {
    const { endpoints } = options
    if (endpoints.length === 0 || endpoints.length > ENDPOINTS_COUNT_MAX) {
      throw new Error(`expected 1 to ${ENDPOINTS_COUNT_MAX} endpoints, got ${endpoints.length}`)
    }
    this.counters = { requests: 0, requestsFailed: 0, granted: 0, denied: 0 }
    this.queue = Promise.resolve()
    this.queuedCount = 0
    this.endpoints = endpoints.map((endpoint) => endpoint.replace(/\/+$/, ''))
    this.key = base64(options.key)
    this.requestMsMax = options.requestMsMax ?? REQUEST_MS_MAX
    this.headers = { 'content-type': 'application/json', ...options.headers }
    this.endpointIndex = 0
    this.grant = undefined
  }

  acquire(holderId: string, ttlMs: number, callback: (result: LeaseResult) => void): void {
    void this.enqueue(() => this.tryAcquire(holderId, ttlMs)).then((result) => {
      if (result.isHeld) this.counters.granted++
      else this.counters.denied++
      callback(result)
    })
  }

  renew(epoch: number, callback: (result: LeaseResult) => void): void {
    void this.enqueue(() => this.tryRenew(epoch), UNKNOWN).then(callback)
  }

  release(epoch: number): void {
    void this.enqueue(() => this.revoke(epoch))
  }

  private enqueue(operation: () => Promise<LeaseResult>, resultIfFull = NOT_HELD): Promise<LeaseResult> {
    if (this.queuedCount >= QUEUED_OPERATIONS_MAX) return Promise.resolve(resultIfFull)
    this.queuedCount++
    const pending = this.queue.then(operation).finally(() => this.queuedCount--)
    this.queue = pending
    return pending
  }

  private async tryAcquire(holderId: string, ttlMs: number): Promise<LeaseResult> {
    const granted = await this.post('/v3/lease/grant', { TTL: String(Math.ceil(ttlMs / 1000)) })
    const leaseId = textOf(granted?.ID)
    if (leaseId === undefined || granted?.error !== undefined) return NOT_HELD
    const result = await this.post('/v3/kv/txn', {
      compare: [{ key: this.key, target: 'CREATE', result: 'EQUAL', create_revision: '0' }],
      success: [{ request_put: { key: this.key, value: base64(holderId), lease: leaseId } }],
      failure: [{ request_range: { key: this.key } }],
    })
    const epoch = revisionOf(objectOf(result?.header)?.revision)
    if (result?.succeeded === true && epoch !== undefined) {
      this.grant = { leaseId, epoch }
      return { isHeld: true, epoch }
    }
    const entry = entryOf(objectOf(objectOf(listOf(result?.responses)?.[0])?.response_range))
    if (entry?.leaseId !== leaseId) await this.post('/v3/lease/revoke', { ID: leaseId })
    if (entry === undefined || entry.holderId !== holderId) return NOT_HELD
    // We already own the key, from a request whose response was lost. Renew it.
    this.grant = { leaseId: entry.leaseId, epoch: entry.epoch }
    return this.tryRenew(entry.epoch)
  }

  private async revoke(epoch: number): Promise<LeaseResult> {
    const { grant } = this
    if (grant === undefined || grant.epoch !== epoch) return NOT_HELD
    this.grant = undefined
    await this.post('/v3/lease/revoke', { ID: grant.leaseId })
    return NOT_HELD
  }

  /** The etcd lease may be alive although the key was deleted: check both. */
  private async tryRenew(epoch: number): Promise<LeaseResult> {
    const { grant } = this
    if (grant === undefined || grant.epoch !== epoch) return NOT_HELD
    const alive = objectOf((await this.post('/v3/lease/keepalive', { ID: grant.leaseId }))?.result)
    if (alive === undefined) return UNKNOWN
    if (Number(alive.TTL ?? 0) <= 0 || alive.ID !== grant.leaseId) return NOT_HELD
    const range = await this.post('/v3/kv/range', { key: this.key })
    if (range === undefined) return UNKNOWN
    const entry = entryOf(range)
    return entry?.epoch === epoch && entry.leaseId === grant.leaseId ? { isHeld: true, epoch } : NOT_HELD
  }

  /** Tries each endpoint in turn. Returns undefined if none responds. */
  private async post(path: string, body: Json): Promise<Json | undefined> {
    for (let tries = 0; tries < this.endpoints.length; tries++) {
      const result = await this.postTo(this.endpoints[this.endpointIndex]!, path, body)
      if (result !== undefined) return result
      this.endpointIndex = (this.endpointIndex + 1) % this.endpoints.length
    }
    return undefined
  }

  private async postTo(endpoint: string, path: string, body: Json): Promise<Json | undefined> {
    this.counters.requests++
    try {
      const response = await fetch(endpoint + path, {
        method: 'POST',
        headers: this.headers,
        body: JSON.stringify(body),
        redirect: 'error',
        signal: AbortSignal.timeout(this.requestMsMax),
      })
      const text = await readBody(response, RESPONSE_BYTES_MAX)
      const result = response.ok && text !== undefined ? objectOf(JSON.parse(text)) : undefined
      if (result !== undefined) return result
    } catch {
      // Refused, late, incomplete or not JSON: all count as a failed request.
    }
    this.counters.requestsFailed++
    return undefined
  }
}

/** Reads the body. Returns undefined if it exceeds `bytesMax`. */
async function readBody(response: Response, bytesMax: number): Promise<string | undefined> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of response.body ?? []) {
    bytes += (chunk as Uint8Array).length
    if (bytes > bytesMax) return undefined
    chunks.push(chunk as Uint8Array)
  }
  return Buffer.concat(chunks).toString('utf8')
}

/** int64 values are strings in JSON. */
function revisionOf(value: unknown): number | undefined {
  const revision = typeof value === 'string' ? Number(value) : value
  return typeof revision === 'number' && Number.isSafeInteger(revision) && revision > 0 ? revision : undefined
}

function entryOf(range: Json | undefined): Entry | undefined {
  const entry = objectOf(listOf(range?.kvs)?.[0])
  const epoch = revisionOf(entry?.create_revision)
  const leaseId = textOf(entry?.lease)
  const value = textOf(entry?.value)
  if (epoch === undefined || leaseId === undefined || value === undefined) return undefined
  return { holderId: Buffer.from(value, 'base64').toString('utf8'), epoch, leaseId }
}

function objectOf(value: unknown): Json | undefined {
  return typeof value === 'object' && value !== null && !Array.isArray(value) ? (value as Json) : undefined
}

function listOf(value: unknown): readonly unknown[] | undefined {
  return Array.isArray(value) ? value : undefined
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' && value !== '' ? value : undefined
}

function base64(text: string): string {
  return Buffer.from(text, 'utf8').toString('base64')
}
