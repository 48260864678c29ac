/**
 * The CLIENT subcommands for client-side caching, and the selection of which keys in a request to track
 * (session/tracking.ts).
 */
import type { Args } from '../../../../resp/index.ts'
import type { Session, Tracker } from '../../session/session.ts'
import type { Tracking } from '../../session/tracking.ts'
import type { Transaction } from '../../session/transaction.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, LOADING, NOSCRIPT, READONLY, STALE } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'

/** Bounded because every key change costs one lookup per distinct prefix length. */
export const PREFIXES_MAX = 1024
export const PREFIX_BYTES_MAX = 1024
const TOO_MANY = `ERR a client can have ${PREFIXES_MAX} prefixes of ${PREFIX_BYTES_MAX} bytes at most`
const NO_TARGET = 'ERR The client ID you want redirect to does not exist'
const REENABLE = 'before disabling tracking for this client, and then re-enabling it with a different mode.'
const SWITCHES = ['BCAST', 'OPTIN', 'OPTOUT', 'NOLOOP'] as const

interface Options {
  readonly switches: Set<(typeof SWITCHES)[number]>
  readonly prefixes: string[]
  redirectId: number | undefined
}

const positions: number[] = []

/**
 * Tracks the keys read by a command that ran locally. A client without a tracker must be a tracking client of another node, whose
 * script has run the command. Only that node tracks its keys, so they are reported to it.
 */
export function trackRead(call: Call, client: Session, spec: CommandSpec, args: Args): void {
  if ((spec.flags & READONLY) === 0 || spec.script !== undefined || client.tracker?.tracksReads === false)
    return
  const { tracking } = call.node
  spec.keysOf(call, args, positions)
  for (const at of positions) {
    if (client.tracker !== null) tracking.onRead(client, args.text(at))
    else tracking.peers!.onScriptRead(client, args.bytes, args.starts[at]!, args.ends[at]!)
  }
}

/** Tracks the keys of a request that was forwarded, or served from the reply cache. */
export function trackForwarded(
  call: Call,
  session: Session,
  spec: CommandSpec,
  args: Args,
  transaction: Transaction | null,
): void {
  const areScriptReadsReported = session.tracker!.tracksReads
  if (spec.name !== 'exec' || transaction === null)
    return trackCommand(call, session, spec, args, areScriptReadsReported)
  transaction.rewind()
  for (let queued = transaction.next(); queued !== undefined; queued = transaction.next())
    trackCommand(call, session, queued.spec as CommandSpec, queued.args, areScriptReadsReported)
  transaction.rewind()
}

function trackCommand(
  call: Call,
  session: Session,
  spec: CommandSpec,
  args: Args,
  areScriptReadsReported: boolean,
): void {
  // A queued CLIENT CACHING runs only when the primary has replied, which is too late for the reads that follow it. The primary does
  // not know of it either, so the declared keys of a script must stand in for its reads.
  if (spec.fullName === 'client|caching' && args.is(2, session.tracker!.mode === 'optin' ? 'YES' : 'NO'))
    session.tracker!.isOpted = true
  const { tracking } = call.node
  const isRead = spec.script === undefined ? (spec.flags & READONLY) !== 0 : !areScriptReadsReported
  spec.keysOf(call, args, positions)
  for (const at of positions) {
    if (spec.mayWrite(args)) tracking.onForwardedWrite(session, args.text(at))
    if (isRead && session.tracker!.tracksReads) tracking.onRead(session, args.text(at))
  }
}

/** Called when the connection commands of a forwarded transaction have run, which is after all its other commands. */
export function finishForwardedTracking(
  tracking: Tracking,
  session: Session,
  transaction: Transaction,
): void {
  if (session.tracker === null) return
  session.tracker.isOpted = false
  // The reads were tracked with the previous settings, if at all, and their keys may have changed by now.
  if ((transaction.commands as CommandSpec[]).some(({ fullName }) => fullName === 'client|tracking'))
    tracking.invalidateAllFor(session)
}

/**
 * CLIENT CACHING applies to the next non-CLIENT request or transaction. If that request blocks, err on the side of
 * tracking its keys.
 */
export function endCaching({ isBlocked, tracker, transaction }: Session, spec: CommandSpec | null): void {
  if (transaction === null && !spec?.fullName.startsWith('client|'))
    tracker!.isOpted &&= isBlocked && tracker!.mode === 'optin'
}

