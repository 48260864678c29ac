/**
 * MEMORY: per-key usage, a breakdown of the node's memory, and diagnostics.
 */
import { emptyLargePool } from '../../../../resp/index.ts'
import { DATABASE_COUNT, HEADER_BYTES } from '../../../store/entry.ts'
import { dropEmptySegments } from '../../../store/memory/held-memory.ts'
import { ReplyPlaceholder } from '../../session/reply-placeholder.ts'
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../arguments.ts'
import type { Call } from '../call.ts'
import { type Command, LOADING, READONLY, STALE } from '../command.ts'
import { writeHelp } from '../help-lines.ts'
import { keyAt } from '../key-specs.ts'
import { findNoTouchNoNotify } from '../keys/no-touch-lookup.ts'
import { type MemoryStats, memoryStats, ratio } from './memory-stats.ts'

/** Below this size, memory ratios are not meaningful. */
const SMALL_BYTES = 5 * 1024 * 1024
const PEAK_RATIO_MAX = 1.5
const FRAGMENTATION_RATIO_MAX = 1.4
const CLIENT_SHARE_MAX = 0.2

const HELP: readonly string[] = [
  'DOCTOR',
  '    Return memory problems reports.',
  'MALLOC-STATS',
  '    Return internal statistics report from the memory allocator.',
  'PURGE',
  '    Attempt to purge dirty pages for reclamation by the allocator.',
  'STATS',
  '    Return information about the memory usage of the server.',
  'USAGE <key> [SAMPLES <count>]',
  '    Return memory in bytes used by <key> and its value. Nested values are',
  '    sampled up to <count> times (default: 5, 0 means sample all).',
]

/** SAMPLES is checked but not used: the size of every value is known. */
function usage(call: Call): void {
  const { args, reply, space } = call
  for (let i = 3; i < args.count; i += 2) {
    if (!args.is(i, 'SAMPLES') || i + 1 === args.count) {
      reply.error(SYNTAX_ERROR)
      return
    }
    const samples = call.integer(i + 1)
    if (!(samples >= 0)) {
      reply.error(samples < 0 ? SYNTAX_ERROR : NOT_AN_INTEGER)
      return
    }
  }
  const ref = findNoTouchNoNotify(call, 2)
  if (ref === 0) reply.nil()
  else reply.integer(space.entries.bytesOf(ref))
}

function stats(call: Call): void {
  const { reply } = call
  const memory = memoryStats(call.node)
  const before = fieldsBeforeDatabases(call, memory)
  const after = fieldsAfterDatabases(memory)
  const databases: number[] = []
  for (let database = 0; database < DATABASE_COUNT; database++) {
    if (call.space.keyCount[call.space.databaseMap[database]!]! > 0) databases.push(database)
  }
  reply.map(before.length + databases.length + after.length)
  for (const pair of before) writePair(call, pair)
  for (const database of databases) writeDatabase(call, database, memory)
  for (const pair of after) writePair(call, pair)
}

type Pair = readonly [name: string, value: number, isRatio?: boolean]

function fieldsBeforeDatabases(call: Call, memory: MemoryStats): Pair[] {
  return [
    ['peak.allocated', memory.peakBytes],
    ['total.allocated', memory.usedBytes],
    ['startup.allocated', 0],
    ['replication.backlog', 0],
    ['clients.slaves', 0],
    ['clients.normal', memory.clientBytes],
    ['cluster.links', 0],
    ['aof.buffer', 0],
    ['lua.caches', call.node.scripting.cache.bytes],
    ['functions.caches', call.node.scripting.libraries.catalog.bytes],
  ]
}

function fieldsAfterDatabases(memory: MemoryStats): Pair[] {
  const { held, usedBytes, residentBytes, datasetBytes, keyCount } = memory
  return [
    ['overhead.db.hashtable.lut', memory.indexBytes],
    ['overhead.db.hashtable.rehashing', 0],
    ['overhead.total', memory.overheadBytes],
    ['db.dict.rehashing.count', 0],
    ['keys.count', keyCount],
    ['keys.bytes-per-key', Math.floor(ratio(usedBytes, keyCount))],
    ['dataset.bytes', datasetBytes],
    ['dataset.percentage', ratio(datasetBytes, usedBytes) * 100, true],
    ['peak.percentage', ratio(usedBytes, memory.peakBytes) * 100, true],
    ['allocator.allocated', held.allocatedBytes],
    ['allocator.active', held.activeBytes],
    ['allocator.resident', held.residentBytes],
    ['allocator.muzzy', 0],
    ['allocator-fragmentation.ratio', ratio(held.activeBytes, held.allocatedBytes), true],
    ['allocator-fragmentation.bytes', held.activeBytes - held.allocatedBytes],
    ['allocator-rss.ratio', ratio(held.residentBytes, held.activeBytes), true],
    ['allocator-rss.bytes', held.residentBytes - held.activeBytes],
    ['rss-overhead.ratio', ratio(residentBytes, held.residentBytes), true],
    ['rss-overhead.bytes', residentBytes - held.residentBytes],
    ['fragmentation', ratio(residentBytes, usedBytes), true],
    ['fragmentation.bytes', residentBytes - usedBytes],
  ]
}

