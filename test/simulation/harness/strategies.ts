/*
 * The directives that configure each split-brain strategy for a simulated mesh of a given size.
 */
import { BUS_PORT } from './data-node.ts'

export interface SimulatedStrategy {
  directives(size: number): Readonly<Record<string, string>>
}

function majorityOf(size: number): string {
  return String(Math.floor(size / 2) + 1)
}

export const SIMULATED_STRATEGIES = {
  'keep-majority': { directives: () => ({}) },
  'keep-oldest': { directives: () => ({}) },
  'keep-referee': { directives: () => ({ 'split-brain-referee': `10.0.0.1:${BUS_PORT}` }) },
  'static-quorum': { directives: (size) => ({ 'split-brain-quorum-size': majorityOf(size) }) },
  'lease-majority': { directives: () => ({ 'split-brain-lease': 'http://etcd:2379' }) },
  'role-weighted-quorum': {
    directives: (size) => ({
      roles: 'voter',
      'split-brain-role-weights': 'voter=1',
      'split-brain-min-weight': majorityOf(size),
    }),
  },
  'down-all': { directives: () => ({}) },
  none: { directives: () => ({}) },
} as const satisfies Record<string, SimulatedStrategy>

export type SimulatedStrategyName = keyof typeof SIMULATED_STRATEGIES

export function isSimulatedStrategy(name: string | undefined): name is SimulatedStrategyName {
  return name !== undefined && Object.hasOwn(SIMULATED_STRATEGIES, name)
}

export function directivesFor(name: SimulatedStrategyName, size: number): Readonly<Record<string, string>> {
  return { 'split-brain-strategy': name, ...SIMULATED_STRATEGIES[name].directives(size) }
}
