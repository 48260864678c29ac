/**
 * Request keys [Machine]: which arguments of a request are keys, and the slots of these keys. Refilled for each request.
 */
import type { Args } from '../../../resp/index.ts'
import type { Call } from '../../commands/call.ts'
import type { CommandRow } from '../../commands/command-row.ts'

export class RequestKeys {
  count = 0
  /** Indexes of the arguments that are keys. */
  readonly positions: number[] = []
  readonly slots: number[] = []
  /** Key finders of commands read the arguments through this call. */
  readonly #call: Call

  constructor(call: Call) {
    this.#call = call
  }

  read(row: CommandRow, args: Args): void {
    row.keysOf(this.#call, args, this.positions)
    while (this.slots.length > 0) this.slots.pop()
    const { groups } = this.#call.space
    for (const i of this.positions) this.slots.push(groups.slotOf(args.bytes, args.starts[i]!, args.ends[i]!))
    this.count = this.positions.length
  }

  /** The first key of each of the first two slots, for an error. */
  ofTwoSlots(args: Args): Buffer[] {
    const other = this.slots.findIndex((slot) => slot !== this.slots[0])
    return (other === -1 ? [0] : [0, other]).map((i) => args.copy(this.positions[i]!))
  }

  /** Does a key group decide the slot of a key that was read? Clients cannot compute that slot, so they get no -MOVED. */
  hasGrouped({ bytes, ends, starts }: Args): boolean {
    const { groups } = this.#call.space
    return this.positions.some((i) => groups.patternOf(bytes, starts[i]!, ends[i]!) !== undefined)
  }
}