function writePair(call: Call, [name, value, isRatio]: Pair): void {
  call.reply.bulkText(name)
  if (isRatio === true) call.reply.double(value)
  else call.reply.integer(value)
}

/** All databases share one index; each is charged its share by its number of keys. */
function writeDatabase(call: Call, database: number, memory: MemoryStats): void {
  const { reply, space } = call
  const keys = space.keyCount[space.databaseMap[database]!]!
  const bytesPerKey = HEADER_BYTES + ratio(memory.indexBytes, memory.keyCount)
  reply.bulkText(`db.${database}`)
  reply.map(2)
  writePair(call, ['overhead.hashtable.main', Math.round(keys * bytesPerKey)])
  writePair(call, ['overhead.hashtable.expires', 0])
}

function doctor(call: Call): void {
  const memory = memoryStats(call.node)
  const lines: string[] = []
  if (memory.usedBytes < SMALL_BYTES) lines.push('There is too little data to analyze memory usage.')
  else {
    if (memory.peakBytes / memory.usedBytes > PEAK_RATIO_MAX) {
      lines.push(
        'There was far more data in the past than there is now, so the process may hold memory that it does not need.',
      )
    }
    if (memory.held.activeBytes / memory.held.allocatedBytes > FRAGMENTATION_RATIO_MAX) {
      lines.push(
        'Memory is fragmented: values of many sizes were added and removed. activedefrag compacts it.',
      )
    }
    if (memory.clientBytes > memory.usedBytes * CLIENT_SHARE_MAX) {
      lines.push(
        'Clients that read slowly are using a lot of memory: see CLIENT LIST, and client-output-buffer-limit.',
      )
    }
    if (lines.length === 0) lines.push('No memory problems were found.')
  }
  call.reply.verbatim('txt', `${lines.join('\n')}\n`)
}

function allocatorStats(call: Call): void {
  const { space, node } = call
  const host = node.ports.readProcess()
  const lines = [
    `values: ${space.arena.usedBytes} bytes in cells, ${space.arena.pagesInUse} pages in use`,
    `index: ${space.index.arena.usedBytes} bytes in cells, ${space.index.arena.pagesInUse} pages in use`,
    `outside the arenas: ${space.entries.outsideBytes} bytes`,
    `V8 heap: ${host.heapUsedBytes} of ${host.heapTotalBytes} bytes used`,
    `resident: ${host.residentBytes} bytes`,
  ]
  call.reply.verbatim('txt', `${lines.join('\n')}\n`)
}

/** A shared callback, so that a script calling PURGE in a loop queues only one GC request. */
function noop(): void {}

/**
 * Releases idle store memory and large buffers immediately rather than after a few seconds, and triggers garbage
 * collection.
 */
function purge({ mayBlock, node, reply, session, space }: Call): void {
  dropEmptySegments(space)
  emptyLargePool()
  if (!mayBlock || session.isForwarded) {
    node.ports.collectGarbage(noop)
    return reply.ok()
  }
  const placeholder = new ReplyPlaceholder(session)
  placeholder.hold()
  node.ports.collectGarbage(() => placeholder.fill(Buffer.from('+OK\r\n')))
}

function help(call: Call): void {
  writeHelp(call.reply, 'MEMORY', HELP)
}

const COMMON = {
  flags: 0,
  group: 'server',
  since: '4.0.0',
  arity: 2,
  syntax: '',
  complexity: 'O(1)',
} as const

export const memoryCommand: Command = {
  ...COMMON,
  name: 'memory',
  arity: -2,
  complexity: 'Depends on subcommand',
  summary: 'Returns information about memory',
  subcommands: [
    {
      ...COMMON,
      name: 'doctor',
      serve: doctor,
      tips: ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'],
      summary: 'Reports on problems with memory',
    },
    {
      ...COMMON,
      name: 'malloc-stats',
      serve: allocatorStats,
      tips: ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'],
      summary: 'Returns statistics of the allocators',
    },
    {
      ...COMMON,
      name: 'purge',
      serve: purge,
      tips: ['request_policy:all_shards', 'response_policy:all_succeeded'],
      summary: 'Returns unused memory to the system',
    },
    {
      ...COMMON,
      name: 'stats',
      serve: stats,
      tips: ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'],
      summary: 'Returns a breakdown of memory usage',
    },
    {
      ...COMMON,
      name: 'usage',
      arity: -3,
      flags: READONLY,
      keySpecs: [keyAt(2, 'RO')],
      run: usage,
      syntax: 'key [SAMPLES count]',
      summary: 'Returns the memory usage of a key and its value',
    },
    {
      ...COMMON,
      name: 'help',
      flags: LOADING | STALE,
      serve: help,
      summary: 'Lists the subcommands of MEMORY',
    },
  ],
}
