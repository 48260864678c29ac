/*
 * The documented ways to deploy a mesh. Directives are read from the docs and examples/deploy, so the simulator tests
 * the configurations that operators actually copy.
 */
import assert from 'node:assert/strict'
import { readText } from '../../support/repository.ts'

export interface Deployment {
  readonly name: string
  directivesOf(number: number): Readonly<Record<string, string>>
  /** DNS names that resolve to this node while it is running. */
  namesOf(number: number): readonly string[]
  /** A node resolves only the names of nodes in its own zone. By default there is one zone. */
  dnsZoneOf?(number: number): string
  /** Whether a node gets a new address when it restarts. */
  readonly changesAddress: boolean
}

/** Simulated nodes use the addresses from three-machines.md, starting at 10.0.0.1. */
const FIRST_NODE = '10.0.0.1:16379'

function extract(file: string, pattern: RegExp): string {
  const text = pattern.exec(readText(file))?.[1]
  assert.ok(text !== undefined, `${file} has nothing that matches ${pattern}`)
  return text
}

const THREE_MACHINES = {
  seeds: extract('docs/getting-started/three-machines.md', /^seeds (.+)$/m),
  'mesh-secret': 'as in the file that the page names',
}
const SYSTEMD = extract('docs/operations/deployment.md', /hypercache\.conf\nseeds (.+)$/m)
const COMPOSE = extract('examples/deploy/compose.yaml', /HYPERCACHE_SEEDS: (.+)$/m)
const KUBERNETES = extract(
  'examples/deploy/chart/templates/stateful-set.yaml',
  /HYPERCACHE_SEEDS\s+value: (.+)$/m,
).replaceAll('{{ $name }}', 'hypercache')
const FLY = {
  seeds: extract('examples/deploy/fly.toml', /--seeds (\S+)"/).replace('$FLY_APP_NAME', 'my-cache'),
  'bootstrap-expect': extract('examples/deploy/fly.toml', /HYPERCACHE_BOOTSTRAP_EXPECT = "(\d+)"/),
}
const RENDER = extract('docs/operations/deployment.md', /`HYPERCACHE_SEEDS=(dns:[^`]+)`/)

const cache = (number: number): string => `cache-${number + 1}`

export const DEPLOYMENTS = {
  readme: { directivesOf: () => THREE_MACHINES, namesOf: () => [], changesAddress: false },
  /** One node was started alone, and the others were added later. */
  grown: {
    directivesOf: (number) => (number === 0 ? {} : { seeds: FIRST_NODE }),
    namesOf: () => [],
    changesAddress: false,
  },
  systemd: {
    directivesOf: (number) => ({ seeds: SYSTEMD, id: cache(number) }),
    namesOf: (number) => [cache(number)],
    changesAddress: false,
  },
  compose: {
    directivesOf: (number) => ({ seeds: COMPOSE, id: cache(number) }),
    namesOf: (number) => [cache(number)],
    changesAddress: true,
  },
  kubernetes: {
    directivesOf: (number) => ({ seeds: KUBERNETES, id: `hypercache-${number}` }),
    namesOf: (number) => [`hypercache-${number}.hypercache-peers`],
    changesAddress: true,
  },
  fly: {
    directivesOf: (number) => ({ ...FLY, id: `machine-${number}` }),
    namesOf: () => ['my-cache.internal'],
    changesAddress: false,
  },
  render: {
    directivesOf: () => ({ seeds: RENDER }),
    namesOf: (number) => [`${cache(number)}-discovery`],
    changesAddress: true,
  },
} satisfies Record<string, Omit<Deployment, 'name'>>

export type DeploymentName = keyof typeof DEPLOYMENTS

export function deploymentNamed(name: DeploymentName): Deployment {
  return { name, ...DEPLOYMENTS[name] }
}

export function deploymentOf(seed: number): Deployment {
  const names = Object.keys(DEPLOYMENTS) as DeploymentName[]
  return deploymentNamed(names[seed % names.length]!)
}
