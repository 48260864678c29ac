/**
 * What `hypercache doctor` reports about keys that must not be evicted.
 */
import type { NodeState } from '../../redis/session/node-state.ts'
import { formatMegabytes } from '../../runtime/log/memory-messages.ts'
import { formatList } from '../../runtime/log/operator-log.ts'
import type { KeySizeWalk } from './key-sizes.ts'
import { count, flag, listOf, object, orNull, text, type ValueOf } from './schema.ts'

export const EVICTION_REPORT = orNull(
  object({
    policy: text(),
    maxBytes: count(),
    protectedBytes: count(),
    protectedItems: listOf(text(), 'The value of maxmemory-protected-keys.'),
    unprotectedQueues: listOf(text(), 'The presets of the libraries whose keys may be evicted.'),
    isScanComplete: flag('All keys have been searched for such libraries.'),
  }),
  'null: the node evicts nothing.',
)

type EvictionReport = ValueOf<typeof EVICTION_REPORT>

interface ExaminedNode {
  readonly name: string
  readonly facts: { readonly eviction: EvictionReport }
}

const WARNING_RATIO = 0.8

/** Starts a scan of the keys, or continues it. */
export function evictionReportOf({ config, space }: NodeState, walk: KeySizeWalk): EvictionReport {
  const [policy, maxBytes] = [config.text('maxmemory-policy'), config.number('maxmemory')]
  if (policy === 'noeviction' || maxBytes === 0) return null
  const { keyCount, keysVisited } = walk.poll()
  return {
    policy,
    maxBytes,
    protectedBytes: space.protectedKeys?.bytes ?? 0,
    protectedItems: config.list('maxmemory-protected-keys'),
    unprotectedQueues: walk.unprotectedQueues(),
    isScanComplete: keysVisited === keyCount,
  }
}

export function isScanningKeys(nodes: readonly ExaminedNode[]): boolean {
  return nodes.some(({ facts }) => facts.eviction?.isScanComplete === false)
}

export function* evictionProblems(
  nodes: readonly ExaminedNode[],
): Iterable<readonly ['warning', string, string]> {
  const reports = nodes.flatMap(({ facts, name }) =>
    facts.eviction === null ? [] : { ...facts.eviction, name },
  )
  const presets = [...new Set(reports.flatMap(({ unprotectedQueues }) => unprotectedQueues))].sort()
  if (presets.length > 0) {
    const { policy, protectedItems } = reports[0]!
    yield [
      'warning',
      `The keys of ${formatList(presets)} are not protected, so ${policy} can evict jobs or their locks.`,
      `Run CONFIG SET maxmemory-protected-keys "${[...protectedItems, ...presets].join(' ')}", and put that value into the configuration of each node.`,
    ]
  }
  const [fullest] = reports.toSorted((a, b) => b.protectedBytes / b.maxBytes - a.protectedBytes / a.maxBytes)
  if (fullest !== undefined && fullest.protectedBytes >= WARNING_RATIO * fullest.maxBytes)
    yield [
      'warning',
      `Protected keys take ${formatMegabytes(fullest.protectedBytes)} of the ${formatMegabytes(fullest.maxBytes)} of ${fullest.name}. Once they fill it, writes get -OOM.`,
      'Raise maxmemory, remove finished jobs, or narrow maxmemory-protected-keys. hypercache top shows the memory by prefix.',
    ]
}

/** Empty unless the check is incomplete. */
export function evictionSummary(nodes: readonly ExaminedNode[]): string {
  return isScanningKeys(nodes)
    ? ' The search for unprotected queues has not finished: run this again to continue it.'
    : ''
}
