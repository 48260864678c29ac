/**
 * An immutable bitset of the members that have seen a version, indexed by sorted member id.
 *
 * Nodes with the same version have the same id list, so ids need not be sent. Five thousand members fit in a datagram,
 * and a union is a bitwise OR.
 */
import { assertionFailed } from '../assertion.ts'
import type { MemberIdSet } from './mesh-state.ts'
import { indexOfId, type Members, sortedIds } from './roster.ts'
import { hashBytes } from './state-digest.ts'

export class SeenSet implements MemberIdSet {
  readonly ids: readonly string[]
  /** Never changed after construction. */
  readonly bits: Uint8Array
  readonly size: number
  #digest: number

  private constructor(ids: readonly string[], bits: Uint8Array) {
    this.ids = ids
    this.bits = bits
    this.size = countBits(bits)
    this.#digest = -1
  }

  static of(members: Members, seen: Iterable<string> = []): SeenSet {
    const ids = sortedIds(members)
    if (seen instanceof SeenSet && seen.ids === ids) return seen
    const bits = new Uint8Array((ids.length + 7) >>> 3)
    for (const id of seen) {
      const index = indexOfId(ids, id)
      if (index >= 0) bits[index >>> 3] = bits[index >>> 3]! | (1 << (index & 7))
    }
    return new SeenSet(ids, bits)
  }

  /** Copies a received bitset. Returns undefined if it does not match the member count. */
  static ofBits(members: Members, bits: Uint8Array): SeenSet | undefined {
    const ids = sortedIds(members)
    if (bits.length !== (ids.length + 7) >>> 3) return undefined
    const trailingBits = ids.length & 7
    if (trailingBits !== 0 && bits[bits.length - 1]! >>> trailingBits !== 0) return undefined
    return new SeenSet(ids, Uint8Array.from(bits))
  }

  hasAt(index: number): boolean {
    return ((this.bits[index >>> 3]! >>> (index & 7)) & 1) === 1
  }

  has(id: string): boolean {
    const index = indexOfId(this.ids, id)
    return index >= 0 && this.hasAt(index)
  }

  /** Returns the same set if nothing is added. */
  with(id: string): SeenSet {
    const index = indexOfId(this.ids, id)
    if (index < 0 || this.hasAt(index)) return this
    const bits = Uint8Array.from(this.bits)
    bits[index >>> 3] = bits[index >>> 3]! | (1 << (index & 7))
    return new SeenSet(this.ids, bits)
  }

  /** Both sets must be over the same members. Returns the same set if nothing is added. */
  union(other: SeenSet): SeenSet {
    if (other.ids.length !== this.ids.length)
      assertionFailed('Merged seen sets must cover the same members.', {
        own: this.ids.length,
        other: other.ids.length,
      })
    let bits: Uint8Array | undefined
    for (let at = 0; at < this.bits.length; at++) {
      const both = this.bits[at]! | other.bits[at]!
      if (both === this.bits[at]) continue
      bits ??= Uint8Array.from(this.bits)
      bits[at] = both
    }
    return bits === undefined ? this : new SeenSet(this.ids, bits)
  }

  get digest(): number {
    if (this.#digest < 0) this.#digest = hashBytes(this.bits)
    return this.#digest
  }

  *[Symbol.iterator](): Iterator<string> {
    for (let index = 0; index < this.ids.length; index++) if (this.hasAt(index)) yield this.ids[index]!
  }
}

function countBits(bits: Uint8Array): number {
  let count = 0
  for (let at = 0; at < bits.length; at++) {
    let left = bits[at]!
    while (left !== 0) {
      left &= left - 1
      count++
    }
  }
  return count
}
