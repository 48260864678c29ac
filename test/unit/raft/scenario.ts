/*
 * The vocabulary of the scenario tests. A cluster starts with A as the primary in term 1, and its `start` entry at 1:1.
 */
import assert from 'node:assert/strict'
import type { NodeId } from '../../../src/raft/member.ts'
import type { Primary } from '../../../src/raft/primary/primary.ts'
import type { Key } from '../../../src/raft/store.ts'
import type { Write } from './invariants.ts'
import { ALL_SLOTS, type ClusterOptions, ToyCluster } from './toy-cluster.ts'
import { type Command, SLOT_COUNT } from './toy-store.ts'
import { describeBody, describeMessage, nameOf } from './transcript.ts'

export const [X, Y, Z] = ['0:0:x', '0:0:y', '0:0:z']

export class Scenario extends ToyCluster {
  constructor(options?: ClusterOptions) {
    super(options)
    this.converge()
    this.runFor(100)
  }

  primary(id: NodeId, slot = 0): Primary {
    return this.shard(id, slot).primary ?? assert.fail(`${id} is not the primary\n${this.describe()}`)
  }

  votersAt(id: NodeId, slot = 0): string {
    return this.shard(id, slot).state.configuration.voters.map(nameOf).sort().join(' ')
  }

  desireOwners(owners: string): void {
    this.desire({ shards: [{ slots: ALL_SLOTS, owners: [...owners] }] })
  }

  /** Executes a write, and lets one tick pass. */
  write(id: NodeId, ...commands: Command[]): Write {
    const key = commands[0]?.[1]
    const write = this.tryWrite(id, commands, typeof key === 'string' ? Number(key[2]) : 0)
    this.tick()
    return write ?? assert.fail(`${id} accepts no write\n${this.describe()}`)
  }

  /** Writes `count` keys across all slots, and returns them. */
  fill(id: NodeId, count: number): Key[] {
    const keys = Array.from({ length: count }, (_, at) => `0:${at % SLOT_COUNT}:k${at}`)
    for (const key of keys) this.write(id, ['set', key, 1])
    return keys
  }

  /** Executes a write that reaches nobody, because the primary is isolated at that moment. */
  writeAlone(id: NodeId, ...commands: Command[]): Write {
    const write = this.tryWrite(id, commands, 0)!
    this.cut(id)
    this.tick()
    return write
  }

  runUntilPrimary(id: NodeId, slot = 0): void {
    this.runUntil(`${id} is the primary`, () => this.shard(id, slot).primary !== null)
  }

  /** Puts a node this far from all others, one way. */
  moveAway(id: NodeId, ms: number): void {
    this.latencyMs = (from, to) => (from === id || to === id ? ms : 0)
  }

  /** Stalls the links to these nodes at the first message whose transcript matches. `heal` releases them. */
  hold(from: NodeId, to: string, pattern = /./): void {
    for (const id of to)
      this.network.channel(from, id).isHeld = (content) =>
        typeof content === 'object' &&
        pattern.test(content.type === 'shard' ? describeBody(content.body) : content.type)
  }

  /** Loses the matching messages until `heal`. */
  lose(from: NodeId, to: string, pattern: RegExp): void {
    for (const id of to)
      this.network.channel(from, id).isLost = (message) =>
        pattern.test(message.type === 'shard' ? describeBody(message.body) : message.type)
  }

  /** The messages that are delivered during `run`, except descriptors. */
  record(run: () => void, pattern = /./): string[] {
    const lines: string[] = []
    this.onDelivery = (from, to, message) => {
      if (message.type === 'shard') lines.push(describeMessage(from, to.self, message))
    }
    run()
    this.onDelivery = () => {}
    return lines.filter((line) => pattern.test(line))
  }
}

export function assertTranscript(lines: readonly string[], expected: string): void {
  assert.equal(lines.join('\n'), expected.trim().replace(/^ +/gm, ''))
}
