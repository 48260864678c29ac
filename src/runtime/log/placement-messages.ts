/** Messages about a mesh's placement, shared by the log, the web page, `status` and `doctor`. */
import { formatDuration, formatList } from './operator-log.ts'

/** The mode that a mesh is in. The switch to sharded mode is immediate, but the way back must first merge the shards. */
export const PLACEMENT_PHASES = ['single-primary', 'sharded', 'switching-to-single-primary'] as const

export interface PlacementFacts {
  /** `auto`, or the placement that an operator has chosen. */
  readonly mode: string
  readonly phase: (typeof PLACEMENT_PHASES)[number]
  /** The name of the primary of all keys, or null if there is none. */
  readonly primary: string | null
  /** Data nodes that hold no keys because the mesh is in single-primary mode. */
  readonly standbys: readonly string[]
  /** Time until the automatic switch to sharded mode, or null if none is scheduled. */
  readonly shardingInMs: number | null
  /** Examples of requests that need one primary. */
  readonly requests: readonly string[]
}

const PHASE_TEXTS = {
  sharded: 'The keys are sharded across all nodes. A transaction or script needs its keys in one slot.',
  'switching-to-single-primary': 'The mesh is switching to single-primary mode.',
}

export function placementText(status: PlacementFacts): { text: string; advice: string } {
  const { mode, phase, primary, requests, shardingInMs, standbys } = status
  if (phase !== 'single-primary') return { text: PHASE_TEXTS[phase], advice: '' }
  const singlePrimaryText =
    primary === null
      ? 'The mesh is in single-primary mode.'
      : `The mesh is in single-primary mode, and ${primary} is the primary.`
  if (standbys.length === 0) return { text: singlePrimaryText, advice: '' }
  const text = `${singlePrimaryText} ${formatList(standbys)} ${standbys.length === 1 ? 'stands' : 'stand'} by`
  if (mode === 'single-primary')
    return {
      text: `${text}, because the placement is set to single-primary.`,
      advice: 'To use their memory, run hypercache placement sharded.',
    }
  if (mode === 'sharded')
    return { text: `${text} until all members respond. Then the mesh switches to sharded mode.`, advice: '' }
  if (requests.length > 0)
    return {
      text: `${text}, because clients send requests that need a single primary: ${requests.join('; ')}.`,
      advice:
        'To keep this mode after a restart of all nodes, set the directive placement single-primary. To scale out, give the keys of ' +
        'each such request a common {tag} or a key-groups rule, and run hypercache placement sharded --force.',
    }
  const when =
    shardingInMs === null ? 'some time after its first write' : `in ${formatDuration(shardingInMs)}`
  return {
    text: `${text}. The mesh will shard its keys across all nodes ${when}, unless a request needs a single primary.`,
    advice: 'To decide now, run hypercache placement sharded, or hypercache placement single-primary.',
  }
}

export function placementMismatch(name: string, own: string, mode: string): string {
  return `${name} has the directive placement ${own}, but the placement of the mesh is ${mode}`
}

export function needsOnePrimary(requests: readonly string[]): string {
  return (
    `clients have sent requests that need a single primary: ${requests.join('; ')}. A sharded mesh refuses them, or runs them ` +
    'non-atomically. Give the keys of each a common {tag} or a key-groups rule, then repeat this request with force'
  )
}

export function tooLargeForSinglePrimary(
  bytes: number,
  nodes: readonly { name: string; missingBytes: number }[],
): string {
  const megabytes = (count: number): string => `${Math.ceil(count / 2 ** 20)} MB`
  const shortfalls = nodes.map(({ missingBytes, name }) => `${name} lacks ${megabytes(missingBytes)}`)
  return `the whole dataset takes ${megabytes(bytes)}, and ${formatList(shortfalls)}: raise maxmemory, or remove keys`
}
