/**
 * Item port [Data]: what a program may ask of a node about one key: set, get, remove. node-items.ts implements it.
 *
 * A request without a stamp comes from a client: the node takes care of owners, quorum and hints. A request with a stamp is a
 * copy that already has its version: only this node stores it, and only if it has nothing newer. Every request is answered
 * once, later.
 */
import type { Level } from '../session/consistency-level.ts'

export interface Stamp {
  readonly version: number
  readonly term: number
}

interface ItemRequest {
  readonly key: Buffer
  readonly database: number
  /** Undefined: the level configured at the node. */
  readonly level: Level | undefined
}

export interface SetRequest extends ItemRequest {
  readonly value: Buffer
  /** Counted from the moment when the request runs; 0: none. */
  readonly ttlMs: number
  /** Wall ms; 0: never, unless `ttlMs` says so. */
  readonly expiresAtMs: number
  readonly stamp: Stamp | undefined
}

export interface GetRequest extends ItemRequest {
  /** The node's own copy is enough, if the node is an owner. */
  readonly isOwnCopyEnough: boolean
}

export interface RemoveRequest extends ItemRequest {
  readonly stamp: Stamp | undefined
}

export interface Item extends Stamp {
  readonly value: Buffer
  /** 0: never. */
  readonly expiresAtMs: number
}

/** `current`: the version now under the key, that of the copy or a newer one. Undefined: the request was no copy. */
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

/** Why a request failed. `OUTCOME_UNKNOWN`: it may have been done; with every other code it was not. */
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
