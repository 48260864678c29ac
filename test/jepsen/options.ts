/*
 * The options of a run, and their command-line flags.
 */
import { parseArgs } from 'node:util'
import { integerOf } from '../support/integer-flag.ts'
import { PLACEMENTS, type Placement } from '../support/mesh-processes.ts'
import { seedOfRun } from '../support/prng.ts'

export interface Options {
  /** For how long faults are injected. */
  readonly seconds: number
  readonly nodeCount: number
  readonly placement: Placement
  readonly isPersistent: boolean
  /** The clients give up the guarantees that the checker expects. */
  readonly isWeak: boolean
  /** The transactions per second of all clients together, while none of them has to wait. */
  readonly rate: number
  readonly seed: number
  readonly outDirectory: string
}

export const HELP = `Usage: npm run jepsen -- [options]

Starts a mesh on this machine, runs transactions while it crashes, pauses and partitions the nodes,
and checks that the history is strictly serializable. See docs/internals/jepsen.md.

  --seconds N       how long to inject faults (default: 60)
  --nodes N         the number of nodes, at least 3 (default: 3, or 5 if sharded)
  --placement MODE  single-primary or sharded (default: single-primary)
  --appendonly      enable persistence, and also kill all nodes at once
  --weak            write at level ONE and read from replicas; this run is expected to fail
  --rate N          the limit on transactions per second (default: 200)
  --seed N          selects the faults and the mix of transactions (default: random)
  --out DIR         where to write the results (default: a new directory in dist/jepsen)
  --help            print this text

Exits with 0 if the run passed, 1 if it failed, and 2 if an option is invalid.`

/** Throws if a flag is invalid. */
export function parseOptions(args: readonly string[]): Options | 'help' {
  const { values: flags } = parseArgs({
    args: [...args],
    options: {
      seconds: { type: 'string', default: '60' },
      nodes: { type: 'string' },
      placement: { type: 'string', default: 'single-primary' },
      appendonly: { type: 'boolean', default: false },
      weak: { type: 'boolean', default: false },
      rate: { type: 'string', default: '200' },
      seed: { type: 'string', default: String(seedOfRun()) },
      out: { type: 'string' },
      help: { type: 'boolean', default: false },
    },
  })
  if (flags.help) return 'help'
  const placement = PLACEMENTS.find((name) => name === flags.placement)
  if (placement === undefined) throw new Error(`--placement must be ${PLACEMENTS.join(' or ')}`)
  const seed = integerOf('seed', flags.seed, 0)
  const now = new Date().toISOString().slice(0, 19).replaceAll(':', '')
  return {
    seconds: integerOf('seconds', flags.seconds, 1),
    // With three nodes, every node has every slot, and no data would move between them.
    nodeCount: integerOf('nodes', flags.nodes ?? (placement === 'sharded' ? '5' : '3'), 3),
    placement,
    isPersistent: flags.appendonly,
    isWeak: flags.weak,
    rate: integerOf('rate', flags.rate, 1),
    seed,
    outDirectory: flags.out ?? `dist/jepsen/${now}-${seed}`,
  }
}

/** The flags that repeat a run. */
export function formatOptions(options: Options): string {
  const { isPersistent, isWeak, nodeCount, placement, rate, seconds, seed } = options
  return [
    `--seconds ${seconds} --nodes ${nodeCount} --placement ${placement}`,
    ...(isPersistent ? ['--appendonly'] : []),
    ...(isWeak ? ['--weak'] : []),
    `--rate ${rate} --seed ${seed}`,
  ].join(' ')
}
