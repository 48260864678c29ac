/*
 * Samples a node's memory, open handles and queue lengths for the soak test.
 *
 * It uses only what an operator could (INFO, CLUSTER LINKS, /proc). Requests have a timeout, because the node may be
 * frozen or down; in that case there is no sample.
 */
import { readdirSync, readFileSync } from 'node:fs'
import type { MeshMember } from '../../support/mesh-processes.ts'
import type { Reply } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import type { Sample } from './samples.ts'
import { pause } from './workload.ts'

const REPLY_TIMEOUT_MS = 1000
/** Time for V8's background threads to return pages to the OS after a GC. */
const PAGE_RELEASE_MS = 300
/** Patterns for the INFO fields that report queue lengths. */
const QUEUE_FIELDS = [
  // mesh_hints_queued is a cumulative counter. The length of the hint queue is hinted_keys.
  'mesh_(?!hints_)\\w*_(?:parked|queued|pending|in_flight|held)',
  'mesh_blocked_requests_\\w+',
  'blocked_clients',
  'connected_clients',
]
const GAUGE = new RegExp(`^(${QUEUE_FIELDS.join('|')}):(\\d+)\\r?$`, 'gm')
/** Matches the INFO lines that report resource limits. */
const LIMITED = /^mesh_limit_(\w+):used=(\d+),max=(\d+),exceeded=(\d+)\r?$/gm

/** Returns undefined if the node does not reply in time. With `isAfterGc`, forces a GC first. */
export async function sampleNode(member: MeshMember, isAfterGc = false): Promise<Sample | undefined> {
  if (!member.isRunning) return undefined
  const { server } = member
  let client: RespSocket | undefined
  try {
    client = await member.connect()
    if (isAfterGc) client.command('MEMORY', 'PURGE')
    client.command('INFO', 'everything')
    client.command('CLUSTER', 'LINKS')
    client.command('MESH', 'HINTS')
    const replies = await client.take(isAfterGc ? 4 : 3, REPLY_TIMEOUT_MS)
    const [info, links, hints] = isAfterGc ? replies.slice(1) : replies
    if (info === undefined || links === undefined || hints === undefined) return undefined
    if (isAfterGc) await pause(PAGE_RELEASE_MS)
    const text = String(info.value)
    const gauges = new Map([...text.matchAll(GAUGE)].map((hit) => [hit[1]!, Number(hit[2])] as const))
    gauges.set('link_bytes_queued', sumOf(links, 'send-buffer-used'))
    gauges.set('hinted_keys', sumOf(hints, 'count'))
    const limits = new Map(
      [...text.matchAll(LIMITED)].map(([_, name, used, max, exceeded]) => {
        return [name!, { used: Number(used), max: Number(max), exceeded: Number(exceeded) }] as const
      }),
    )
    const handles = readdirSync(`/proc/${server.pid}/fd`).length
    const processId = `${member.name}/${server.pid}`
    const bytes = { ...systemBytesOf(server.pid), ...reportedBytesOf(text) }
    return { processId, atMs: performance.now(), isAfterGc, bytes, handles, gauges, limits }
  } catch {
    return undefined
  } finally {
    client?.destroy()
  }
}

/**
 * Memory as reported by the OS. Only `resident` includes file-backed pages, such as the runtime's code. Throws if the
 * process has just exited.
 */
function systemBytesOf(pid: number): Pick<Sample['bytes'], 'resident' | 'anonymous'> {
  const status = readFileSync(`/proc/${pid}/status`, 'latin1')
  const kilobytes = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, 'm').exec(status)![1])
  return { resident: kilobytes('VmRSS') * 1024, anonymous: kilobytes('RssAnon') * 1024 }
}

function reportedBytesOf(info: string): Pick<Sample['bytes'], 'heap' | 'external' | 'store'> {
  const infoField = (name: string): number => Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(info)?.[1])
  return {
    heap: infoField('mem_heap_used'),
    external: infoField('mem_external'),
    store: infoField('used_memory'),
  }
}

/** Sums `field` over a reply whose rows are flat name/value lists. */
function sumOf({ value: rows }: Reply, field: string): number {
  if (typeof rows === 'string') return 0
  let total = 0
  for (const { value: row } of rows) {
    if (typeof row === 'string') continue
    const at = row.findIndex(({ value }) => value === field)
    if (at !== -1) total += Number(row[at + 1]!.value)
  }
  return total
}
