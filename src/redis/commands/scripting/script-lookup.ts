/**
 * Resolves a request's first argument (source text, SHA-1 or function name) to a script.
 */
import type { Args } from '../../../../resp/index.ts'
import { NO_WRITES } from '../../lua/redis/script-flags.ts'
import type { Script } from '../../scripting/script.ts'
import type { Scripting } from '../../session/scripting.ts'
import { SCRIPT_MAY_WRITE, type ScriptName, WRITE } from '../command.ts'
import type { CommandSpec } from '../command-spec.ts'

export const NO_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.'

/** Compiles and caches the script if necessary. A string result is an error reply. */
export function resolveScript(
  { cache, libraries }: Scripting,
  lookupBy: ScriptName,
  args: Args,
): Script | string {
  if (lookupBy === 'function') return libraries.findFunction(args.text(1)) ?? 'ERR Function not found'
  const cached = lookupBy === 'sha' ? (cache.find(args, 1) ?? NO_SCRIPT) : cache.add(args.text(1))
  return typeof cached === 'string' ? cached : cache.use(cached)
}

/** True if the request needs a write quorum. Scripts do, unless they run read-only or declare `no-writes`. */
export function needsWriteQuorum(scripting: Scripting, spec: CommandSpec, args: Args): boolean {
  if ((spec.flags & SCRIPT_MAY_WRITE) === 0) return (spec.flags & WRITE) !== 0
  const script = resolveScript(scripting, spec.script!, args)
  return typeof script === 'string' || (script.flags & NO_WRITES) === 0
}
