/*
 * Mutations that each disable one durability rule of docs/internals/disk-format.md on a node. Every mutation must fail its
 * scenario in disk-rules.test.ts, and those that concern keys also some random seed (rule-seeds.ts).
 */

import type { DataNode } from '../harness/data-node.ts'
import { REPLY_CACHE_RULES } from '../workloads/local-reads/rules.ts'
import { CLOCK_RULES } from './clock-rules.ts'
import { FENCING_RULES } from './fencing-rules.ts'

const logOf = ({ mesh }: DataNode) => mesh.disk!.disk.log

/** Makes the shards take every record for synced, while the node is a primary or while it is none. */
function skipSyncs({ mesh }: DataNode, role: 'primary' | 'replica'): void {
  const { host } = mesh.replication
  const { log } = mesh.disk!.disk
  const restore = host.restore.bind(host)
  const isSkipping = (): boolean => host.shards.led.length > 0 === (role === 'primary')
  host.restore = (stored) => {
    Object.defineProperty(stored.disk, 'durableLsn', { get: () => (isSkipping() ? log.lsn : log.committed) })
    restore(stored)
  }
}

export const DISK_RULES = {
  'acknowledgements-wait': (node) => skipSyncs(node, 'replica'),
  'own-vote': (node) => skipSyncs(node, 'primary'),
  'frames-wait'({ mesh }) {
    mesh.disk!.lsnFor = () => 0
  },
  'forgetting-is-logged'(node) {
    logOf(node).onForgotten = () => {}
  },
  'taken-values-are-logged'(node) {
    logOf(node).onValueMoved = () => {}
  },
  'syncs-every-second'(node) {
    const log = logOf(node)
    const requestSync = log.requestSync.bind(log)
    log.requestSync = () => (log.syncsAlways || !node.mesh.hasCaughtUp ? requestSync() : log.lsn)
  },
} satisfies Record<string, (node: DataNode) => void>

/** Returns the mutation for a rule from this file or one of the other *-rules.ts files. */
export function disableRule(rule: string): (node: DataNode) => void {
  const rules: Readonly<Record<string, (node: DataNode) => void>> = {
    ...DISK_RULES,
    ...CLOCK_RULES,
    ...FENCING_RULES,
    ...REPLY_CACHE_RULES,
  }
  if (!Object.hasOwn(rules, rule))
    throw new Error(`--without: the rules are ${Object.keys(rules).join(', ')}`)
  return rules[rule]!
}
