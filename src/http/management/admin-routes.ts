/**
 * HTTP routes that modify the mesh. Each responds with 202 once the work has started; the overview shows its progress.
 * A command that could lose keys is refused unless forced.
 *
 * A node with `virtualNodes` 0 is an edge node. The reply 'silent' means that a node did not respond. `pause` is on
 * while a long script runs.
 */

import { isAddress, splitAddress } from '../../../gossip/index.ts'
import { PLACEMENT_ALIASES, PLACEMENT_MODES, parsePlacementMode } from '../../config/placement-mode.ts'
import { REPLICATION_MAX } from '../../mesh/placement/ring.ts'
import {
  AGENT_REQUESTS,
  HANDOVER_SECONDS,
  HANDOVER_TIMEOUT,
  type InputOf,
} from '../../node/management/agent-requests.ts'
import { outputOf, type Replies } from '../../node/management/management.ts'
import {
  membersOf,
  quorumLossOnLeaving,
  riskOfFactor,
  riskOfLeaving,
} from '../../node/management/overview.ts'
import {
  DEPARTURE,
  isDataNode,
  MESSAGE,
  NEW_PRIMARY,
  type NodeOverview,
  type Overview,
  perNodeResults,
} from '../../node/management/reports.ts'
import {
  between,
  flag,
  object,
  oneOf,
  type Schema,
  text,
  type ValueOf,
  withAliases,
} from '../../node/management/schema.ts'
import type { NamedNode } from '../../redis/session/mesh-interface.ts'
import { NOT_A_MEMBER } from '../../runtime/log/failover-messages.ts'
import { SWITCH_WARNINGS } from '../../runtime/log/placement-messages.ts'
import { BUSY, badRequest, outcomeUnknown, type Problem, problem } from '../problem.ts'
import type { HttpContext } from '../route.ts'
import { type DescribedRoute, operation } from './operation.ts'

const TARGET = object(
  { node: text('Name or id.') },
  { force: flag('Proceed even if keys may be lost.'), timeoutSeconds: HANDOVER_TIMEOUT },
)
type Done = (outcome: ValueOf<typeof DEPARTURE> | Problem) => void

const NO_MESH = problem(409, 'NO_MESH', 'this node was started with --mesh no')
export const HAS_LEFT = problem(
  409,
  'NO_MESH',
  'this node has left its mesh: restart it with --seeds, or use CLUSTER MEET if it was reset',
)
const DEPARTURE_IN_PROGRESS = problem(409, 'BUSY', 'another leave request is in progress: wait for it')

const join = operation('POST', '/cluster/join', 'admin', {
  summary: 'Contacts another node, as CLUSTER MEET does: a mesh that has no data joins the other one',
  input: object({ address: text('host:busport') }),
  output: MESSAGE,
  run: ({ mesh, node }, { address }, done) => {
    if (!isAddress(address)) return done(badRequest('address must be host:busport'))
    if (mesh === undefined) return done(NO_MESH)
    if (mesh.members.decommission.leftMs !== undefined) return done(HAS_LEFT)
    const { host, port } = splitAddress(address)
    const refusal = node.state.mesh.meet(host, port)
    if (refusal !== undefined) return done(problem(409, 'BUSY', refusal.replace(/^ERR /, '')))
    done({ message: `This node is contacting ${address}.` })
  },
})

const drain = operation('POST', '/cluster/drain', 'admin', {
  summary: 'Drains a node: it hands over its keys and stops, as on SIGTERM',
  input: TARGET,
  output: DEPARTURE,
  run: (context, target, done, { head }) =>
    depart(context, { ...target, verb: 'drain', from: head.remoteAddress }, done),
})

const leave = operation('POST', '/cluster/leave', 'admin', {
  summary: 'A node hands over its keys and leaves, but keeps running',
  input: TARGET,
  output: DEPARTURE,
  run: (context, target, done, { head }) => {
    if (context.mesh === undefined) return done(NO_MESH)
    depart(context, { ...target, verb: 'leave', from: head.remoteAddress }, done)
  },
})

const STALE_EXPORT_ADVICE =
  ' Forgetting cannot be undone. Before it, hypercache export --stale FILE can save the copy of a surviving node.'

