/**
 * Tells the operator whether the mesh survives the loss of any one host, zone or data center. The answer does not affect
 * the mesh health: a layout does not heal, so rolling updates that wait for `ok` would wait forever.
 */
import type { Config } from '../../config/index.ts'
import { isLoopbackHost } from '../../redis/session/announced-address.ts'
import { DOMAIN_KINDS, type FailureDomain } from '../../redis/session/mesh-interface.ts'
import { readSeed } from '../../transport/seed-names.ts'
import type { FaultTolerance, HealthProblem, Overview } from './reports.ts'

type Health = Pick<Overview, 'state' | 'problems' | 'nodes'>
type Verdict = Omit<FaultTolerance, 'domain'>

export function faultToleranceOf(
  all: readonly FailureDomain[],
  health: Health,
  config: Config,
): FaultTolerance[] {
  if (health.state === 'down') return []
  const strategy = config.text('split-brain-strategy')
  const isDevelopment = isDevelopmentMesh(all, config)
  return DOMAIN_KINDS.flatMap((domain) => {
    const domains = all.filter(({ kind }) => kind === domain)
    if (domains.length === 0) return []
    const verdict = outageVerdict(domains, strategy) ?? survivalVerdict(domains, health, strategy)
    // A single zone or data center is a common choice, whereas two suggest that one is meant to survive the other.
    const isIntended = isDevelopment || (domain !== 'host' && domains.length === 1)
    return { domain, ...verdict, ...(isIntended && { advice: '' }) }
  })
}

/** Nodes that find each other over loopback may still advertise the address of a network interface. */
function isDevelopmentMesh(domains: readonly FailureDomain[], config: Config): boolean {
  const hosts = domains.filter(({ kind }) => kind === 'host')
  const areSeedsLocal = config.list('seeds').every((seed) => isLoopbackHost(readSeed(seed, 0).host))
  return hosts.length === 1 && (areSeedsLocal || isLoopbackHost(hosts[0]!.name))
}

function outageVerdict(domains: readonly FailureDomain[], strategy: string): Verdict | undefined {
  const critical = domains.filter(({ outageCause }) => outageCause !== undefined)
  if (critical.length === 0) return undefined
  const { kind, name, outageCause } = critical[0]!
  const spread = `Spread the data nodes evenly across at least three ${kind}s`
  if (domains.length === 1)
    return {
      survivesLoss: false,
      text: `All data nodes share the ${kind} ${name}, and stop if it fails.`,
      advice: `${spread}. If different machines advertise one address, give each a role host-NAME.`,
    }
  const [reason, advice] = {
    quorum: ['keys would lose their quorum', `${spread}, with a replication factor of at least 3.`],
    'split-brain': [
      `the split-brain strategy ${strategy} would stop the remaining nodes`,
      `${spread}, and check the split-brain directives.`,
    ],
  }[outageCause!]
  const total =
    critical.length > 1 ? ` It depends on ${critical.length} of its ${domains.length} ${kind}s.` : ''
  const text = `The mesh would not survive the loss of ${kind} ${name}: ${reason}.${total}`
  return { survivesLoss: false, text, advice: advice! }
}

function survivalVerdict(
  domains: readonly FailureDomain[],
  { nodes, problems }: Health,
  strategy: string,
): Verdict {
  const { kind } = domains[0]!
  const areAllServing = nodes.every(({ state, stats }) => state === 'serving' && stats !== null)
  const areCopiesSpread = domains.every(({ isDispensableNow }) => isDispensableNow)
  if (!areAllServing || !areCopiesSpread || problems.some(mayReduceRedundancy))
    return {
      survivesLoss: null,
      text: `Until it has recovered, the mesh may not survive the loss of a ${kind}.`,
      advice: '',
    }
  const condition = strategy === 'lease-majority' ? ', if the lease service does too' : ''
  const text = `The mesh survives the loss of any one of its ${domains.length} ${kind}s${condition}.`
  return { survivesLoss: true, text, advice: '' }
}

/** The prediction assumes complete copies, working disks, direct links and the same strategy on all nodes. */
function mayReduceRedundancy({ check, level }: HealthProblem): boolean {
  return check === 'settings' ? level === 'problem' : ['keys', 'disk', 'ports'].includes(check)
}
