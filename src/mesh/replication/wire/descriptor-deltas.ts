/**
 * Encodes the descriptors on one link as differences from the previous message in the same direction.
 *
 * Raft sends all descriptors to the members of each new shard, and in single-primary mode for every change. Most of them are
 * the same as in the last such message. The same goes for the forced elections.
 *
 *   u32 serial | u8 reply wanted | u8 conflicting | forgotten members | u8 0, or u8 1 and the elections
 *   u32 count | for each:  u8 0 | descriptor
 *                          u8 1 | u32 index in the previous message
 *                          u8 2 | u32 index in the previous message | configuration
 *
 * The first message has serial 0. A gap means that only one end has started over, so the link must be set up again.
 */

import type { Descriptor, ForcedElection } from '../../../raft/descriptor.ts'
import type { DescriptorsMessage } from '../../../raft/messages.ts'
import type { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import { flag, nullable, reject } from './codec.ts'
import * as layouts from './layouts.ts'

const [NEW, UNCHANGED, RECONFIGURED] = [0, 1, 2]

const changedElections = nullable(layouts.forcedElections)

interface Direction {
  serial: number
  descriptors: readonly Descriptor[]
  elections: readonly ForcedElection[]
}

export class DescriptorDeltas {
  /** A message has been missed or was malformed, so the following ones cannot be read. */
  isOutOfStep = false
  readonly #sent: Direction = { serial: 0, descriptors: [], elections: [] }
  readonly #received: Direction = { serial: 0, descriptors: [], elections: [] }

  write(out: ByteWriter, message: DescriptorsMessage): void {
    const { descriptors, elections } = message
    const previous = this.#sent.descriptors
    const indexes = new Map(previous.map(({ id }, at) => [id, at]))
    out.u32(this.#sent.serial)
    flag.write(out, message.isReplyWanted)
    flag.write(out, message.isConflicting)
    layouts.members.write(out, message.forgotten)
    changedElections.write(out, elections === this.#sent.elections ? null : elections)
    out.u32(descriptors.length)
    for (const descriptor of descriptors) {
      const at = indexes.get(descriptor.id)
      if (at === undefined) {
        out.u8(NEW)
        layouts.descriptor.write(out, descriptor)
        continue
      }
      const isUnchanged = previous[at]!.configuration === descriptor.configuration
      out.u8(isUnchanged ? UNCHANGED : RECONFIGURED)
      out.u32(at)
      if (!isUnchanged) layouts.configuration.write(out, descriptor.configuration)
    }
    advance(this.#sent, message)
  }

  /** Sets `input.isBroken` if the message is malformed. */
  read(input: ByteReader): DescriptorsMessage | undefined {
    const isNext = input.u32() === this.#received.serial
    const message = isNext || input.isBroken ? this.#readContent(input) : undefined
    if (message === undefined) this.isOutOfStep = true
    else advance(this.#received, message)
    return message
  }

  #readContent(input: ByteReader): DescriptorsMessage | undefined {
    const isReplyWanted = flag.read(input)
    const isConflicting = flag.read(input)
    const forgotten = layouts.members.read(input)
    const elections = changedElections.read(input) ?? this.#received.elections
    const count = input.u32()
    if (count > SLOT_COUNT) reject(input)
    const descriptors: Descriptor[] = []
    while (descriptors.length < count && !input.isBroken) {
      const descriptor = this.#readDescriptor(input)
      if (descriptor === undefined) reject(input)
      else descriptors.push(descriptor)
    }
    if (input.isBroken) return undefined
    const previous = this.#received.descriptors
    const hasSameSlots =
      count > 0 &&
      count === previous.length &&
      descriptors.every(({ slots }, at) => slots === previous[at]!.slots)
    if (!input.isAtEnd || !(hasSameSlots || layouts.coverEachSlotOnce(descriptors))) reject(input)
    return input.isBroken
      ? undefined
      : { type: 'descriptors', descriptors, isReplyWanted, elections, isConflicting, forgotten }
  }

  #readDescriptor(input: ByteReader): Descriptor | undefined {
    const kind = input.u8()
    if (kind === NEW) return layouts.descriptor.read(input)
    const previous = this.#received.descriptors[input.u32()]
    if (kind === UNCHANGED || previous === undefined) return previous
    const descriptor = { ...previous, configuration: layouts.configuration.read(input) }
    return kind === RECONFIGURED && !input.isBroken && layouts.hasValidTerm(descriptor)
      ? descriptor
      : undefined
  }
}

function advance(direction: Direction, { descriptors, elections }: DescriptorsMessage): void {
  direction.serial = (direction.serial + 1) >>> 0
  direction.descriptors = descriptors
  direction.elections = elections
}
