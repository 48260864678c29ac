/**
 * Lets TurboFan inline more. A request passes through many short functions, and V8's default budget runs out after a few of them.
 *
 * The alternative would be to merge those functions by hand. The flags apply to whatever is compiled after the call.
 */
import { setFlagsFromString } from 'node:v8'
import { IS_TUNING_ENABLED } from './switch.ts'

/** In bytes of bytecode: for one function, for all that one compilation inlines, and its hard limit. The defaults are 460, 920 and 4,600. */
const [FUNCTION_BYTES, CUMULATIVE_BYTES, ABSOLUTE_BYTES] = [900, 4500, 9000]

/** Affects the whole process, so embedded nodes do not call it. */
export function raiseInliningBudget(): void {
  if (!IS_TUNING_ENABLED) return
  setFlagsFromString(`--max-inlined-bytecode-size=${FUNCTION_BYTES}`)
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${CUMULATIVE_BYTES}`)
  setFlagsFromString(`--max-inlined-bytecode-size-absolute=${ABSOLUTE_BYTES}`)
}
