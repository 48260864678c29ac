/**
 * HTTP routes that report on the whole mesh: members, ring, heartbeats, the overview and its event stream, the last
 * hour's history, hot and large keys, key owners, and diagnostics.
 */
import { Buffer } from 'node:buffer'
import { DATABASE } from '../../node/management/agent-requests.ts'
import { collectDiagnostics, diagnose } from '../../node/management/diagnosis.ts'
import { lookUpOwners } from '../../node/management/key-owners.ts'
import { outputOf } from '../../node/management/management.ts'
import { membersOf } from '../../node/management/overview.ts'
import {
  DIAGNOSIS,
  HEALTH,
  HISTORY,
  KEY_OWNERS,
  MEMBERS,
  NODE_NAME,
  OVERVIEW,
  type Overview,
  perNodeResults,
  TOP,
} from '../../node/management/reports.ts'
import { count, flag, listOf, number, object, orNull, text } from '../../node/management/schema.ts'
import { SCRUB_STATUS } from '../../node/management/scrub-reports.ts'
import { historyOf, topOf } from '../../node/management/usage.ts'
import { revalidated } from '../http-admission.ts'
import { encodeBytes } from '../json-bytes.ts'
import { isProblem } from '../problem.ts'
import { databaseOfRequest } from '../request-database.ts'
import type { HttpContext, Requester } from '../route.ts'
import { HAS_LEFT } from './admin-routes.ts'
import { type DescribedRoute, operation } from './operation.ts'

/** The misses name key prefixes of all databases. The user is looked up again, because a stream outlives changes of its rules. */
function visiblePartOf(overview: Overview, { node }: HttpContext, requester: Requester): Overview {
  const maySeeAll = revalidated(requester, node.state)?.user.isConfined === false
  return maySeeAll ? overview : { ...overview, cacheMisses: [] }
}

const overview = operation('GET', '/cluster/overview', 'read', {
  summary: 'The state and stats of all nodes, and the last events',
  output: OVERVIEW,
  run: (context, _input, done, { requester }) =>
    context.overviews.next((overview) => done(visiblePartOf(overview, context, requester!))),
})

const events: DescribedRoute = {
  method: 'GET',
  path: '/cluster/events',
  access: 'read',
  summary: 'The overview each second, as server-sent events',
  mediaType: 'text/event-stream',
  output: text('Events named overview. Their data is the JSON of GET /cluster/overview.'),
  serve: (context, { requester }, respond) =>
    respond({
      status: 200,
      events: (stream) =>
        context.overviews.watch((json, overview) => {
          const visible = visiblePartOf(overview, context, requester!)
          stream.send(visible === overview ? json : JSON.stringify(visible), 'overview')
        }),
    }),
}

const history = operation('GET', '/cluster/history', 'read', {
  summary: 'Operations, hits, evictions, errors, memory and latency of the last hour',
  input: object({}, { sinceMs: count('Only the points from this time on.') }),
  output: HISTORY,
  run: ({ management, node }, { sinceMs = 0 }, done) => {
    const all = membersOf(node.state.mesh)
    management.requestAll(all, 'history', { sinceMs }, (replies) => done({ points: historyOf(all, replies) }))
  },
})

/** Requires write access because, as with SCAN, the read token may not list key names. */
const top = operation('GET', '/cluster/top', 'write', {
  keysCommand: 'scan',
  spansDatabases: true,
  summary: 'The hot keys, the largest keys and streams, and the memory of each prefix',
  output: TOP,
  needsData: true,
  run: ({ management, node }, _input, done) => {
    const all = membersOf(node.state.mesh)
    management.requestAll(all, 'top', {}, (replies) => done(topOf(all, replies)))
  },
})

const members = operation('GET', '/cluster/members', 'read', {
  summary: 'The nodes of the mesh, as seen by this node',
  output: MEMBERS,
  run: ({ node: { state } }, _input, done) =>
    done({
      replicationFactor: state.mesh.localView().replicationFactor,
      members: membersOf(state.mesh),
    }),
})