const forget = operation('POST', '/cluster/forget', 'admin', {
  summary: 'The whole mesh stops waiting for a node that will not return',
  input: object({ node: text('Name or id.') }, { dryRun: flag('Only report what may be lost.') }),
  output: MESSAGE,
  run: ({ management, mesh, overviews }, { dryRun = false, node: nameOrId }, done) => {
    if (mesh === undefined) return done(NO_MESH)
    overviews.next(({ missingNodes, nodes }) => {
      const isNamed = ({ id, name }: NamedNode): boolean => nameOrId === name || nameOrId === id
      const listed = nodes.find(isNamed)
      const { id, name } = missingNodes.find(isNamed) ?? listed ?? {}
      if (id === undefined || name === undefined) return done(unknownNode(nameOrId))
      const isEmpty = missingNodes.find(isNamed)?.isEmpty === true
      if (!isEmpty && listed !== undefined && listed.state !== 'unreachable' && listed.state !== 'lost')
        return done(problem(409, 'UNSAFE', `${name} is still responding: stop it with hypercache drain`))
      const loss = `Writes that only ${name} and other absent or wiped nodes had acknowledged will be lost. Such keys may have an older value, or reappear after deletion.`
      const partitionWarning = isEmpty
        ? ''
        : ` Make sure that ${name} is powered off. If it is only cut off, both sides of the partition may accept writes, and you will have to discard those of one side.`
      const risk = missingNodes.some(isNamed)
        ? loss + partitionWarning + STALE_EXPORT_ADVICE
        : `No key depends on ${name}, so nothing will be lost.`
      if (dryRun) done({ message: risk })
      else management.forgetEverywhere(id, () => done({ message: `The mesh continues without ${name}.` }))
    })
  },
})

const dissolve = operation('POST', '/cluster/dissolve', 'admin', {
  summary:
    'Resolves a conflict between two meshes or two histories: one side drops all its keys and joins the other',
  input: object({
    mesh: text('The id of the mesh or history whose keys are dropped, as shown in the overview.'),
  }),
  output: MESSAGE,
  run: ({ management, mesh, overviews }, { mesh: meshId }, done) => {
    if (mesh === undefined) return done(NO_MESH)
    overviews.next(({ historyConflict, meshId: ownId, otherMesh }) => {
      const isMesh = otherMesh !== null && [ownId, otherMesh.meshId].includes(meshId)
      const isHistory =
        historyConflict !== null &&
        (historyConflict.historyId === meshId) !== (historyConflict.otherId === meshId)
      if (!isMesh && !isHistory)
        return done(
          problem(404, 'UNKNOWN_MESH', 'no conflicting mesh or history has this id: see hypercache status'),
        )
      const kind = isMesh ? 'mesh' : 'history'
      management.dissolveEverywhere(meshId, () =>
        done({ message: `The nodes of ${kind} ${meshId} drop their keys, and join the other ${kind}.` }),
      )
    })
  },
})

const replicationFactor = operation('POST', '/cluster/replication-factor', 'admin', {
  summary: 'Changes the number of copies of each key, while the mesh runs',
  input: object({ factor: between(1, REPLICATION_MAX, 'The new replication factor.') }),
  output: MESSAGE,
  run: ({ mesh, overviews }, { factor }, done) => {
    if (mesh === undefined) return done(NO_MESH)
    overviews.next((overview) => {
      const risk = riskOfFactor(overview, factor)
      if (risk !== undefined) done(problem(409, 'UNSAFE', risk))
      else if (mesh.members.setReplicationFactor(factor))
        done({ message: `The replication factor is changing to ${factor}.` })
      else done(problem(409, 'UNSUPPORTED', NOT_A_MEMBER))
    })
  },
})

const placement = operation('POST', '/cluster/placement', 'admin', {
  summary: 'Switches between single-primary mode and sharded mode without downtime',
  input: object({
    mode: withAliases(
      oneOf(PLACEMENT_MODES),
      Object.keys(PLACEMENT_ALIASES),
      'The former names of single-primary and sharded.',
    ),
  }),
  output: MESSAGE,
  run: ({ mesh }, { mode: name }, done) => {
    if (mesh === undefined) return done(NO_MESH)
    const mode = parsePlacementMode(name)!
    mesh.placementController.request(mode, (refusal) =>
      done(
        refusal === undefined
          ? { message: `The placement is changing to ${mode}. ${SWITCH_WARNINGS[mode]}` }
          : problem(409, 'UNSAFE', refusal),
      ),
    )
  },
})

const failover = operation('POST', '/cluster/failover', 'admin', {
  summary: 'Moves the primary role to a replica in single-primary mode, and responds once that node serves',
  input: object(
    {},
    {
      node: text('Name or id. Default: the best replica.'),
      force: flag(
        'Do not wait until the replica has caught up. Clients may wait longer, but no write is lost.',
      ),
    },
  ),
  output: NEW_PRIMARY,
  run: ({ mesh, node }, { force = false, node: nameOrId }, done) => {
    if (mesh === undefined) return done(NO_MESH)
    const target = node.state.mesh.nodes().find(({ id, name }) => nameOrId === name || nameOrId === id)
    if (nameOrId !== undefined && target === undefined) return done(unknownNode(nameOrId))
    node.state.mesh.failover({ targetId: target?.id, isForced: force }, (result) => {
      if ('refusal' in result) return done(problem(409, 'FAILOVER_FAILED', result.refusal))
      const name = mesh.eventLog.names.of(result.primaryId)
      done({ id: result.primaryId, name, message: `The primary is now ${name}.` })
    })
  },
})

