/** Messages about a mesh's placement, shared by the log, the web page, `status` and `doctor`. */
import { formatList } from './operator-log.ts'

/** The mode that a mesh is in. The switch to sharded mode is immediate, but the way back must first merge the shards. */
export const PLACEMENT_PHASES = ['single-primary', 'sharded', 'switching-to-single-primary'] as const

export interface PlacementFacts {
  /** The mode that an operator has chosen. */
  readonly mode: string
  readonly phase: (typeof PLACEMENT_PHASES)[number]
  /** The name of the primary of all keys, or null if there is none. */
  readonly primary: string | null
  /** Data nodes that hold no keys because the mesh is in single-primary mode. */
  readonly standbys: readonly string[]
}

const PHASE_TEXTS = {
  sharded: 'The keys are sharded across all nodes. A transaction or script needs its keys in one slot.',
  'switching-to-single-primary': 'The mesh is switching to single-primary mode.',
}

export const SHARDING_ADVICE =
  'To share the keys and the load among all nodes, read docs/operations/sharding.md, and run hypercache placement sharded.'

/** What an operator is told on requesting each mode. */
export const SWITCH_WARNINGS = {
  sharded:
    'In sharded mode, transactions, scripts, blocking commands and writes such as RENAME, LMOVE and SUNIONSTORE fail with ' +
    'CROSSSLOT unless their keys share a slot. That includes BullMQ flows across queues. MSET, DEL and flushes are no longer atomic, ' +
    'a pipeline keeps its order only for each key, and SWAPDB is refused. To go back, run hypercache placement single-primary.',
  'single-primary':
    'In single-primary mode, one node runs all commands, and its memory must hold all keys. Nodes beyond the replication factor ' +
    'stand by. To go back, run hypercache placement sharded.',
}

export function placementText(status: PlacementFacts): { text: string; advice: string } {
  const { mode, phase, primary, standbys } = status
  if (phase !== 'single-primary') return { text: PHASE_TEXTS[phase], advice: '' }
  const singlePrimaryText =
    primary === null
      ? 'The mesh is in single-primary mode.'
      : `The mesh is in single-primary mode, and ${primary} is the primary.`
  if (standbys.length === 0) return { text: singlePrimaryText, advice: '' }
  const text = `${singlePrimaryText} ${formatList(standbys)} ${standbys.length === 1 ? 'stands' : 'stand'} by`
  if (mode === 'sharded')
    return { text: `${text} until all members respond. Then the mesh switches to sharded mode.`, advice: '' }
  return { text: `${text}.`, advice: SHARDING_ADVICE }
}

export function placementMismatch(name: string, own: string, mode: string): string {
  return `${name} has the directive placement ${own}, but the placement of the mesh is ${mode}`
}

export function tooLargeForPlacement(
  bytes: number,
  nodes: readonly { name: string; missingBytes: number }[],
): string {
  const megabytes = (count: number): string => `${Math.ceil(count / 2 ** 20)} MB`
  const shortfalls = nodes.map(({ missingBytes, name }) => `${name} lacks ${megabytes(missingBytes)}`)
  return `the whole dataset takes ${megabytes(bytes)}, and ${formatList(shortfalls)}: raise maxmemory, or remove keys`
}
