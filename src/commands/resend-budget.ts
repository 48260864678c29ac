/**
 * Keeps a request that is sent again after a failover from killing a second node.
 *
 * PROBLEM. The coordinator of a write that died with its primary sends it to the next one (routing/forwarding/resolver.ts). But a
 * script or a multi-key computation may be what has exhausted the first primary's time or memory.
 *
 * RULES. Such a request is marked as resent, and runs under a small budget:
 *   1. It has little time and memory, and a script does not move to the worker thread.
 *   2. A command cannot be interrupted. So one that costs more than its reply runs only on small keys.
 *   3. Beyond the budget, the request is rolled back as a whole, with its messages, and its client gets -TRYAGAIN.
 *   4. A script or transaction does not start unless a replica has the keys for that rollback.
 *   5. Many clients may have sent the same request, so all resent ones also share one allowance of time.
 *
 * EXAMPLE. A script increments a counter and then loops forever, and its primary is killed. The successor runs it for half a
 * second, restores the counter from the third node, and replies -TRYAGAIN.
 */
import type { Args } from '../../resp/index.ts'
import type { ScriptLimits } from '../lua/redis/host.ts'
import type { Call } from './call.ts'
import type { CommandSpec } from './command-spec.ts'
import { RESENT_BYTES_MAX } from './request-budget.ts'

export const TOO_EXPENSIVE_TO_RESEND =
  'TRYAGAIN the primary failed during this request, which is too expensive to be repeated automatically: nothing was changed'

/** Includes loading the Lua engine and compiling the script, which a new primary may not have done yet. */
export const RESENT_US_MAX = 500_000
const INPUT_BYTES_MAX = 2 ** 20
/** In the long run, resent requests may take this share of a node's time. */
const TIME_SHARE_MAX = 0.1

/** Rule 5, as a leaky bucket that holds RESENT_US_MAX. */
export class ResendAllowance {
  #emptyAtUs = 0

  isSpent(nowUs: number): boolean {
    return (this.#emptyAtUs - nowUs) * TIME_SHARE_MAX >= RESENT_US_MAX
  }

  charge(elapsedUs: number, nowUs: number): void {
    this.#emptyAtUs = Math.max(this.#emptyAtUs, nowUs) + elapsedUs / TIME_SHARE_MAX
  }
}

/**
 * Whether the command costs little more than producing its reply. False for scripts, SORT, and multi-key computations
 * such as SUNION and LCS.
 */
export function isSimpleCommand({ findKeys, keys, script, crossNode }: CommandSpec): boolean {
  if (script !== undefined) return false
  return (
    crossNode === 'by-slot' ||
    crossNode === 'one-slot' ||
    (keys.first === keys.last && findKeys === undefined)
  )
}

/** Rule 2. `call` must be set up for this command. */
export function hasLargeInput(call: Call, spec: CommandSpec, args: Args): boolean {
  if (spec.script !== undefined || isSimpleCommand(spec)) return false
  const positions: number[] = []
  spec.keysOf(call, args, positions)
  let bytes = 0
  for (const at of positions) {
    const ref = call.peek(at)
    if (ref !== 0) bytes += call.space.entries.bytesOf(ref)
  }
  return bytes > INPUT_BYTES_MAX
}

export function reducedScriptLimits({
  keptBytes,
  memoryBytesMax,
  replyBytesMax,
}: ScriptLimits): ScriptLimits {
  return {
    keptBytes,
    memoryBytesMax: Math.min(memoryBytesMax, keptBytes + RESENT_BYTES_MAX),
    replyBytesMax: Math.min(replyBytesMax, RESENT_BYTES_MAX),
  }
}
