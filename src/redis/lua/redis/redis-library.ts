/**
 * The `redis` and `os` tables available to scripts and functions. All calls out of the engine go through `callHost`.
 */
import { createHash } from 'node:crypto'
import { Args, ERROR_PREFIX, formatDouble } from '../../../../resp/index.ts'
import type { Members } from '../runtime/arguments.ts'
import { Abort, raise } from '../runtime/errors.ts'
import { charge, requireStack, step } from '../runtime/limits.ts'
import { byteAt, joined, toNumber, toText } from '../runtime/strings.ts'
import { NONE, type Results, Table, tableWith, type Value } from '../runtime/values.ts'
import { type HostCall, INTERRUPTED, type ScriptHost } from './host.ts'
import { errorLine } from './lua-to-reply.ts'
import { errorTable, replyToLua } from './reply-to-lua.ts'

/**
 * State of the current run. `fingerprint` is a hash of its calls so far, used to check that a replay makes the same
 * calls.
 */
export const connection = {
  host: undefined as ScriptHost | undefined,
  protocol: 'resp2' as HostCall,
  fingerprint: 0,
  isError: false,
}

/** Up to this length a loop is faster than a native copy. */
const LOOP_LENGTH_MAX = 64
const LOGGED_LENGTH_MAX = 1024
const WRONG_ARGUMENTS = 'ERR wrong number or type of arguments'

const request = new Args()
const sharedBuffer = Buffer.allocUnsafeSlow(16_384)

export function raiseError(text: string): never {
  raise(errorTable(`ERR ${text}`, false))
}

/** Fills `request`. Returns an error message if the values are not valid command arguments. */
function encodeRequest(values: Value[]): string | undefined {
  if (values.length === 0) return 'Please specify at least one argument for this redis lib call'
  let length = 0
  for (let i = 0; i < values.length; i++) {
    const value = values[i]
    if (typeof value === 'string') length += value.length
    else if (typeof value !== 'number') return 'Lua redis lib command arguments must be strings or integers'
    else {
      // Redis formats whole numbers as integers, which have no negative zero.
      const text = Number.isNaN(value) ? '-nan' : formatDouble(value === 0 ? 0 : value)
      values[i] = text
      length += text.length
    }
  }
  charge(length)
  const bytes = length <= sharedBuffer.length ? sharedBuffer : Buffer.allocUnsafeSlow(length)
  request.reuse()
  if (request.bytes !== bytes) request.bytes = bytes
  request.requestEnd = length
  let hash = connection.fingerprint
  for (let i = 0, at = 0; i < values.length; i++) {
    const text = `${values[i] as string}`
    const count = text.length
    if (count > LOOP_LENGTH_MAX) bytes.write(text, at, 'latin1')
    else {
      for (let k = 0; k < count; k++) {
        const byte = byteAt(text, k)
        bytes[at + k] = byte
        hash = (Math.imul(hash, 31) + byte) | 0
      }
    }
    // Long arguments contribute only their length to the fingerprint.
    hash = (Math.imul(hash, 31) + count) | 0
    request.push(at, at + count)
    at += count
  }
  connection.fingerprint = hash | 0
  return undefined
}

/** Returns the reply, and sets `connection.isError`. */
function callHost(kind: HostCall, values: Value[]): Value {
  const host = connection.host!
  const error = encodeRequest(values)
  connection.isError = true
  if (error !== undefined) return errorTable(`ERR ${error}`, false)
  requireStack()
  const start = host.call(kind, request, connection.fingerprint)
  if (request.bytes !== sharedBuffer) request.clear()
  if (start === INTERRUPTED) throw new Abort(host.interruption()!)
  const { bytes, length } = host.replies
  connection.isError = bytes[start] === ERROR_PREFIX
  return replyToLua(bytes, start, length)
}

function call(...args: Value[]): Value {
  const reply = callHost(connection.protocol, args)
  return connection.isError ? raise(reply) : reply
}

function log(...args: Value[]): Results {
  if (args.length < 2) raiseError('redis.log() requires two arguments or more.')
  const level = Math.trunc(toNumber(args[0]) ?? raiseError('First argument must be a number (log level).'))
  if (!(level >= 0 && level <= 3)) raiseError('Invalid log level.')
  const parts = args.slice(1).flatMap((value) => toText(value)?.slice(0, LOGGED_LENGTH_MAX) ?? [])
  callHost('log', [level, parts.join(' ').slice(0, LOGGED_LENGTH_MAX)])
  return NONE
}

function errorReply(...args: Value[]): Table {
  if (args.length !== 1 || typeof args[0] !== 'string') return errorTable(WRONG_ARGUMENTS, false)
  const text = errorLine(args[0].startsWith('-') ? args[0].slice(1) : args[0])
  return errorTable(text.includes(' ') ? text : joined('ERR ', text), false)
}

function sha1hex(...args: Value[]): string {
  if (args.length !== 1) raiseError('wrong number of arguments')
  const text = toText(args[0]) ?? ''
  step(50 + (text.length >> 3))
  return createHash('sha1').update(text, 'latin1').digest('hex')
}

function setresp(...args: Value[]): Results {
  if (args.length !== 1) raiseError('redis.setresp() requires one argument.')
  const version = Math.trunc(toNumber(args[0]) ?? 0)
  if (version !== 2 && version !== 3) raiseError('RESP version must be 2 or 3.')
  connection.protocol = version === 2 ? 'resp2' : 'resp3'
  return NONE
}

/** Only checks its argument. Every write is replicated: repair would copy it to the other owners anyway. */
function setRepl(...args: Value[]): Results {
  if (args.length !== 1) raiseError('redis.set_repl() requires one argument.')
  if (((toNumber(args[0]) ?? 0) & ~3) !== 0)
    raiseError('Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.')
  return NONE
}

function aclCheckCommand(...args: Value[]): boolean {
  const reply = callHost('check', args)
  if (reply instanceof Table) raise(reply)
  return reply === -1 ? raiseError('Invalid command passed to redis.acl_check_cmd()') : reply === 1
}

/** The clock is read through the host, so that a script that is replayed on the worker thread sees the same times. */
export const osMembers: Members = {
  clock: () => (callHost('clock', ['clock']) as number) / 1e6,
}

/** The members available while a library is loading. */
export const loadingMembers: Members = {
  log,
  LOG_DEBUG: 0,
  LOG_VERBOSE: 1,
  LOG_NOTICE: 2,
  LOG_WARNING: 3,
  REDIS_VERSION: '7.4.0',
  REDIS_VERSION_NUM: 0x070400,
}

export const functionMembers: Members = {
  ...loadingMembers,
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_SLAVE: 2,
  REPL_REPLICA: 2,
  REPL_ALL: 3,
  call,
  setresp,
  sha1hex,
  acl_check_cmd: aclCheckCommand,
  error_reply: errorReply,
  set_repl: setRepl,
  pcall: (...args) => callHost(connection.protocol, args),
  status_reply: (...args) =>
    args.length === 1 && typeof args[0] === 'string'
      ? tableWith('ok', args[0])
      : errorTable(WRONG_ARGUMENTS, false),
}

/** `breakpoint` and `debug` behave as in Redis without a debugger. */
export const scriptMembers: Members = {
  ...functionMembers,
  breakpoint: () => false,
  debug: () => NONE,
  replicate_commands: () => true,
}
