/**
 * Parses split-brain resolver options into settings or a list of errors.
 *
 * Options use Pekko's names. An option that the chosen strategy does not use is an error: an operator who sets
 * quorum-size with keep-majority would be relying on protection that does not exist.
 */
import { ROLE_BYTES_MAX } from '../member.ts'
import { isAddress, isName } from '../messages.ts'
import { ATOMR_DEFAULTS, PEKKO_DEFAULTS, type RuleSet, type SplitBrainSettings } from './settings.ts'
import { findStrategy, type OptionName, STRATEGIES, STRATEGY_NAMES } from './strategies.ts'

export type SplitBrainOptions = Readonly<Record<string, unknown>>

export type ParsedSettings =
  | { readonly settings: SplitBrainSettings }
  | { readonly errors: readonly string[] }

type CommonName = 'active-strategy' | 'compat' | 'stable-after' | 'down-all-when-unstable'

export interface OptionSpec {
  readonly name: OptionName | CommonName
  readonly expects: string
  readonly summary: string
  /** Undefined if the value is invalid. */
  read(value: unknown): Partial<SplitBrainSettings> | undefined
}

const DURATION_MS_MAX = 24 * 3600 * 1000
const QUORUM_SIZE_MAX = 100_000
const ROLE_WEIGHT_MAX = 1_000_000
const ROLE_WEIGHTS_COUNT_MAX = 64

const EXPECTS_DURATION = 'a duration such as 20s, 500ms or 2m, or a number of milliseconds, at most a day'
const EXPECTS_COUNT = `an integer from 1 to ${QUORUM_SIZE_MAX}`

export const OPTIONS: readonly OptionSpec[] = [
  {
    name: 'active-strategy',
    expects: `one of ${STRATEGY_NAMES.join(', ')}`,
    summary: 'The strategy that decides which side of a partition survives.',
    read: (value) => toSetting('strategy', typeof value === 'string' ? findStrategy(value)?.name : undefined),
  },
  {
    name: 'compat',
    expects: 'pekko or atomr',
    summary: 'The library whose rules the strategies follow.',
    read: (value) => toSetting('compat', value === 'pekko' || value === 'atomr' ? value : undefined),
  },
  {
    name: 'stable-after',
    expects: EXPECTS_DURATION,
    summary:
      'How long membership and reachability must be stable before a decision. Longer than any network interruption that ' +
      'the mesh should ride out; by default 7 s for 5 members up to 30 s for 1,000 (20 s with atomr).',
    read: (value) => toSetting('stableAfterMs', durationOf(value)),
  },
  {
    name: 'down-all-when-unstable',
    expects: `on, off, or ${EXPECTS_DURATION}`,
    summary:
      'Down all members when reachability is still changing this long after stable-after; on: 3/4 of stable-after, at least 4 s.',
    read: (value) => toSetting('downAllWhenUnstableMs', unstableLimitOf(value)),
  },
  {
    name: 'role',
    expects: 'the name of a role, or empty for all',
    summary: 'Only members with this role are counted.',
    read: (value) => (value === '' ? {} : toSetting('role', isRole(value) ? (value as string) : undefined)),
  },
  {
    name: 'quorum-size',
    expects: EXPECTS_COUNT,
    summary:
      'The minimum number of members a side needs to survive; more than half of the largest size the mesh will have.',
    read: (value) => toSetting('quorumSize', parseInteger(value, 1, QUORUM_SIZE_MAX)),
  },
  {
    name: 'down-if-alone',
    expects: 'on or off',
    summary: 'An oldest member that is cut off from all others goes down.',
    read: (value) => toSetting('downIfAlone', flagOf(value)),
  },
  {
    name: 'referee',
    expects: 'an address host:port',
    summary: 'The member whose side survives.',
    read: (value) => toSetting('referee', isAddress(value) ? (value as string) : undefined),
  },
  {
    name: 'down-all-if-less-than',
    expects: EXPECTS_COUNT,
    summary: "The referee's side also goes down if it has fewer members than this.",
    read: (value) => toSetting('downAllIfLessThan', parseInteger(value, 1, QUORUM_SIZE_MAX)),
  },
  {
    name: 'role-weights',
    expects: `role=weight,... or an object, at most ${ROLE_WEIGHTS_COUNT_MAX} roles, weights 0 to ${ROLE_WEIGHT_MAX}`,
    summary: 'The weight of each role; a member has the weight of its heaviest role.',
    read: (value) => toSetting('roleWeights', weightsOf(value)),
  },
  {
    name: 'min-weight',
    expects: 'an integer of at least 1',
    summary: 'The minimum weight a side needs to survive; more than half of the total.',
    read: (value) => toSetting('minWeight', parseInteger(value, 1, ROLE_WEIGHT_MAX * QUORUM_SIZE_MAX)),
  },
  {
    name: 'acquire-lease-delay-for-minority',
    expects: EXPECTS_DURATION,
    summary: 'How long the smaller side waits before it requests the lease.',
    read: (value) => toSetting('minorityDelayMs', durationOf(value)),
  },
  {
    name: 'release-after',
    expects: EXPECTS_DURATION,
    summary: 'How long the lease is kept after the downed members were removed.',
    read: (value) => toSetting('releaseAfterMs', durationOf(value)),
  },
  {
    name: 'lease-ttl',
    expects: EXPECTS_DURATION,
    summary: 'How long a lease stays valid after its holder has failed; longer than the slowest decision.',
    read: (value) => toSetting('leaseTtlMs', durationOf(value)),
  },
  {
    name: 'lease-timeout',
    expects: EXPECTS_DURATION,
    summary: 'A lease that is not granted within this time counts as denied.',
    read: (value) => toSetting('leaseReplyMsMax', durationOf(value)),
  },
  {
    name: 'lease-acquired',
    expects: 'on or off',
    summary: "atomr's fixed result for a tie, in place of a lease.",
    read: (value) => toSetting('isLeaseAcquired', flagOf(value)),
  },
]

