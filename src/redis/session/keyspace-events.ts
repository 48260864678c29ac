/**
 * Publishes keyspace notifications. A key change is published on `__keyspace@<db>__:<key>` (the message is the event)
 * and on `__keyevent@<db>__:<event>` (the message is the key). notify-keyspace-events selects the event classes; its
 * letters are defined in src/config/keyspace-events.ts.
 *
 * Only the key's primary publishes an event. It is broadcast if a client on another node has subscribed to it.
 */
import { EVENT_KEYEVENT, EVENT_KEYSPACE } from '../../config/keyspace-events.ts'
import type { NodeState } from './node-state.ts'

/** Publishes one event. `database` is the physical number, as commands use it; the channel name has the logical number. */
export function publishKeyspaceEvent(
  node: NodeState,
  eventClass: number,
  event: string,
  database: number,
  key: Uint8Array,
  start: number,
  end: number,
): void {
  const { channels, notifyFlags, space } = node
  if ((notifyFlags & eventClass) === 0 || (!channels.hasListeners && !channels.remote.hasListeners)) return
  const number = space.logicalDatabase(database)
  if ((notifyFlags & EVENT_KEYSPACE) !== 0) {
    const name = Buffer.from(key.buffer, key.byteOffset + start, end - start).toString('latin1')
    const message = Buffer.from(event, 'latin1')
    publish(node, `__keyspace@${number}__:${name}`, message, 0, message.length)
  }
  if ((notifyFlags & EVENT_KEYEVENT) !== 0) {
    publish(node, `__keyevent@${number}__:${event}`, key, start, end)
  }
}

function publish(
  { channels, broadcaster }: NodeState,
  channel: string,
  bytes: Uint8Array,
  start: number,
  end: number,
): void {
  channels.publish(channel, bytes, start, end)
  if (channels.remote.mayReceive(channel)) broadcaster?.publishEvent(channel, bytes, start, end)
}
