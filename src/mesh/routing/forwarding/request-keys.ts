/**
 * Extracts the key positions and slots of a request. One instance is reused across requests.
 */
import type { Args } from '../../../../resp/index.ts'
import type { Call } from '../../../redis/commands/call.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'

export class RequestKeys {
  count = 0
  /** Indexes of the arguments that are keys. */
  readonly positions: number[] = []
  readonly slots: number[] = []
  /** The call through which a command's key finder reads the arguments. */
  readonly #call: Call

  constructor(call: Call) {
    this.#call = call
  }

  read(spec: CommandSpec, args: Args): void {
    spec.keysOf(this.#call, args, this.positions)
    while (this.slots.length > 0) this.slots.pop()
    const { groups } = this.#call.space
    for (const i of this.positions) this.slots.push(groups.slotOf(args.bytes, args.starts[i]!, args.ends[i]!))
    this.count = this.positions.length
  }

  /**
   * Returns the first key of each of the first two slots, for use in an error message. If all keys share a slot, the
   * second is the pattern at `patternAt`, which can reference other slots.
   */
  crossSlotExamples(args: Args, patternAt = 0): Buffer[] {
    const other = this.slots.findIndex((slot) => slot !== this.slots[0])
    return [args.copy(this.positions[0]!), args.copy(other === -1 ? patternAt : this.positions[other]!)]
  }

  /**
   * Whether any key's slot is determined by a key group. Clients cannot compute such slots, so they are not sent
   * -MOVED.
   */
  hasGroupedKey({ bytes, ends, starts }: Args): boolean {
    const { groups } = this.#call.space
    return this.positions.some((i) => groups.patternOf(bytes, starts[i]!, ends[i]!) !== undefined)
  }
}
