/**
 * Holds back the requests that would change a large value while a sync encodes it (store/slices/slice-encoder.ts), and has the
 * rest of the value encoded meanwhile, one step in each event loop iteration.
 */

import type { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import type { Session } from '../../../redis/session/session.ts'
import type { SliceEncoders } from '../../../store/slices/slice-encoders.ts'
import type { Parking } from '../forwarding/parking.ts'
import { RequestKeys } from '../forwarding/request-keys.ts'

interface Deps {
  readonly call: Call
  readonly parking: Parking
  soon(run: () => void): void
}

export class EncodingWaits {
  readonly #deps: Deps
  readonly #encoders: SliceEncoders
  readonly #keys: RequestKeys
  /** The slots on which requests may be parked. */
  #slots = new Set<number>()
  #isStepScheduled = false

  constructor(deps: Deps) {
    this.#deps = deps
    this.#encoders = deps.call.space.encoders
    this.#keys = new RequestKeys(deps.call)
    this.#encoders.onAwaited = () => this.#scheduleStep()
  }

  /** The slot on which the request must be parked, or undefined if it may run. */
  awaitedSlotOf({ transaction }: Session, spec: CommandSpec, args: Args): number | undefined {
    if (spec.name !== 'exec' || transaction === null) return this.#awaitedSlotOf(spec, args)
    let slot: number | undefined
    transaction.some((queued, queuedArgs) => {
      slot = this.#awaitedSlotOf(queued as CommandSpec, queuedArgs)
      return slot !== undefined
    })
    return slot
  }

  #awaitedSlotOf(spec: CommandSpec, args: Args): number | undefined {
    const { positions, slots } = this.#keys
    const isWrite = spec.mayWrite(args)
    this.#keys.read(spec, args)
    const at = positions.findIndex((i) =>
      this.#encoders.mustWait(args.bytes, args.starts[i]!, args.ends[i]!, isWrite),
    )
    if (at === -1) return undefined
    this.#slots.add(slots[at]!)
    return slots[at]
  }

  #scheduleStep(): void {
    if (this.#isStepScheduled) return
    this.#isStepScheduled = true
    this.#deps.soon(() => this.#step())
  }

  #step(): void {
    this.#isStepScheduled = false
    if (!this.#encoders.encodeAhead()) return this.#scheduleStep()
    const slots = this.#slots
    this.#slots = new Set()
    this.#deps.parking.release(slots)
  }
}