interface Departure extends ValueOf<typeof TARGET> {
  readonly verb: 'drain' | 'leave'
  readonly from: string
}

/** Only one departure is checked at a time. If two used the same overview, each would assume that the other node stays. */
function depart(context: HttpContext, departure: Departure, done: Done): void {
  if (context.isDeparturePending) return done(DEPARTURE_IN_PROGRESS)
  context.isDeparturePending = true
  context.overviews.next((overview, reports) =>
    startDeparture(context, overview, reports, departure, (outcome) => {
      context.isDeparturePending = false
      done(outcome)
    }),
  )
}

function startDeparture(
  { management }: HttpContext,
  overview: Overview,
  reports: Replies<'report'>,
  departure: Departure,
  done: Done,
): void {
  const { force = false, from, node: nameOrId, timeoutSeconds = HANDOVER_SECONDS, verb } = departure
  if (management.node.pause.isOn) return done(BUSY)
  const target = overview.nodes.find(({ id, name }) => nameOrId === name || nameOrId === id)
  if (target === undefined) return done(unknownNode(nameOrId))
  const { id, name, state } = target
  if (state === 'slow') return done(problem(503, 'BUSY', `${name} is busy: try again when it is serving`))
  if (state === 'unreachable' || state === 'lost')
    return done(
      problem(
        409,
        'UNREACHABLE',
        `${name} is unreachable and cannot hand over its keys: hypercache forget removes it`,
      ),
    )
  if (verb === 'leave' && target.isSelf && !isDataNode(target))
    return done(
      problem(409, 'UNSUPPORTED', `${name} is an edge node, not a member: POST /cluster/drain stops it`),
    )
  const quorumLoss = quorumLossOnLeaving(overview, target)
  if (quorumLoss !== undefined) return done(problem(409, 'NO_QUORUM', quorumLoss))
  const risk =
    force || state === 'draining' || state === 'left'
      ? undefined
      : riskOfLeaving(overview, target, reports, management.node)
  if (risk !== undefined) return done(problem(409, 'UNSAFE', risk))
  management.request(id, verb, { from, timeoutSeconds }, (reply) => {
    if (reply === 'silent') return done(outcomeUnknown)
    if (reply === 'unsupported')
      return done(problem(409, 'UNSUPPORTED', `${name} did not accept this command: stop it with SIGTERM`))
    const message = `${name} is handing over its keys, and then ${verb === 'drain' ? 'stops' : 'leaves the mesh'}.`
    done({ id, name, message: message + underReplicationNote(overview, target), ...reply })
  })
}

function underReplicationNote({ nodes, replicationFactor }: Overview, target: NodeOverview): string {
  const left = nodes.filter((node) => node !== target && isDataNode(node)).length
  return isDataNode(target) && left < replicationFactor
    ? ` Each key will have ${left} of ${replicationFactor} copies.`
    : ''
}

export function unknownNode(nameOrId: string): Problem {
  return problem(
    404,
    'UNKNOWN_NODE',
    `no node has the name or id '${nameOrId.slice(0, 128)}' among the members: see hypercache members`,
  )
}

function broadcastRoute<Name extends 'repair' | 'scrub' | 'rebalance'>(
  verb: Name,
  summary: string,
): DescribedRoute {
  const { input, output } = AGENT_REQUESTS[verb]
  return operation('POST', `/cluster/${verb}`, 'admin', {
    summary,
    input: input as Schema<InputOf<Name>>,
    output: perNodeResults<object>(output),
    run: ({ management, node }, command, done) => {
      const members = membersOf(node.state.mesh).filter(isDataNode)
      management.requestAll(members, verb, command, (replies) =>
        done({
          nodes: members.map(({ id, name }) => ({
            id,
            name,
            result: outputOf<object>(replies.get(id)) ?? null,
          })),
        }),
      )
    },
  })
}

export const ADMIN_ROUTES: readonly DescribedRoute[] = [
  join,
  leave,
  drain,
  forget,
  dissolve,
  replicationFactor,
  placement,
  failover,
  broadcastRoute('rebalance', 'Resumes, pauses or throttles rebalancing on all nodes'),
  broadcastRoute('repair', 'All nodes compare their keys with the other owners now, and repair differences'),
  broadcastRoute(
    'scrub',
    'All primaries compare their values with the replicas now, and replace outvoted copies',
  ),
]
