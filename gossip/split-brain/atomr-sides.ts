/**
 * Divides the members that are not down into the two sides of a partition, as atomr does.
 *
 * atomr has no notion of data centers, roles or uncertain members, and a node counts itself as unreachable if others
 * report it so. This is separate from the Pekko logic so that each follows its own specification (atomr-cluster,
 * sbr_runtime).
 *
 * Pekko (the Apache fork of Akka) and atomr are the actor frameworks whose cluster rules this library follows.
 */
import type { StateMember } from '../agreement/mesh-state.ts'
import type { PartitionView } from './view.ts'

export interface AtomrSides {
  readonly reachable: readonly StateMember[]
  readonly unreachable: readonly StateMember[]
}

export function atomrSidesOf(view: PartitionView): AtomrSides {
  const reachable: StateMember[] = []
  const unreachable: StateMember[] = []
  for (const member of view.members) {
    if (member.status === 'down' || member.status === 'removed') continue
    if (member.isReachable) reachable.push(member)
    else unreachable.push(member)
  }
  return { reachable, unreachable }
}

export function countUp(members: readonly StateMember[]): number {
  let count = 0
  for (const member of members) if (member.status === 'up') count++
  return count
}