function tracking(call: Call): void {
  const { args, node, reply, session } = call
  const options = readOptions(call)
  if (typeof options === 'string') return reply.error(options)
  const { redirectId } = options
  const { peers } = node.tracking
  const mayWait = peers !== null && call.mayBlock && session.replyMode === 'on'
  const isRemoteTarget = redirectId !== undefined && node.clients.withPublicId(redirectId) === undefined
  const isOn = args.is(2, 'ON')
  if (isRemoteTarget && !(mayWait && isOn && node.others !== null && redirectId > 0 && redirectId < 2 ** 53))
    return reply.error(NO_TARGET)
  const refusal = isOn
    ? validateOptions(session.tracker, options)
    : args.is(2, 'OFF')
      ? undefined
      : SYNTAX_ERROR
  if (refusal !== undefined) return reply.error(refusal)
  if (isOn && mayWait) return enableTrackingInMesh(call, options, isRemoteTarget)
  if (isOn) enableTracking(call, session, options, undefined)
  else node.tracking.end(session)
  if (isOn) peers?.subscribe(() => {})
  reply.ok()
}

/**
 * Defers the reply until this node has subscribed to its peers, because OK guarantees an invalidation for every later
 * write. Without the wait, the first message would invalidate all keys.
 */
function enableTrackingInMesh(call: Call, options: Options, isRemoteTarget: boolean): void {
  const { node, session } = call
  const { connection } = session
  const peers = node.tracking.peers!
  const placeholder = connection.reserveReply()
  const finish = (peerId?: string): void => {
    const isFound = !isRemoteTarget || peerId !== undefined
    if (isFound && node.clients.get(session.id) === session) enableTracking(call, session, options, peerId)
    connection.fillReply(placeholder, Buffer.from(isFound ? '+OK\r\n' : `-${NO_TARGET}\r\n`))
    connection.release()
  }
  const subscribe = (peerId?: string): void => peers.subscribe(() => finish(peerId))
  const start = (): void => (isRemoteTarget ? peers.findClient(options.redirectId!, subscribe) : subscribe())
  connection.hold()
  // Invalidations for the client's own writes can arrive after the replies. Catch up first so that NOLOOP does not
  // suppress those of earlier writes.
  if (options.switches.has('NOLOOP') && session.tracker?.skipsOwn === false) peers.catchUp(start)
  else start()
}

function enableTracking(
  { node }: Call,
  session: Session,
  options: Options,
  peerId: string | undefined,
): void {
  const { prefixes, redirectId, switches } = options
  const tracker = node.tracking.begin(
    session,
    switches.has('BCAST') && prefixes.length === 0 ? [''] : prefixes,
  )
  tracker.mode = switches.has('OPTIN') ? 'optin' : switches.has('OPTOUT') ? 'optout' : 'all'
  tracker.skipsOwn = switches.has('NOLOOP')
  tracker.redirectId = redirectId ?? 0
  tracker.redirectPeerId = peerId
  tracker.isRedirectBroken = false
}

function readOptions(call: Call): Options | string {
  const { args } = call
  const options: Options = { switches: new Set(), prefixes: [], redirectId: undefined }
  for (let i = 3; i < args.count; i++) {
    const token = SWITCHES.find((name) => args.is(i, name))
    if (token !== undefined) options.switches.add(token)
    else if (i + 1 === args.count) return SYNTAX_ERROR
    else if (args.is(i, 'PREFIX')) {
      if (args.length(++i) > PREFIX_BYTES_MAX || options.prefixes.push(args.text(i)) > PREFIXES_MAX)
        return TOO_MANY
    } else if (!args.is(i, 'REDIRECT')) return SYNTAX_ERROR
    else if (options.redirectId !== undefined)
      return 'ERR A client can only redirect to a single other client'
    else if (Number.isNaN((options.redirectId = call.integer(++i)))) return NOT_AN_INTEGER
  }
  return options
}

