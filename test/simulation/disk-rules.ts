/*
 * Mutations that each disable one durability rule of docs/internals/disk-format.md on a node. Every mutation must fail its
 * scenario in disk-rules.test.ts, and also some random seed (rule-seeds.ts).
 */
import type { Section } from '../../src/disk/operations.ts'
import { LinkContext } from '../../src/transport/link-context.ts'
import { CLOCK_RULES } from './clock-rules.ts'
import type { DataNode } from './data-node.ts'
import { FENCING_RULES } from './fencing-rules.ts'
import { REPLY_CACHE_RULES } from './local-reads/rules.ts'
import { MAJORITY_RULES } from './majority-rules.ts'

const logOf = ({ mesh }: DataNode) => mesh.disk!.disk.log

function withoutSection({ mesh }: DataNode, name: Section['name']): void {
  const section = mesh.disk!.disk.sectionNamed(name)
  section.read = (input) => void input.skip(input.end - input.position)
}

export const DISK_RULES = {
  'acknowledgements-wait'(node) {
    const { writes } = node.mesh.replication
    const acknowledge = writes.acknowledge.bind(writes)
    writes.acknowledge = (sender) => {
      writes.batches.log = null
      acknowledge(sender)
      writes.batches.log = logOf(node)
    }
  },
  'own-vote'(node) {
    const log = logOf(node)
    const { batches } = node.mesh
    const flush = batches.flush.bind(batches)
    batches.flush = () => {
      const real = log.committed
      log.committed = Number.POSITIVE_INFINITY
      flush()
      log.committed = real
    }
  },
  'frames-wait'({ mesh }) {
    mesh.disk!.lsnFor = () => 0
  },
  'no-early-replies'(node) {
    const { batches } = node.mesh
    const lastSharedWith = batches.lastSharedWith.bind(batches)
    batches.lastSharedWith = (peerId) => {
      batches.log = null
      const last = lastSharedWith(peerId)
      batches.log = logOf(node)
      return last
    }
  },
  'in-doubt-stays-open'({ mesh }) {
    const { context } = mesh.pool
    context.recordAcceptedFrame = (...args) => {
      context.gate = null
      LinkContext.prototype.recordAcceptedFrame.apply(context, args)
      context.gate = mesh.disk!
    }
  },
  'tails-are-stored': (node) => withoutSection(node, 'tails'),
  'terms-are-stored'({ mesh }) {
    mesh.replication.claims.restore = () => {}
  },
  'purge-marks-are-stored': (node) => withoutSection(node, 'removals'),
  'forgetting-is-logged'(node) {
    logOf(node).onForgotten = () => {}
  },
  'taken-values-are-logged'(node) {
    logOf(node).onValueMoved = () => {}
  },
  'members-are-synced-first'(node) {
    logOf(node).hold = () => () => {}
  },
  'all-holders-are-present'({ mesh }) {
    Object.defineProperty(mesh.coldStart, 'awaited', { value: [] })
    mesh.replication.past.addEarliest = () => {}
  },
  'all-holders-are-heard'({ mesh }) {
    mesh.replication.past.addEarliest = () => {}
  },
  'syncs-every-second'(node) {
    const log = logOf(node)
    const requestSync = log.requestSync.bind(log)
    log.requestSync = () => (log.syncsAlways || !node.mesh.isReady ? requestSync() : 0)
  },
} satisfies Record<string, (node: DataNode) => void>

/** Returns the mutation for a rule from this file or one of the other *-rules.ts files. */
export function disableRule(rule: string): (node: DataNode) => void {
  const rules: Readonly<Record<string, (node: DataNode) => void>> = {
    ...DISK_RULES,
    ...CLOCK_RULES,
    ...FENCING_RULES,
    ...MAJORITY_RULES,
    ...REPLY_CACHE_RULES,
  }
  if (!Object.hasOwn(rules, rule))
    throw new Error(`--without: the rules are ${Object.keys(rules).join(', ')}`)
  return rules[rule]!
}
