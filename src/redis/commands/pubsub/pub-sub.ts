/**
 * SUBSCRIBE, PUBLISH, PUBSUB and their variants. SUBSCRIBE sends one push message per name, so that RESP3 clients can
 * distinguish these from regular replies. `Channels` stores the subscriptions and delivers messages. It also tracks
 * subscriber counts on other nodes, so counting needs no round trip.
 */
import type { Kind } from '../../session/session.ts'
import { maySeeChannel } from '../../users/user.ts'
import type { Call } from '../call.ts'
import { type Command, FAST, LOADING, MAY_REPLICATE, NOSCRIPT, PUBSUB, STALE } from '../command.ts'
import { subcommandSyntaxError, writeHelp } from '../help-lines.ts'
import { keyAt, keysFrom } from '../key-specs.ts'
import { hasMeshScope, replyAfterCountsPropagate } from '../mesh-scope.ts'

/** Acknowledgments count channels and patterns together, and shard channels separately. */
function subscriptionCount(call: Call, kind: Kind): number {
  const subscriptions = call.session.subscriptions
  if (subscriptions === null) return 0
  return kind === 'shard' ? subscriptions.shard.size : subscriptions.channel.size + subscriptions.pattern.size
}

function subscribe(call: Call, kind: Kind, messageType: string): void {
  const { args, reply, session } = call
  const channels = call.node.channels
  const nameBytes = args.ends[args.count - 1]! - args.starts[1]!
  const refusal = channels.refusal(session, args.count - 1, nameBytes)
  if (refusal !== undefined) {
    reply.error(refusal)
    return
  }
  const start = reply.mark()
  for (let i = 1; i < args.count; i++) {
    const name = args.text(i)
    channels.subscribe(session, kind, name)
    writeAck(call, kind, messageType, name)
  }
  replyAfterCountsPropagate(call, start)
}

function subscribeToChannels(call: Call): void {
  subscribe(call, 'channel', 'subscribe')
}

function subscribeToPatterns(call: Call): void {
  subscribe(call, 'pattern', 'psubscribe')
}

function subscribeToShards(call: Call): void {
  if (call.mayBlock) subscribe(call, 'shard', 'ssubscribe')
  else call.reply.error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
}

function unsubscribe(call: Call, kind: Kind, messageType: string): void {
  const { args, session } = call
  const start = call.reply.mark()
  for (let i = 1; i < args.count; i++) {
    const name = args.text(i)
    call.node.channels.unsubscribe(session, kind, name)
    writeAck(call, kind, messageType, name)
  }
  if (args.count === 1) unsubscribeFromAll(call, kind, messageType)
  replyAfterCountsPropagate(call, start)
}

function unsubscribeFromAll(call: Call, kind: Kind, messageType: string): void {
  const session = call.session
  const names = session.subscriptions === null ? [] : [...session.subscriptions[kind]]
  for (const name of names) {
    call.node.channels.unsubscribe(session, kind, name)
    writeAck(call, kind, messageType, name)
  }
  if (names.length === 0) writeAck(call, kind, messageType, null)
}

/** Acknowledges one name of a subscribe or unsubscribe command. `name` is null if there was nothing to unsubscribe from. */
function writeAck(call: Call, kind: Kind, messageType: string, name: string | null): void {
  const reply = call.reply
  reply.push(3)
  reply.bulkText(messageType)
  if (name === null) reply.nil()
  else reply.bulkText(name)
  reply.integer(subscriptionCount(call, kind))
}

function unsubscribeFromChannels(call: Call): void {
  unsubscribe(call, 'channel', 'unsubscribe')
}

function unsubscribeFromPatterns(call: Call): void {
  unsubscribe(call, 'pattern', 'punsubscribe')
}

function unsubscribeFromShards(call: Call): void {
  unsubscribe(call, 'shard', 'sunsubscribe')
}

function publishToChannel(call: Call): void {
  publish(call, false)
}

function publishToShard(call: Call): void {
  publish(call, true)
}

function publish(call: Call, isShard: boolean): void {
  const { args, reply } = call
  const session = call.session.caller ?? call.session
  const { channels, broadcaster } = call.node
  const isLogged = isPartOfWrite(call)
  const refusal = broadcaster?.refusalOf(args, isLogged)
  if (refusal !== undefined) return reply.error(refusal)
  call.budget.countOutput(channelAndPayloadBytesOf(args))
  if (broadcaster === null) channels.hasLocalOnlyMessages = true
  const isDeferred = broadcaster?.publish(session, args, isShard, isLogged) === true
  reply.integer(isShard ? deliverToShard(call, isDeferred) : deliver(call, isDeferred))
  if (!isLogged) broadcaster?.onReplied(session)
  channels.slow.holdBack(session)
}

