/**
 * Validates the split-brain directives and converts them to resolver settings. A directive at its default counts as
 * unset. Setting a directive that the chosen strategy does not use is an error, because the operator would be relying
 * on protection that does not exist.
 */
import { isAddress, PEKKO_DEFAULTS, type SplitBrainSettings } from '../../gossip/index.ts'
import { type DirectiveName, type DirectiveValues, findDirective } from './directives.ts'

type Strategy = SplitBrainSettings['strategy']

const ROLE_WEIGHT_MAX = 1_000_000

/** The strategies that use each directive. */
const USAGE: readonly { name: DirectiveName; usedBy: readonly Strategy[]; isRequired?: true }[] = [
  {
    name: 'split-brain-role',
    usedBy: [
      'keep-majority',
      'keep-oldest',
      'keep-referee',
      'static-quorum',
      'lease-majority',
      'role-weighted-quorum',
    ],
  },
  { name: 'split-brain-quorum-size', usedBy: ['static-quorum'], isRequired: true },
  { name: 'split-brain-down-if-alone', usedBy: ['keep-oldest'] },
  { name: 'split-brain-referee', usedBy: ['keep-referee'], isRequired: true },
  { name: 'split-brain-down-all-if-less-than', usedBy: ['keep-referee'] },
  { name: 'split-brain-role-weights', usedBy: ['role-weighted-quorum'], isRequired: true },
  { name: 'split-brain-min-weight', usedBy: ['role-weighted-quorum'], isRequired: true },
  { name: 'split-brain-lease', usedBy: ['lease-majority'], isRequired: true },
  { name: 'split-brain-lease-minority-delay', usedBy: ['lease-majority'] },
  { name: 'split-brain-lease-release-after', usedBy: ['lease-majority'] },
  { name: 'split-brain-lease-ttl', usedBy: ['lease-majority'] },
  { name: 'split-brain-lease-timeout', usedBy: ['lease-majority'] },
]

export function splitBrainSettings(config: DirectiveValues): SplitBrainSettings {
  const evictMs = config.number('evict-timeout')
  const unstable = config.text('split-brain-down-all-when-unstable')
  const downsAllWhenUnstable = unstable === 'auto' ? evictMs === 0 : unstable === 'on'
  const strategy = config.text('split-brain-strategy') as Strategy
  return {
    ...PEKKO_DEFAULTS,
    strategy,
    protectsMajority: strategy === 'keep-majority' && unstable !== 'on',
    stableAfterMs: evictMs > 0 ? evictMs - config.number('dead-timeout') : undefined,
    downAllWhenUnstableMs: downsAllWhenUnstable ? 'derived' : 0,
    role: config.text('split-brain-role') || undefined,
    quorumSize: config.number('split-brain-quorum-size'),
    downIfAlone: config.is('split-brain-down-if-alone'),
    referee: config.text('split-brain-referee'),
    downAllIfLessThan: config.number('split-brain-down-all-if-less-than'),
    roleWeights: new Map(roleWeightPairs(config)),
    minWeight: config.number('split-brain-min-weight'),
    minorityDelayMs: config.number('split-brain-lease-minority-delay'),
    releaseAfterMs: config.number('split-brain-lease-release-after'),
    leaseTtlMs: config.number('split-brain-lease-ttl'),
    leaseReplyMsMax: config.number('split-brain-lease-timeout'),
  }
}

function roleWeightPairs(config: DirectiveValues): [role: string, weight: number][] {
  const pairs = config.text('split-brain-role-weights').matchAll(/([^,=]+)=([0-9]+)/g)
  return Array.from(pairs, ([, role, weight]) => [role!, Number(weight)])
}

/** Reports what the ranges and patterns of the individual directives cannot catch. */
export function splitBrainProblems(config: DirectiveValues): string[] {
  const settings = splitBrainSettings(config)
  const { leaseTtlMs, referee, roleWeights, strategy } = settings
  const problems: string[] = []
  for (const { isRequired, name, usedBy } of USAGE) {
    const isSet = config.differsFromDefault(findDirective(name)!)
    const isUsed = usedBy.includes(strategy)
    if (isSet && !isUsed) problems.push(`${name}: applies to ${usedBy.join(', ')}, not to ${strategy}`)
    if (!isSet && isUsed && isRequired) problems.push(`${name}: required by ${strategy}`)
  }
  if (referee !== '' && !isAddress(referee))
    problems.push(`split-brain-referee: expected an address host:port, got '${referee}'`)
  const pairs = roleWeightPairs(config)
  if (pairs.length > roleWeights.size || pairs.some(([, weight]) => weight > ROLE_WEIGHT_MAX))
    problems.push(`split-brain-role-weights: expected distinct roles with weights up to ${ROLE_WEIGHT_MAX}`)
  const decisionMs = (settings.stableAfterMs ?? 0) + settings.minorityDelayMs + settings.leaseReplyMsMax
  if (strategy === 'lease-majority' && leaseTtlMs <= decisionMs)
    problems.push(
      `split-brain-lease-ttl: ${leaseTtlMs} ms must be longer than evict-timeout minus dead-timeout, ` +
        `split-brain-lease-minority-delay and split-brain-lease-timeout together, ${decisionMs} ms`,
    )
  return problems
}

/**
 * Describes which side survives a partition, for the startup log. Every strategy preserves acknowledged writes, because
 * only the voters of a shard decide who commits.
 */
const SURVIVORS: Readonly<Record<Strategy, string>> = {
  'keep-majority': 'the larger side survives',
  'keep-oldest': 'the side of the oldest node survives',
  'keep-referee': 'the side of the node named by split-brain-referee survives',
  'static-quorum': 'a side of at least split-brain-quorum-size nodes survives',
  'lease-majority': 'the side that gets the lease survives',
  'role-weighted-quorum': 'a side with a weight of at least split-brain-min-weight survives',
  'down-all': 'all nodes go down and bootstrap a new mesh',
  none: 'no node is removed, and each side serves the keys for which it has a majority of the owners',
}

/** Describes the configured strategy for the startup log. */
export function describeSplitBrainStrategy(config: DirectiveValues): string {
  const strategy = config.text('split-brain-strategy') as Strategy
  return `in a partition ${SURVIVORS[strategy]}; acknowledged writes are kept`
}
