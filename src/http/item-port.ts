/**
 * Interface of the item API: set, get and remove for a single key. Implemented by node-items.ts.
 *
 * A request without a stamp is a client request, for which the node handles routing, quorum and hints. A request with a
 * stamp is a replica write whose version is already assigned: only this node stores it, and only if it has nothing
 * newer. Every callback runs exactly once, asynchronously.
 */
import type { Level } from '../session/consistency-level.ts'

export interface Stamp {
  readonly version: number
  readonly term: number
}

interface ItemRequest {
  readonly key: Buffer
  readonly database: number
  /** Defaults to the node's configured level. */
  readonly level: Level | undefined
}

export interface SetRequest extends ItemRequest {
  readonly value: Buffer
  /** Relative to when the request runs; 0 means no TTL. */
  readonly ttlMs: number
  /** Unix time in ms; 0 means no absolute expiry. */
  readonly expiresAtMs: number
  readonly stamp: Stamp | undefined
}

export interface GetRequest extends ItemRequest {
  /** Allows a local read if this node is an owner. */
  readonly isOwnCopyEnough: boolean
}

export interface RemoveRequest extends ItemRequest {
  readonly stamp: Stamp | undefined
}

export interface Item extends Stamp {
  readonly value: Buffer
  /** 0 means no expiry. */
  readonly expiresAtMs: number
}

/** `current` is the key's version after a replica write: the given one or a newer one. Undefined for client requests. */
export interface Stored {
  readonly kind: 'stored'
  readonly current: Stamp | undefined
}

export interface Found {
  readonly kind: 'found'
  readonly item: Item | undefined
}

export interface Removed {
  readonly kind: 'removed'
  readonly count: number
  readonly current: Stamp | undefined
}

/** Why a request failed. With code `OUTCOME_UNKNOWN` it may have been applied; with any other code it was not. */
export interface Problem {
  readonly kind: 'problem'
  readonly status: number
  readonly code: string
  readonly error: string
}

export interface ItemPort {
  set(request: SetRequest, done: (outcome: Stored | Problem) => void): void
  get(request: GetRequest, done: (outcome: Found | Problem) => void): void
  remove(request: RemoveRequest, done: (outcome: Removed | Problem) => void): void
}

export function problem(status: number, code: string, error: string): Problem {
  return { kind: 'problem', status, code, error }
}

export function badRequest(error: string): Problem {
  return problem(400, 'BAD_REQUEST', error)
}

export const outcomeUnknown: Problem = problem(
  504,
  'OUTCOME_UNKNOWN',
  'no reply in time: the outcome is unknown',
)
export const overloaded: Problem = problem(503, 'OVERLOADED', 'too many concurrent requests')