/** Delivers the message on this node unless it is deferred. Returns the number of its receivers on all nodes. */
function deliver({ args, node: { channels } }: Call, isDeferred: boolean): number {
  if (!channels.hasListeners && !channels.remote.hasListeners) return 0
  const channel = args.text(1)
  const receivers = isDeferred
    ? channels.receiversOf(channel)
    : channels.publish(channel, args.bytes, args.starts[2]!, args.ends[2]!)
  return receivers + channels.remote.receiversOf(channel)
}

/** Like `deliver`, for a shard channel. */
function deliverToShard({ args, node: { channels } }: Call, isDeferred: boolean): number {
  if (channels.shardChannelCount === 0 && channels.remote.byName.shard.size === 0) return 0
  const channel = args.text(1)
  const receivers = isDeferred
    ? channels.listenerCount('shard', channel)
    : channels.publishToShard(channel, args.bytes, args.starts[2]!, args.ends[2]!)
  return receivers + channels.remote.countOf('shard', channel)
}

/** Whether the message comes from a script or transaction. At any write level, their replies then wait for a commit. */
function isPartOfWrite({ session }: Call): boolean {
  return session.caller !== null || session.transaction !== null
}

function channelAndPayloadBytesOf({ ends, starts }: Call['args']): number {
  return ends[1]! - starts[1]! + ends[2]! - starts[2]!
}

function listActive(call: Call, kind: Kind): void {
  const { args, reply } = call
  if (args.count > 3) {
    reply.error(subcommandSyntaxError('PUBSUB', args.text(1)))
    return
  }
  const { user } = call.session.caller ?? call.session
  const names = call.node.channels
    .active(kind, args.count === 3 ? args.copy(2) : undefined, hasMeshScope(call))
    .filter((name) => maySeeChannel(user, name.toString('latin1')))
  reply.array(names.length)
  for (const name of names) reply.bulkBuffer(name)
}

function activeChannels(call: Call): void {
  listActive(call, 'channel')
}

function activeShardChannels(call: Call): void {
  listActive(call, 'shard')
}

function countListeners(call: Call, kind: Kind): void {
  const { args, reply } = call
  const { channels } = call.node
  const { user } = call.session.caller ?? call.session
  reply.array((args.count - 2) * 2)
  for (let i = 2; i < args.count; i++) {
    reply.bulk(args.bytes, args.starts[i]!, args.ends[i]!)
    const name = args.text(i)
    const remoteCount = hasMeshScope(call) ? channels.remote.countOf(kind, name) : 0
    reply.integer(maySeeChannel(user, name) ? channels.listenerCount(kind, name) + remoteCount : 0)
  }
}

function channelListeners(call: Call): void {
  countListeners(call, 'channel')
}

function shardChannelListeners(call: Call): void {
  countListeners(call, 'shard')
}

function countPatterns(call: Call): void {
  call.reply.integer(call.node.channels.active('pattern', undefined, hasMeshScope(call)).length)
}

function help(call: Call): void {
  writeHelp(call.reply, 'PUBSUB', [
    'CHANNELS [<pattern>]',
    "    Return the currently active channels matching a <pattern> (default: '*').",
    'NUMPAT',
    '    Return number of subscriptions to patterns.',
    'NUMSUB [<channel> ...]',
    '    Return the number of subscribers for the specified channels, excluding',
    '    pattern subscriptions(default: no channels).',
    'SHARDCHANNELS [<pattern>]',
    "    Return the currently active shard level channels matching a <pattern> (default: '*').",
    'SHARDNUMSUB [<shardchannel> ...]',
    '    Return the number of subscribers for the specified shard level channel(s)',
  ])
}

const SUBSCRIBE_FLAGS = PUBSUB | NOSCRIPT | LOADING | STALE
const PUBSUB_FLAGS = PUBSUB | LOADING | STALE

const introspectionSubcommands: readonly Command[] = [
  {
    name: 'channels',
    arity: -2,
    flags: PUBSUB_FLAGS,
    group: 'pubsub',
    serve: activeChannels,
    summary: 'Returns the channels that have subscribers',
    since: '2.8.0',
    complexity: 'O(N) where N is the number of active channels',
    syntax: '[pattern]',
  },
  {
    name: 'numpat',
    arity: 2,
    flags: PUBSUB_FLAGS,
    group: 'pubsub',
    serve: countPatterns,
    summary: 'Counts the different patterns that have subscribers',
    since: '2.8.0',
    complexity: 'O(1)',
    syntax: '',
  },
  {
    name: 'numsub',
    arity: -2,
    flags: PUBSUB_FLAGS,
    group: 'pubsub',
    serve: channelListeners,
    summary: 'Counts the subscribers of channels, excluding pattern subscribers',
    since: '2.8.0',
    complexity: 'O(N) where N is the number of requested channels',
    syntax: '[channel [channel ...]]',
  },
  {
    name: 'shardchannels',
    arity: -2,
    flags: PUBSUB_FLAGS,
    group: 'pubsub',
    serve: activeShardChannels,
    summary: 'Returns the shard channels that have subscribers',
    since: '7.0.0',
    complexity: 'O(N) where N is the number of active shard channels',
    syntax: '[pattern]',
  },
  {
    name: 'shardnumsub',
    arity: -2,
    flags: PUBSUB_FLAGS,
    group: 'pubsub',
    serve: shardChannelListeners,
    summary: 'Counts the subscribers of shard channels',
    since: '7.0.0',
    complexity: 'O(N) where N is the number of requested shard channels',
    syntax: '[shardchannel [shardchannel ...]]',
  },
  {
    name: 'help',
    arity: 2,
    flags: LOADING | STALE,
    group: 'pubsub',
    serve: help,
    summary: 'Lists the subcommands',
    since: '6.2.0',
    complexity: 'O(1)',
    syntax: '',
  },
]