const COMMON: readonly string[] = ['active-strategy', 'compat', 'stable-after', 'down-all-when-unstable']

export function parseSplitBrain(options: SplitBrainOptions): ParsedSettings {
  const errors: string[] = []
  const ruleSet: RuleSet = options.compat === 'atomr' ? 'atomr' : 'pekko'
  let settings: SplitBrainSettings = ruleSet === 'atomr' ? ATOMR_DEFAULTS : PEKKO_DEFAULTS
  for (const [name, value] of Object.entries(options)) {
    const spec = OPTIONS.find((candidate) => candidate.name === name)
    const read = spec?.read(value)
    if (spec === undefined) errors.push(`${name}: unknown option; valid options are ${optionNames()}`)
    else if (read === undefined) errors.push(`${name}: expected ${spec.expects}, got ${show(value)}`)
    else settings = { ...settings, ...read }
  }
  if (errors.length === 0) errors.push(...mismatches(settings, options))
  return errors.length > 0 ? { errors } : { settings }
}

/** Reports options that are individually valid but inconsistent with each other. */
function mismatches(settings: SplitBrainSettings, options: SplitBrainOptions): readonly string[] {
  const errors: string[] = []
  const { strategy, compat } = settings
  const spec = findStrategy(strategy)!
  for (const name of Object.keys(options)) {
    if (COMMON.includes(name) || spec.options.some((candidate) => candidate === name)) continue
    const owners = STRATEGIES.filter((candidate) => candidate.options.some((option) => option === name))
    errors.push(
      `${name}: applies to ${owners.map((candidate) => candidate.name).join(', ')}, not to ${strategy}`,
    )
  }
  for (const name of spec.required) {
    const hasDefault = name === 'quorum-size' && compat === 'atomr'
    if (options[name] === undefined && !hasDefault) errors.push(`${name}: required by ${strategy}`)
  }
  if (compat === 'atomr' && settings.role !== undefined) {
    errors.push("role: atomr's rules count members of every role")
  }
  if (compat === 'pekko' && settings.isLeaseAcquired !== undefined) {
    errors.push("lease-acquired: applies only to atomr's rules; Pekko's rules acquire a real lease")
  }
  const decisionTimeMs = (settings.stableAfterMs ?? 0) + settings.minorityDelayMs + settings.leaseReplyMsMax
  if (strategy === 'lease-majority' && settings.leaseTtlMs <= decisionTimeMs) {
    errors.push(
      `lease-ttl: ${settings.leaseTtlMs} ms must be longer than stable-after, ` +
        `acquire-lease-delay-for-minority and lease-timeout together, ${decisionTimeMs} ms`,
    )
  }
  return errors
}

function toSetting<K extends keyof SplitBrainSettings>(
  key: K,
  value: SplitBrainSettings[K] | undefined,
): Partial<SplitBrainSettings> | undefined {
  return value === undefined ? undefined : ({ [key]: value } as unknown as Partial<SplitBrainSettings>)
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }

function durationOf(value: unknown): number | undefined {
  const match = typeof value === 'string' ? /^(\d{1,9}) ?(ms|s|m|h)?$/.exec(value.trim()) : null
  const ms = match === null ? value : Number(match[1]) * UNIT_MS[match[2] ?? 'ms']!
  return parseInteger(ms, 0, DURATION_MS_MAX)
}

function unstableLimitOf(value: unknown): number | 'derived' | undefined {
  const flag = flagOf(value)
  if (flag !== undefined) return flag ? 'derived' : 0
  const ms = durationOf(value)
  return ms === 0 ? undefined : ms
}

function parseInteger(value: unknown, min: number, max: number): number | undefined {
  const number = typeof value === 'string' && /^\d{1,15}$/.test(value) ? Number(value) : value
  if (typeof number !== 'number' || !Number.isSafeInteger(number)) return undefined
  return number >= min && number <= max ? number : undefined
}

function flagOf(value: unknown): boolean | undefined {
  if (value === true || value === 'on' || value === 'yes' || value === 'true') return true
  return value === false || value === 'off' || value === 'no' || value === 'false' ? false : undefined
}

const isRole = isName(ROLE_BYTES_MAX)

function weightsOf(value: unknown): ReadonlyMap<string, number> | undefined {
  const pairs = pairsOf(value)
  if (pairs === undefined || pairs.length === 0 || pairs.length > ROLE_WEIGHTS_COUNT_MAX) return undefined
  const weights = new Map<string, number>()
  for (const [role, given] of pairs) {
    const weight = parseInteger(given, 0, ROLE_WEIGHT_MAX)
    if (weight === undefined || !isRole(role) || weights.has(role)) return undefined
    weights.set(role, weight)
  }
  return weights
}

function pairsOf(value: unknown): readonly (readonly [string, unknown])[] | undefined {
  if (value instanceof Map) return [...value] as [string, unknown][]
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return Object.entries(value)
  if (typeof value !== 'string') return undefined
  return value.split(',').map((pair) => {
    const split = pair.lastIndexOf('=')
    return [pair.slice(0, Math.max(split, 0)).trim(), pair.slice(split + 1).trim()] as const
  })
}

function optionNames(): string {
  return OPTIONS.map((spec) => spec.name).join(', ')
}

function show(value: unknown): string {
  return typeof value === 'string' ? `'${value.slice(0, 60)}'` : String(value).slice(0, 60)
}