const ring = operation('GET', '/cluster/ring', 'read', {
  summary: 'Which nodes own which slots',
  output: object({
    epoch: count(),
    fingerprint: text('The same on all nodes that agree on the owners.'),
    ranges: listOf(
      object({ first: count(), last: count(), owners: listOf(text(), 'Names; the primary is first.') }),
    ),
  }),
  run: ({ node }, _input, done) => {
    const { mesh } = node.state
    const nodes = mesh.nodes()
    const ranges = mesh
      .ranges()
      .map((range) => ({ ...range, owners: range.owners.map((i) => nodes[i]!.name) }))
    done({ epoch: mesh.epoch, fingerprint: mesh.fingerprint, ranges })
  },
})

const heartbeat = operation('GET', '/cluster/heartbeat', 'read', {
  summary: 'The failure detector of this node: its counters, and when each peer was last seen',
  output: object({
    heartbeats: object({ sent: count(), received: count(), missed: count() }),
    members: object({ suspected: count(), dead: count(), removed: count() }),
    peers: listOf(
      object({
        ...NODE_NAME,
        health: HEALTH,
        isLinkUp: flag(),
        responseTimeMs: number('Moving average.'),
        lastSeenAtMs: orNull(count(), 'null: never.'),
      }),
    ),
  }),
  run: ({ mesh, node }, _input, done) => {
    const {
      heartbeatsMissed = 0,
      heartbeatsReceived = 0,
      peerHeartbeatsSent = 0,
    } = mesh?.membership.heartbeats?.counters ?? {}
    const { dead = 0, removed = 0, suspected = 0 } = mesh?.members.counters ?? {}
    const peers = node.state.mesh.nodes().filter(({ isSelf }) => !isSelf)
    done({
      heartbeats: { sent: peerHeartbeatsSent, received: heartbeatsReceived, missed: heartbeatsMissed },
      members: { suspected, dead, removed },
      peers: peers.map(({ responseTimeMs, health, id, isLinkUp, name, pongReceivedMs }) => {
        return { id, name, health, isLinkUp, responseTimeMs, lastSeenAtMs: pongReceivedMs || null }
      }),
    })
  },
})

const owners = ['/cluster/owners/:key', '/dist/owners'].map((path) =>
  operation('GET', path, 'read', {
    summary: 'The owners of a key, and the version that each of them has',
    input: object({ key: text('Any bytes, percent-encoded.') }, { database: DATABASE }),
    output: KEY_OWNERS,
    keysCommand: 'exists',
    needsData: true,
    run: ({ management, node }, input, done, { requester }) => {
      const database = databaseOfRequest(node.state, requester!.user, 'exists', input.database)
      if (isProblem(database)) return done(database)
      const bytes = Buffer.from(input.key, 'latin1')
      const { encoding: keyEncoding, text: key } = encodeBytes(bytes)
      lookUpOwners(management, bytes, database, (found) => done({ key, keyEncoding, ...found }))
    },
  }),
)

/** Admin only, because it reveals which secrets are weak. */
const doctor = operation('GET', '/cluster/doctor', 'admin', {
  summary: 'Checks keys, memory, bus ports, UDP, clocks, versions, settings and secrets of all nodes',
  output: DIAGNOSIS,
  needsData: true,
  run: ({ management, mesh, overviews }, _input, done) => {
    // A node that has left no longer gossips, which would look like blocked UDP.
    if (mesh?.members.decommission.state === 'left') return done(HAS_LEFT)
    collectDiagnostics(management, (diagnostics) =>
      overviews.next((overview) => done({ findings: diagnose(diagnostics, overview) })),
    )
  },
})

/** Reveals key names, so it requires the same access as `top`. */
const scrub = operation('GET', '/cluster/scrub', 'write', {
  keysCommand: 'scan',
  spansDatabases: true,
  summary: 'The progress and the result of the latest deep repair on each node',
  output: perNodeResults(SCRUB_STATUS),
  needsData: true,
  run: ({ management, node }, _input, done) => {
    const all = membersOf(node.state.mesh)
    management.requestAll(all, 'scrubStatus', {}, (replies) =>
      done({ nodes: all.map(({ id, name }) => ({ id, name, result: outputOf(replies.get(id)) ?? null })) }),
    )
  },
})

export const CLUSTER_ROUTES: readonly DescribedRoute[] = [
  overview,
  events,
  history,
  top,
  scrub,
  members,
  ring,
  heartbeat,
  ...owners,
  doctor,
]
