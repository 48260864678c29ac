/**
 * Explains why a node is not ready (readiness.ts). The texts name the node, because other nodes display them too.
 */

import type { PeerStatuses } from '../../mesh/membership/peer-status.ts'
import type { MeshSettings } from '../../mesh/membership/settings.ts'
import type { SlotRoles } from '../../mesh/replication/roles/slot-roles.ts'
import type { MeshEventLog } from '../../mesh/services/event-log.ts'
import { majorityOf } from '../../raft/majority.ts'
import type { ServiceProblem } from '../../redis/session/mesh-interface.ts'
import { formatList } from '../../runtime/log/operator-log.ts'
import type { Pool } from '../../transport/pool.ts'
import { diskProblem } from '../management/disk-problems.ts'
import { storesWrites } from './served-slots.ts'

interface ProblemDeps {
  readonly peerStatuses: PeerStatuses
  readonly pool: Pool
  readonly roles: SlotRoles
  readonly selfId: string
  readonly settings: MeshSettings
  readonly eventLog: Pick<MeshEventLog, 'names'>
}

const SEE_STATUS = 'If this persists, run hypercache status on each node.'

export function draining(name: string): ServiceProblem {
  return {
    cause: 'draining',
    text: `${name} is shutting down or leaving the mesh.`,
    advice: 'Use another node.',
  }
}

export function notJoined(name: string): ServiceProblem {
  return { cause: 'starting', text: `${name} has not joined its mesh.`, advice: SEE_STATUS }
}

export function catchingUp(name: string): ServiceProblem {
  return { cause: 'starting', text: `${name} is catching up with the other nodes.`, advice: SEE_STATUS }
}

/** `error` is the reply that clients get. */
export function refusing(name: string, error: string): ServiceProblem {
  return { cause: 'refusal', text: `${name} refuses requests: -${error}`, advice: SEE_STATUS }
}

export function detached(name: string, detachment: 'reset' | 'forgotten'): ServiceProblem {
  if (detachment === 'reset')
    return {
      cause: 'refusal',
      text: `${name} has left its mesh after CLUSTER RESET.`,
      advice: 'Use CLUSTER MEET to rejoin.',
    }
  return {
    cause: 'refusal',
    text: `${name} was removed by CLUSTER FORGET.`,
    advice: 'Stop it, or it rejoins after 60 seconds. CLUSTER MEET brings it back sooner.',
  }
}

export function overdueScript(name: string): ServiceProblem {
  return {
    cause: 'script',
    text: `${name} is running a script that has exceeded its limits and cannot be rolled back.`,
    advice: 'Start the missing replicas, or stop the node with SHUTDOWN NOSAVE.',
  }
}

/** Describes the bad disks among these nodes, if there are any. */
export function badDisks(
  { eventLog, peerStatuses }: ProblemDeps,
  ids: readonly string[],
): ServiceProblem | undefined {
  const found = ids.flatMap((id) => diskProblem(eventLog.names.of(id), peerStatuses.diskOf(id)) ?? [])
  if (found.length === 0) return undefined
  return { cause: 'disk', text: found.map(({ text }) => text).join(' '), advice: found[0]!.advice }
}

/** Explains why requests for a slot fail on this node. `isServedElsewhere` means that they succeed on a peer. */
export function slotProblem(deps: ProblemDeps, slot: number, isServedElsewhere: boolean): ServiceProblem {
  const { eventLog, peerStatuses, pool, roles, selfId, settings } = deps
  const namesOf = (ids: readonly string[]): string =>
    formatList(ids.map((id) => eventLog.names.of(id)).sort())
  const owners = roles.ownersOf(slot)
  const unlinked = owners.filter((id) => id !== selfId && !(pool.isUp(id) && peerStatuses.mayHold(id)))
  const noLink = `${settings.name} has no link to ${namesOf(unlinked)}`
  if (unlinked.length > 0 && isServedElsewhere)
    return {
      cause: 'link',
      text: `${noLink}, so requests fail there that succeed on other nodes.`,
      advice: 'Open the bus ports between these nodes for TCP and UDP.',
    }
  if (unlinked.length > 0 && owners.length - unlinked.length < majorityOf(owners.length))
    return {
      cause: 'quorum',
      text: `${noLink}, and cannot reach a quorum.`,
      advice: 'Start the missing nodes, or fix the network.',
    }
  const unwritable = owners.filter((id) => !storesWrites(peerStatuses.diskOf(id)))
  const problem = badDisks(deps, unwritable) ?? noPrimary(deps, slot)
  const sentences = [problem.text]
  if (unlinked.length > 0) sentences.push(`${noLink}.`)
  return { ...problem, text: sentences.join(' ') }
}

function noPrimary({ eventLog, roles, settings }: ProblemDeps, slot: number): ServiceProblem {
  const primaryId = roles.primaryId(slot)
  const reason =
    primaryId === undefined
      ? 'no owner of the keys is ready'
      : `${eventLog.names.of(primaryId)} has just been elected, or lacks a quorum`
  return { cause: 'quorum', text: `${settings.name} has no serving primary: ${reason}.`, advice: SEE_STATUS }
}
