/**
 * EVAL, EVALSHA, FCALL and their read-only variants.
 *
 * In sharded mode, all of a script's keys must hash to one slot.
 */

import { SHA_LENGTH } from '../../scripting/script-cache.ts'
import { isShownHere } from '../../session/monitors.ts'
import { NOT_AN_INTEGER } from '../arguments.ts'
import type { Call } from '../call.ts'
import {
  type Command,
  MAY_REPLICATE,
  MOVABLE_KEYS,
  NO_MANDATORY_KEYS,
  NOSCRIPT,
  READONLY,
  SCRIPT_MAY_WRITE,
  type ScriptName,
  SKIP_MONITOR,
  STALE,
} from '../command.ts'
import { keysAfterCount } from '../counted-keys.ts'
import { countedKeysAt } from '../key-specs.ts'
import { NO_SCRIPT, resolveScript } from './script-lookup.ts'

const KEY_COUNT_AT = 2

function run(call: Call, lookupBy: ScriptName): void {
  const { args, node, reply, session } = call
  // Monitors see the script before its commands.
  if (node.monitors.isWatched && isShownHere(session))
    node.monitors.feed(session, call.spec, args, call.nowMs)
  const keyCount = call.integer(KEY_COUNT_AT)
  if (!(keyCount >= 0 && keyCount < args.count - KEY_COUNT_AT))
    return reply.error(keyCountError(call, lookupBy))
  const script = resolveScript(node.scripting, lookupBy, args)
  // If this request was forwarded, the flag lets the forwarding node retry with its own copy of the script.
  if (script === NO_SCRIPT) session.isSignalling = true
  if (typeof script === 'string') reply.error(script)
  else node.scripting.run(script, keyCount)
}

/** Redis reports an unknown function and a malformed SHA-1 before a wrong number of keys. */
function keyCountError(call: Call, lookupBy: ScriptName): string {
  if (lookupBy === 'sha' && call.args.length(1) !== SHA_LENGTH) return NO_SCRIPT
  const found = lookupBy === 'function' ? resolveScript(call.node.scripting, lookupBy, call.args) : undefined
  if (typeof found === 'string') return found
  const keyCount = call.bigInteger(KEY_COUNT_AT)
  if (keyCount === undefined)
    return lookupBy === 'function' ? 'ERR Bad number of keys provided' : NOT_AN_INTEGER
  return `ERR Number of keys can't be ${keyCount < 0 ? 'negative' : 'greater than number of args'}`
}

function withReadOnlyVariant(
  name: string,
  lookupBy: ScriptName,
  first: string,
  since: string,
  summary: string,
): Command[] {
  const flags = NOSCRIPT | STALE | SKIP_MONITOR | NO_MANDATORY_KEYS | MOVABLE_KEYS
  const common = {
    arity: -3,
    group: 'scripting',
    script: lookupBy,
    crossNode: 'one-slot',
    findKeys: (call, into) => keysAfterCount(call, KEY_COUNT_AT, into),
    run: (call) => run(call, lookupBy),
    complexity: 'Depends on the script',
    syntax: `${first} numkeys [key [key ...]] [arg [arg ...]]`,
  } satisfies Partial<Command>
  // Redis has no note for EVALSHA.
  const worstCase = (assumed: string): { notes?: string } =>
    lookupBy === 'sha'
      ? {}
      : { notes: `We cannot tell how the keys will be used so we assume the worst, ${assumed}` }
  return [
    {
      ...common,
      name,
      flags: flags | MAY_REPLICATE | SCRIPT_MAY_WRITE,
      keySpecs: [countedKeysAt(KEY_COUNT_AT, 'RW access update', worstCase('RW and UPDATE'))],
      since,
      summary,
    },
    {
      ...common,
      name: `${name}_ro`,
      flags: flags | READONLY,
      keySpecs: [countedKeysAt(KEY_COUNT_AT, 'RO access', worstCase('RO and ACCESS'))],
      // A script could block the node.
      restAccess: 'write',
      since: '7.0.0',
      summary: `${summary} in read-only mode`,
    },
  ]
}

export const evalCommands: readonly Command[] = [
  ...withReadOnlyVariant('eval', 'source', 'script', '2.6.0', 'Runs a Lua script'),
  ...withReadOnlyVariant('evalsha', 'sha', 'sha1', '2.6.0', 'Runs a cached Lua script'),
  ...withReadOnlyVariant('fcall', 'function', 'function', '7.0.0', 'Runs a function of a library'),
]
