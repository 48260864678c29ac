/**
 * Keeps the V8 heap close to its live size. Keys and values are stored off-heap, so a larger heap would hold only garbage.
 *
 * The standard way is `--max-semi-space-size`, but that must be given when Node.js starts, which an npm executable cannot do portably.
 */
import { setFlagsFromString } from 'node:v8'
import { IS_TUNING_ENABLED } from './switch.ts'

/** Growth of the old generation that triggers a full collection. V8's default is up to 300 %. */
const HEAP_GROWTH_PERCENT = 50

/** Affects the whole process, so embedded nodes do not call it. */
export function limitHeapGrowth(): void {
  if (!IS_TUNING_ENABLED) return
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`)
  setFlagsFromString('--semi-space-growth-factor=1')
}
