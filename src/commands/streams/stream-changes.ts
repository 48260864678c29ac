/**
 * Stream changes [Machine]: what all writing stream commands share. A command changes the stream, notes each change as an
 * edit for the replicas, and commits: all its edits of one key become one effect.
 */
import { ByteWriter } from '../../store/byte-writer.ts'
import type { Consumer, ConsumerGroup } from '../../store/streams/consumer-group.ts'
import { Stream, storeStream, streamOf } from '../../store/streams/stream.ts'
import { EditWriter } from '../../store/streams/stream-edits.ts'
import type { StreamId } from '../../store/streams/stream-id.ts'
import { type Call, NOTIFY_STREAM, refuse } from '../call.ts'
import { noRoomError } from '../write-refusals.ts'
import { nameAt } from './stream-arguments.ts'

const edits = new EditWriter(new ByteWriter())

/** Null if there are no replicas to tell. A command that notes an edit must commit. */
export function editsOf(call: Call): EditWriter | null {
  return call.effects.isOn ? edits : null
}

/** Stamps the change and records its effect. Clients that watch the key or wait for it are told. */
export function commit(call: Call, ref: number): void {
  call.space.changed(ref)
  recordEffect(call, ref)
}

/** The same for a change that leaves the entries as they are. As in Redis, it aborts no transaction and wakes no client. */
export function commitQuietly(call: Call, ref: number): void {
  const { space } = call
  const stream = streamOf(space, ref)
  space.entries.account(ref)
  space.restamp(ref)
  if (stream.quietVersion !== space.baseVersion) {
    stream.watchedVersion = space.baseVersion
    stream.watchedTerm = space.baseTerm
  }
  stream.quietVersion = space.newVersion
  space.changes++
  recordEffect(call, ref)
}

function recordEffect({ effects }: Call, ref: number): void {
  if (!effects.isOn) return
  effects.edit(ref, edits.out)
  edits.out.clear()
}

/** Creates an empty stream under the key at argument i. Replicas do so at the first edit. */
export function createStream({ args, database, space }: Call, i: number): number {
  return storeStream(space, database, args.bytes, args.starts[i]!, args.ends[i]!, new Stream(space.arena))
}

/** The time of the command in whole milliseconds. */
export function wholeMs(call: Call): number {
  return Math.floor(call.nowMs)
}

/**
 * False: the consumer is new and memory is full, and the error is replied. Known consumers go on, so that a full stream can be
 * worked off. So does a script, which must not end half done.
 */
export function checkRoom(call: Call, ref: number, group: ConsumerGroup, consumerAt: number): boolean {
  const { args, node, session, space } = call
  const isFull = node.scripting.isMemoryFull || node.router?.isFullAt(space.slotOfRef(ref)) === true
  if (!isFull || session.caller !== null || group.consumers.has(nameAt(args, consumerAt))) return true
  return refuse(call, noRoomError(node))
}

/** The consumer at argument `consumerAt` is active now; it is created if it is new. Its group must be noted before. */
export function seeConsumer(call: Call, group: ConsumerGroup, keyAt: number, consumerAt: number): Consumer {
  const known = group.consumers.size
  const consumer = group.see(nameAt(call.args, consumerAt), wholeMs(call))
  editsOf(call)?.consumer(consumer)
  if (group.consumers.size > known) call.notify(NOTIFY_STREAM, 'xgroup-createconsumer', keyAt)
  return consumer
}

/** Makes the entry pending for the consumer that was seen last. */
export function assign(
  call: Call,
  group: ConsumerGroup,
  consumer: Consumer,
  id: StreamId,
  deliveredMs: number,
  deliveryCount: number,
): void {
  const count = Math.min(deliveryCount, Number.MAX_SAFE_INTEGER)
  group.assign(id, consumer, deliveredMs, count)
  editsOf(call)?.assign(id, deliveredMs, count)
}
