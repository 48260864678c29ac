/**
 * Queued keys [Machine]: the slots of all keys of a transaction that waits for its EXEC. Refilled for each transaction.
 */
import { readInteger } from '../../commands/arguments.ts'
import type { Call } from '../../commands/call.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { Transaction } from '../../session/transaction.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { RequestKeys } from '../forwarding/request-keys.ts'
import { isSubscribing } from '../pubsub/shard-channels.ts'

export class QueuedKeys {
  readonly slots = new Set<number>()
  /** Some request concerns the keys of all nodes. */
  hasAllNodes = false
  hasSwap = false
  /** Some request may touch keys that are not among its arguments. */
  hasUnnamedKeys = false
  /** A queued command that may run only at the client's node, if there is one. */
  staying: string | undefined = undefined
  /** The logical database that SELECTs in the queue lead to; -1: there are none. */
  selected = -1
  readonly #keys: RequestKeys

  constructor(call: Call) {
    this.#keys = new RequestKeys(call)
  }

  read(transaction: Transaction): void {
    this.slots.clear()
    this.hasAllNodes = false
    this.hasSwap = false
    this.hasUnnamedKeys = false
    this.staying = undefined
    this.selected = -1
    const keys = this.#keys
    transaction.rewind()
    for (let queued = transaction.next(); queued !== undefined; queued = transaction.next()) {
      const row = queued.row as CommandRow
      const { args } = queued
      if (row.spread === 'all-nodes') this.hasAllNodes = true
      if (row.spread === 'all-nodes' || row.namedByValues !== undefined || row.script !== undefined)
        this.hasUnnamedKeys = true
      if (row.name === 'swapdb') this.hasSwap = true
      if (row.name === 'select') this.#noteSelected(readInteger(args.bytes, args.starts[1]!, args.ends[1]!))
      if (!row.travels) this.staying = row.fullName
      // Their arguments are channels, not keys.
      if (isSubscribing(row)) continue
      keys.read(row, args)
      for (const slot of keys.slots) this.slots.add(slot)
    }
    transaction.rewind()
  }

  #noteSelected(database: number): void {
    if (database >= 0 && database < DATABASE_COUNT) this.selected = database
  }
}
