/**
 * Defines the verbs (message types) of the peer protocol. The files in verbs/ group them by component.
 *
 * Each definition declares what a link validates before a handler sees the frame: its fields, its maximum body size and
 * the shape of its reply. The component that owns a verb binds a handler to its name in its constructor. To add a verb,
 * define it with an unused number and call `bind` once. The compiler checks senders and handlers against the same
 * definitions (verb-spec.ts).
 *
 * A `fingerprint` field is a hash of the sender's slot-to-node assignment. `isForEdgeKeys` marks the verbs allowed with
 * an edge key, and `isForDataNodesOnly` those that no edge node may send.
 */

import { linkVerbs } from './link-verbs.ts'
import { routeVerbs } from './relay/route.ts'
import type { FieldsOf, ReplyFieldsOf, VerbSpec } from './verb-spec.ts'
import { controlVerbs } from './verbs/control.ts'
import { replicationVerbs } from './verbs/replication.ts'
import { routingVerbs } from './verbs/routing.ts'
import { shardVerbs } from './verbs/shard.ts'

export type { VerbSpec }

/** Peer protocol version. Peers with a different version are refused. */
export const PROTOCOL = 6

export const verbNumberMax = 127
/** Verbs up to this number are handled by the link itself. */
export const linkVerbNumberMax = 15

export function isOpenToEdgeKeys({ isForEdgeKeys, number }: VerbSpec): boolean {
  return isForEdgeKeys === true || number <= linkVerbNumberMax
}

export const verbs = {
  ...linkVerbs,
  ...routeVerbs,
  ...routingVerbs,
  ...replicationVerbs,
  ...shardVerbs,
  ...controlVerbs,
} as const satisfies Record<string, VerbSpec>

type VerbsByName = { [Spec in (typeof verbs)[keyof typeof verbs] as Spec['name']]: Spec }
export type VerbName = keyof VerbsByName
export type Verb<Name extends VerbName> = VerbsByName[Name]
export type VerbFields<Name extends VerbName> = FieldsOf<Verb<Name>>
export type ReplyFields<Name extends VerbName> = ReplyFieldsOf<Verb<Name>>