export const pubSubCommands: readonly Command[] = [
  {
    name: 'subscribe',
    arity: -2,
    flags: SUBSCRIBE_FLAGS,
    group: 'pubsub',
    serve: subscribeToChannels,
    channels: 'all',
    restAccess: 'stream',
    changesSubscriptions: true,
    summary: 'Subscribes to channels',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of channels to subscribe to',
    syntax: 'channel [channel ...]',
  },
  {
    name: 'unsubscribe',
    arity: -1,
    flags: SUBSCRIBE_FLAGS,
    group: 'pubsub',
    serve: unsubscribeFromChannels,
    restAccess: 'unavailable',
    changesSubscriptions: true,
    summary: 'Unsubscribes from channels, or from all of them',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of channels to unsubscribe from',
    syntax: '[channel [channel ...]]',
  },
  {
    name: 'psubscribe',
    arity: -2,
    flags: SUBSCRIBE_FLAGS,
    group: 'pubsub',
    serve: subscribeToPatterns,
    channels: 'patterns',
    restAccess: 'stream',
    changesSubscriptions: true,
    summary: 'Subscribes to all channels whose names match patterns',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of patterns to subscribe to',
    syntax: 'pattern [pattern ...]',
  },
  {
    name: 'punsubscribe',
    arity: -1,
    flags: SUBSCRIBE_FLAGS,
    group: 'pubsub',
    serve: unsubscribeFromPatterns,
    restAccess: 'unavailable',
    changesSubscriptions: true,
    summary: 'Unsubscribes from patterns, or from all of them',
    since: '2.0.0',
    complexity: 'O(N) where N is the number of patterns to unsubscribe from',
    syntax: '[pattern [pattern ...]]',
  },
  {
    name: 'ssubscribe',
    arity: -2,
    flags: SUBSCRIBE_FLAGS,
    keySpecs: [keysFrom(1, 'not_key')],
    group: 'pubsub',
    serve: subscribeToShards,
    channels: 'all',
    restAccess: 'unavailable',
    changesSubscriptions: true,
    summary: 'Subscribes to shard channels',
    since: '7.0.0',
    complexity: 'O(N) where N is the number of shard channels to subscribe to',
    syntax: 'shardchannel [shardchannel ...]',
  },
  {
    name: 'sunsubscribe',
    arity: -1,
    flags: SUBSCRIBE_FLAGS,
    keySpecs: [keysFrom(1, 'not_key')],
    group: 'pubsub',
    serve: unsubscribeFromShards,
    restAccess: 'unavailable',
    changesSubscriptions: true,
    summary: 'Unsubscribes from shard channels, or from all of them',
    since: '7.0.0',
    complexity: 'O(N) where N is the number of shard channels to unsubscribe from',
    syntax: '[shardchannel [shardchannel ...]]',
  },
  {
    name: 'publish',
    arity: 3,
    flags: PUBSUB_FLAGS | FAST | MAY_REPLICATE,
    group: 'pubsub',
    serve: publishToChannel,
    isForwardable: true,
    channels: 'first',
    summary: 'Sends a message to all subscribers of a channel',
    since: '2.0.0',
    complexity: 'O(N+M) where N is the number of subscribers and M the number of patterns',
    syntax: 'channel message',
  },
  {
    name: 'spublish',
    arity: 3,
    flags: PUBSUB_FLAGS | FAST | MAY_REPLICATE,
    keySpecs: [keyAt(1, 'not_key')],
    group: 'pubsub',
    serve: publishToShard,
    isForwardable: true,
    channels: 'first',
    summary: 'Sends a message to all subscribers of a shard channel',
    since: '7.0.0',
    complexity: 'O(N) where N is the number of subscribers',
    syntax: 'shardchannel message',
  },
  {
    name: 'pubsub',
    arity: -2,
    flags: 0,
    group: 'pubsub',
    subcommands: introspectionSubcommands,
    summary: 'Returns information about channels and their subscribers',
    since: '2.8.0',
    complexity: 'Depends on subcommand.',
    syntax: 'subcommand [argument ...]',
  },
]
