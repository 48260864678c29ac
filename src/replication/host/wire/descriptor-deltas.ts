/**
 * Encodes the descriptors on one link as differences from the previous message in the same direction.
 *
 * The core sends all descriptors to the members of each new shard, and in single-primary mode for every change. Most of them are
 * the same as in the last such message. Partial messages do not pass through here.
 *
 *   u32 serial | u8 reply wanted | u32 count | for each:  u8 0 | descriptor
 *                                                         u8 1 | u32 index in the previous message
 *                                                         u8 2 | u32 index in the previous message | configuration
 *
 * The first message has serial 0. A gap means that only one end has started over, so the link must be set up again.
 */

import type { ByteReader, ByteWriter } from '../../../store/byte-writer.ts'
import { SLOT_COUNT } from '../../../store/index/hash-slot.ts'
import type { Descriptor } from '../../raft/descriptor.ts'
import type { DescriptorsMessage } from '../../raft/messages.ts'
import { flag, reject } from './codec.ts'
import * as layouts from './layouts.ts'

const [NEW, UNCHANGED, RECONFIGURED] = [0, 1, 2]

interface Direction {
  serial: number
  descriptors: readonly Descriptor[]
}

export class DescriptorDeltas {
  /** A message has been missed or was malformed, so the following ones cannot be read. */
  isOutOfStep = false
  readonly #sent: Direction = { serial: 0, descriptors: [] }
  readonly #received: Direction = { serial: 0, descriptors: [] }

  write(out: ByteWriter, { descriptors, isReplyWanted }: DescriptorsMessage): void {
    const previous = this.#sent.descriptors
    const indexes = new Map(previous.map(({ id }, at) => [id, at]))
    out.u32(this.#sent.serial)
    flag.write(out, isReplyWanted)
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
    advance(this.#sent, descriptors)
  }

  /** Sets `input.isBroken` if the message is malformed. */
  read(input: ByteReader): DescriptorsMessage | undefined {
    const isNext = input.u32() === this.#received.serial
    const message = isNext || input.isBroken ? this.#readContent(input) : undefined
    if (message === undefined) this.isOutOfStep = true
    else advance(this.#received, message.descriptors)
    return message
  }

  #readContent(input: ByteReader): DescriptorsMessage | undefined {
    const isReplyWanted = flag.read(input)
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
    return input.isBroken ? undefined : { type: 'descriptors', descriptors, isReplyWanted }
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

function advance(direction: Direction, descriptors: readonly Descriptor[]): void {
  direction.serial = (direction.serial + 1) >>> 0
  direction.descriptors = descriptors
}