function validateOptions(tracker: Tracker | null, { prefixes, switches }: Options): string | undefined {
  const [isBroadcast, isOptIn, isOptOut] = SWITCHES.map((token) => switches.has(token))
  if (!isBroadcast && prefixes.length > 0) return 'ERR PREFIX option requires BCAST mode to be enabled'
  if (tracker !== null && tracker.prefixes.size > 0 !== isBroadcast)
    return `ERR You can't switch BCAST mode on/off ${REENABLE}`
  if (isBroadcast && (isOptIn || isOptOut)) return 'ERR OPTIN and OPTOUT are not compatible with BCAST'
  if (isOptIn && isOptOut) return "ERR You can't specify both OPTIN mode and OPTOUT mode"
  if ((isOptIn && tracker?.mode === 'optout') || (isOptOut && tracker?.mode === 'optin'))
    return `ERR You can't switch OPTIN/OPTOUT mode ${REENABLE}`
  const existing = [...(tracker?.prefixes ?? [])].sort()
  if (existing.length + prefixes.length > PREFIXES_MAX) return TOO_MANY
  for (const [at, prefix] of prefixes.entries()) {
    const overlaps = (other: string): boolean => other.startsWith(prefix) || prefix.startsWith(other)
    const [old, next] = [existing.find(overlaps), prefixes.slice(at + 1).find(overlaps)]
    const other = old === undefined ? `another provided prefix '${next}'` : `an existing prefix '${old}'`
    if ((old ?? next) !== undefined)
      return `ERR Prefix '${prefix}' overlaps with ${other}. Prefixes for a single client must not overlap.`
  }
  return undefined
}

function caching({ args, reply, session: { tracker } }: Call): void {
  const token = args.is(2, 'YES') ? 'YES' : args.is(2, 'NO') ? 'NO' : undefined
  const mode = token === 'YES' ? 'optin' : 'optout'
  if (tracker === null)
    reply.error(
      'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled',
    )
  else if (token === undefined) reply.error(SYNTAX_ERROR)
  else if (tracker.mode !== mode)
    reply.error(
      `ERR CLIENT CACHING ${token} is only valid when tracking is enabled in ${mode.toUpperCase()} mode.`,
    )
  else {
    tracker.isOpted = true
    reply.ok()
  }
}

function trackingInfo({ reply, session: { tracker } }: Call): void {
  const prefixes = [...(tracker?.prefixes ?? [])].sort()
  const flags = [tracker === null ? 'off' : 'on']
  if (prefixes.length > 0) flags.push('bcast')
  if (tracker !== null && tracker.mode !== 'all') flags.push(tracker.mode)
  if (tracker?.isOpted && tracker.mode !== 'all')
    flags.push(tracker.mode === 'optin' ? 'caching-yes' : 'caching-no')
  if (tracker?.skipsOwn) flags.push('noloop')
  if (tracker?.isRedirectBroken) flags.push('broken_redirect')
  reply.map(3)
  reply.bulkText('flags')
  reply.set(flags.length)
  for (const flag of flags) reply.bulkText(flag)
  reply.bulkText('redirect')
  reply.integer(tracker?.redirectId ?? -1)
  reply.bulkText('prefixes')
  reply.array(prefixes.length)
  for (const prefix of prefixes) reply.bulkText(prefix)
}

const COMMON = {
  flags: NOSCRIPT | LOADING | STALE,
  group: 'connection',
  since: '6.0.0',
  complexity: 'O(1)',
  syntax: '',
} as const

export const trackingSubcommands: readonly Command[] = [
  {
    ...COMMON,
    name: 'tracking',
    arity: -3,
    serve: tracking,
    followsEarlierRequests: true,
    summary: 'Enables or disables invalidation messages for client-side caching',
    syntax:
      'ON|OFF [REDIRECT client-id] [PREFIX prefix [PREFIX prefix ...]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]',
  },
  {
    ...COMMON,
    name: 'caching',
    arity: 3,
    serve: caching,
    summary: 'Sets whether the keys of the next request are tracked',
    syntax: 'YES|NO',
  },
  {
    ...COMMON,
    name: 'getredir',
    arity: 2,
    serve: ({ reply, session }) => reply.integer(session.tracker?.redirectId ?? -1),
    summary: 'Returns the ID of the client to which invalidation messages are redirected',
  },
  {
    ...COMMON,
    name: 'trackinginfo',
    arity: 2,
    serve: trackingInfo,
    since: '6.2.0',
    summary: 'Returns the client-side caching settings of this connection',
  },
]
