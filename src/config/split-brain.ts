/**
 * Validates the split-brain directives and converts them to resolver settings. A directive at its default counts as
 * unset. Setting a directive that the chosen strategy does not use is an error rather than being ignored.
 */
import { type ParsedSettings, parseSplitBrain, type SplitBrainSettings } from '../../gossip/index.ts'
import { type DirectiveName, type DirectiveValues, findDirective } from './directives.ts'

/** Maps directive names to the resolver's option names. */
const OPTIONS = {
  'split-brain-strategy': 'active-strategy',
  'split-brain-role': 'role',
  'split-brain-quorum-size': 'quorum-size',
  'split-brain-down-if-alone': 'down-if-alone',
  'split-brain-referee': 'referee',
  'split-brain-down-all-if-less-than': 'down-all-if-less-than',
  'split-brain-role-weights': 'role-weights',
  'split-brain-min-weight': 'min-weight',
  'split-brain-lease-minority-delay': 'acquire-lease-delay-for-minority',
  'split-brain-lease-release-after': 'release-after',
  'split-brain-lease-ttl': 'lease-ttl',
  'split-brain-lease-timeout': 'lease-timeout',
} as const satisfies Partial<Record<DirectiveName, string>>

export function splitBrainSettings(config: DirectiveValues): ParsedSettings {
  const options: Record<string, string> = {}
  for (const [name, option] of Object.entries(OPTIONS)) {
    if (config.differsFromDefault(findDirective(name)!)) options[option] = config.get([name])[1]!
  }
  const [evictMs, deadMs] = [config.number('evict-timeout'), config.number('dead-timeout')]
  const unstable = config.text('split-brain-down-all-when-unstable')
  if (evictMs > 0) options['stable-after'] = String(evictMs - deadMs)
  options['down-all-when-unstable'] = unstable === 'auto' ? (evictMs === 0 ? 'on' : 'off') : unstable
  const parsed = parseSplitBrain(options)
  const errors = 'errors' in parsed ? parsed.errors.map(withDirectiveNames) : []
  const strategy = config.text('split-brain-strategy')
  const hasLease = config.list('split-brain-lease').length > 0
  if (strategy === 'lease-majority' && !hasLease) errors.push('split-brain-lease: required by lease-majority')
  if (strategy !== 'lease-majority' && hasLease) {
    errors.push(`split-brain-lease: applies to lease-majority, not to ${strategy}`)
  }
  return errors.length > 0 ? { errors } : parsed
}

function withDirectiveNames(error: string): string {
  let message = error
  for (const [name, option] of Object.entries(OPTIONS)) {
    message = message.replace(new RegExp(`(?<![\\w-])${option}(?![\\w-]| =)`, 'g'), name)
  }
  return message.replace('stable-after', 'evict-timeout minus dead-timeout')
}

/**
 * Describes which side survives a partition, for the startup log. Every strategy preserves acknowledged writes: removed
 * nodes rejoin with their data, and a slot is not served until enough of its former owners have replied
 * (replication/recovery/recovery-quorum.ts).
 */
const SURVIVORS: Readonly<Record<SplitBrainSettings['strategy'], string>> = {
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
  const strategy = config.text('split-brain-strategy') as SplitBrainSettings['strategy']
  return `in a partition ${SURVIVORS[strategy]}; acknowledged writes are kept`
}
