/**
 * CLUSTER FAILOVER, FAILOVER and SENTINEL FAILOVER: three ways to move the primary role (src/node/failover/failover.ts).
 * Redis replies before the failover starts, and only logs a failure. These commands reply with the result.
 */
import { hostOf } from '../../session/announced-address.ts'
import type { FailoverRequest, NodeInfo } from '../../session/mesh-interface.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { ADMIN, type Command, NOSCRIPT, STALE } from '../command.ts'
import { replyWhenDone } from './admin-reply.ts'

interface FailoverOptions {
  target?: { readonly host: string; readonly port: number }
  timeoutMs?: number
  isForced: boolean
}

function requestFailover(call: Call, request: FailoverRequest, errorCode = 'ERR'): void {
  replyWhenDone(call, (done) =>
    call.node.mesh.failover(request, (result) =>
      done('refusal' in result ? `${errorCode} ${result.refusal}` : undefined),
    ),
  )
}

/** TAKEOVER equals FORCE. In Redis it skips the election, which can lose acknowledged writes. */
export function clusterFailover(call: Call, isForced: boolean): void {
  const { mesh } = call.node
  if (mesh.placement().phase === 'single-primary' && mesh.explainSlot(0).isServedHere)
    call.reply.error('ERR You should send CLUSTER FAILOVER to a replica')
  else requestFailover(call, { targetId: mesh.selfId, isForced })
}

export function sentinelFailover(call: Call): void {
  if (call.node.mesh.isFailingOver) call.reply.error('INPROG Failover already in progress')
  else requestFailover(call, { isForced: false }, 'NOGOODSLAVE')
}

/** Any data node accepts FAILOVER, because each reports itself as a master. */
function failover(call: Call): void {
  const { args, node, reply } = call
  const { mesh } = node
  if (args.count === 2 && args.is(1, 'ABORT'))
    return reply.error(
      mesh.isFailingOver
        ? 'ERR a failover cannot be aborted: it succeeds or fails within seconds'
        : 'ERR No failover in progress.',
    )
  const options = parseOptions(call)
  if (typeof options === 'string') return reply.error(options)
  const { isForced, target, timeoutMs } = options
  if (mesh.isFailingOver) return reply.error('ERR FAILOVER already in progress.')
  if (mesh.nodes().length === 1) return reply.error('ERR FAILOVER requires connected replicas.')
  if (isForced && (target === undefined || timeoutMs === undefined))
    return reply.error('ERR FAILOVER with force option requires both a timeout and target HOST and IP.')
  const replica = target && findReplica(call, target.host, target.port)
  if (target !== undefined && replica === undefined)
    return reply.error('ERR FAILOVER target HOST and PORT is not a replica.')
  // With FORCE, the timeout does not cancel the failover.
  requestFailover(call, { targetId: replica?.id, isForced, timeoutMs: isForced ? undefined : timeoutMs })
}

/** Returns the options, or an error reply. */
function parseOptions(call: Call): FailoverOptions | string {
  const { args } = call
  const options: FailoverOptions = { isForced: false }
  for (let i = 1; i < args.count; i++) {
    if (args.is(i, 'TIMEOUT') && i + 1 < args.count && options.timeoutMs === undefined) {
      const timeoutMs = call.integer(++i)
      if (Number.isNaN(timeoutMs)) return NOT_AN_INTEGER
      if (timeoutMs <= 0) return 'ERR FAILOVER timeout must be greater than 0'
      options.timeoutMs = timeoutMs
    } else if (args.is(i, 'TO') && i + 2 < args.count && options.target === undefined) {
      options.target = { host: args.text(i + 1), port: call.integer(i + 2) }
      if (Number.isNaN(options.target.port)) return NOT_AN_INTEGER
      i += 2
    } else if (args.is(i, 'FORCE') && !options.isForced) options.isForced = true
    else return SYNTAX_ERROR
  }
  return options
}

function findReplica({ node: { mesh }, session }: Call, host: string, port: number): NodeInfo | undefined {
  if (host === '' || port === 0) return undefined
  const primaryId = mesh.placement().phase === 'single-primary' ? mesh.explainSlot(0).primaryId : undefined
  return mesh.nodes().find((member) => {
    const hasHost = [member.host, member.hostname, hostOf(member, session)].includes(host)
    return hasHost && (port === member.port || port === member.tlsPort) && member.id !== primaryId
  })
}

export const failoverCommand: Command = {
  name: 'failover',
  arity: -1,
  flags: ADMIN | NOSCRIPT | STALE,
  group: 'server',
  serve: failover,
  since: '6.2.0',
  complexity: 'O(1)',
  syntax: '[TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]',
  summary: 'Moves the primary role to a replica',
}
