/**
 * The definition of a verb (a peer message type, see verbs.ts), and the field types that the compiler derives from it.
 */
import { areFields, type FieldCheck } from '../../gossip/index.ts'
import type { InputKind } from '../runtime/scheduling/pause.ts'
import { longBodyBytesMax } from './frame.ts'

interface ReplyShape {
  readonly fields: readonly FieldCheck[]
  readonly bodyBytesMax: number
}

export interface VerbSpec {
  /** Unique and below 128. 1 to 15 are reserved for link-level verbs. */
  readonly number: number
  readonly name: string
  readonly fields: readonly FieldCheck[]
  readonly bodyBytesMax: number
  /**
   * The deadline pauses while a peer is busy (pausable-clock.ts). Set for replies that clients wait on, and for replies
   * with whole entries: encoding a large collection can take seconds, and every retry would repeat that work.
   */
  readonly isPausable?: boolean
  /** Periodic background traffic, which does not count as activity on an idle node. */
  readonly isRoutine?: boolean
  /**
   * With persistence enabled, the frame and its reply are held until all earlier changes are synced, because the
   * receiver relies on them.
   */
  readonly waitsForDisk?: boolean
  /**
   * Carries state that a node needs in order to forward requests. A node that has withdrawn because of its disk still
   * sends and applies it, but does not acknowledge it. It refuses all other requests with `waitsForDisk`.
   */
  readonly isMetadata?: boolean
  /** Determines whether the frame is deferred while a long script runs. The default, `data`, is deferred. */
  readonly kind?: InputKind
  /**
   * May be sent by a node that has only an edge key: an edge node's credential, limited to one ACL user. The handler
   * checks the request against that key's user.
   */
  readonly isForEdgeKeys?: boolean
  /** No edge node may send it, not even one that has the mesh secret: the receiver takes the sender for an owner of data. */
  readonly isForDataNodesOnly?: boolean
  /** The shape of the reply, or undefined for a one-way verb. */
  readonly reply: ReplyShape | undefined
}

/** The fields of a frame whose verb is not known at compile time. */
export type Fields = readonly unknown[]

type ChecksOf<Values extends Fields> = { readonly [At in keyof Values]: FieldCheck<Values[At]> }
export type ValuesOf<Checks extends readonly FieldCheck[]> = {
  readonly [At in keyof Checks]: Checks[At] extends FieldCheck<infer Value> ? Value : never
}

export type FieldsOf<Spec extends VerbSpec> = ValuesOf<Spec['fields']>
export type ReplyFieldsOf<Spec extends VerbSpec> = ValuesOf<NonNullable<Spec['reply']>['fields']>

/** Names the fields of a message. Compiles only if each field has a run-time check of its type. */
export function tuple<Values extends Fields>(...checks: ChecksOf<Values>): ChecksOf<Values> {
  return checks
}

export function areFieldsOf<Spec extends VerbSpec>(verb: Spec, fields: Fields): fields is FieldsOf<Spec> {
  return areFields(verb.fields, fields)
}

/** Human-readable text of limited length. */
export const isText =
  (lengthMax: number): FieldCheck<string> =>
  (value) =>
    typeof value === 'string' && value.length <= lengthMax

/** A reply without fields or body. */
export const empty = { fields: [], bodyBytesMax: 0 } as const
/** Defaults for a verb with a large body. */
export const long = { bodyBytesMax: longBodyBytesMax, reply: undefined }
/** Defaults for a small control message. */
export const notice = { kind: 'control', bodyBytesMax: 0, reply: undefined } as const
