/**
 * Total subscriber counts on other nodes, per channel and pattern. Nodes push every change
 * (routing/pubsub/subscriber-counts.ts), so commands never have to query them.
 */
import { matchesGlob } from '../../config/glob.ts'
import type { Kind } from './session.ts'

interface Subscribed {
  readonly name: Buffer
  count: number
}

export class RemoteSubscribers {
  /** Some counts were dropped because of the memory limit, so any channel may have subscribers. */
  isPartial = false
  /** A node with subscribers cannot report them at the moment, so again any channel may have some. */
  hasUnreachable = false
  readonly byName: Readonly<Record<Kind, Map<string, Subscribed>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  }

  /** Whether a message could reach a subscriber on another node. */
  get hasListeners(): boolean {
    return (
      this.byName.channel.size !== 0 ||
      this.byName.pattern.size !== 0 ||
      this.isPartial ||
      this.hasUnreachable
    )
  }

  mayReceive(channel: string): boolean {
    return this.isPartial || this.hasUnreachable || this.receiversOf(channel) > 0
  }

  /** `change` is negative if subscribers have left. */
  add(kind: Kind, name: string, change: number): void {
    const names = this.byName[kind]
    const subscribed = names.get(name) ?? { name: Buffer.from(name, 'latin1'), count: 0 }
    subscribed.count += change
    if (subscribed.count === 0) names.delete(name)
    else names.set(name, subscribed)
  }

  countOf(kind: Kind, name: string): number {
    return this.byName[kind].get(name)?.count ?? 0
  }

  /** How many subscribers of this channel, and of matching patterns, get a message. */
  receiversOf(channel: string): number {
    let receivers = this.countOf('channel', channel)
    if (this.byName.pattern.size === 0) return receivers
    const bytes = Buffer.from(channel, 'latin1')
    for (const { count, name } of this.byName.pattern.values()) {
      if (matchesGlob(name, 0, name.length, bytes, 0, bytes.length, false)) receivers += count
    }
    return receivers
  }
}
