/**
 * OBJECT and its subcommands, which inspect a value's metadata without counting as an access to the key.
 */
import { valueTypeOf } from '../../../store/entry-codec.ts'
import { idleSeconds, lfuCounter, lruClock } from '../../../store/eviction/access.ts'
import type { Call } from '../call.ts'
import { type Command, LOADING, READONLY, STALE } from '../command.ts'
import { writeHelp } from '../help-lines.ts'
import { keyAt } from '../key-specs.ts'
import { findNoTouchNoNotify } from './no-touch-lookup.ts'

const SHARED_INTEGERS = 10_000
const SHARED_COUNT = 2147483647
const POLICY_SWITCH_NOTE =
  'Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.'

const HELP: readonly string[] = [
  'ENCODING <key>',
  '    Return the kind of internal representation used in order to store the value',
  '    associated with a <key>.',
  'FREQ <key>',
  '    Return the access frequency index of the <key>. The returned integer is',
  '    proportional to the logarithm of the recent access frequency of the key.',
  'IDLETIME <key>',
  '    Return the idle time of the <key>, that is the approximated number of',
  '    seconds elapsed since the last access to the key.',
  'REFCOUNT <key>',
  '    Return the number of references of the value associated with the specified',
  '    <key>.',
]

function help(call: Call): void {
  writeHelp(call.reply, 'OBJECT', HELP)
}

function encoding(call: Call): void {
  const ref = find(call)
  if (ref !== 0) call.reply.bulkText(valueTypeOf(call.space, ref).encoding(call.space, ref))
}

/** Redis shares one object for each integer below 10000, unless LRU or LFU needs an access time per value. */
function referenceCount(call: Call): void {
  const ref = find(call)
  if (ref === 0) return
  const { space, node } = call
  const usesAccess = /l[rf]u$/.test(policyOf(call)) && node.config.number('maxmemory') !== 0
  const isInteger = !usesAccess && valueTypeOf(space, ref).encoding(space, ref) === 'int'
  call.reply.integer(isInteger && isShared(call, ref) ? SHARED_COUNT : 1)
}

function isShared(call: Call, ref: number): boolean {
  const entries = call.space.entries
  const start = entries.valueStart(ref)
  const value = Number(entries.valueBuffer(ref).toString('latin1', start, start + entries.valueLength(ref)))
  return value >= 0 && value < SHARED_INTEGERS
}

function idleTime(call: Call): void {
  const ref = find(call)
  if (ref === 0) return
  if (policyOf(call).endsWith('lfu')) {
    call.reply.error(`ERR An LFU maxmemory policy is selected, idle time not tracked. ${POLICY_SWITCH_NOTE}`)
    return
  }
  call.reply.integer(idleSeconds(call.space.entries.accessOf(ref), lruClock(call.nowMs)))
}

function frequency(call: Call): void {
  const ref = find(call)
  if (ref === 0) return
  if (!policyOf(call).endsWith('lfu')) {
    call.reply.error(
      `ERR An LFU maxmemory policy is not selected, access frequency not tracked. ${POLICY_SWITCH_NOTE}`,
    )
    return
  }
  const decayMinutes = call.node.config.number('lfu-decay-time')
  call.reply.integer(lfuCounter(call.space.entries.accessOf(ref), call.nowMs, decayMinutes))
}

/** Returns the key's entry. Writes nil and returns 0 if it does not exist. */
function find(call: Call): number {
  const ref = findNoTouchNoNotify(call, 2)
  if (ref === 0) call.reply.nil()
  return ref
}

function policyOf(call: Call): string {
  return call.node.config.text('maxmemory-policy')
}

const COMMON = {
  arity: 3,
  flags: READONLY,
  group: 'generic',
  categories: ['keyspace'],
  complexity: 'O(1)',
  syntax: 'key',
} as const

export const objectCommand: Command = {
  name: 'object',
  arity: -2,
  flags: 0,
  group: 'generic',
  since: '2.2.3',
  complexity: 'Depends on subcommand',
  summary: 'Returns internal properties of a value',
  syntax: '',
  subcommands: [
    {
      ...COMMON,
      name: 'encoding',
      keySpecs: [keyAt(2, 'RO')],
      run: encoding,
      tips: ['nondeterministic_output'],
      since: '2.2.3',
      summary: 'Returns the encoding of a value',
    },
    {
      ...COMMON,
      name: 'refcount',
      keySpecs: [keyAt(2, 'RO')],
      run: referenceCount,
      tips: ['nondeterministic_output'],
      since: '2.2.3',
      summary: 'Returns the number of references to a value',
    },
    {
      ...COMMON,
      name: 'idletime',
      keySpecs: [keyAt(2, 'RO')],
      run: idleTime,
      tips: ['nondeterministic_output'],
      since: '2.2.3',
      summary: 'Returns the number of seconds since a key was last accessed',
    },
    {
      ...COMMON,
      name: 'freq',
      keySpecs: [keyAt(2, 'RO')],
      run: frequency,
      tips: ['nondeterministic_output'],
      since: '4.0.0',
      summary: 'Returns the logarithmic access frequency counter of a key',
    },
    {
      name: 'help',
      arity: 2,
      flags: LOADING | STALE,
      group: 'generic',
      categories: ['keyspace'],
      serve: help,
      since: '6.2.0',
      complexity: 'O(1)',
      summary: 'Lists the subcommands of OBJECT',
      syntax: '',
    },
  ],
}
