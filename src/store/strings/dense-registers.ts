/**
 * The registers of a dense HyperLogLog: six bits each, lowest bit first. Operations on all registers never unpack them.
 * They read a block of 16 registers as three words, and split it into four groups of 24 bits.
 */
import { viewOf, withView } from '../../../resp/index.ts'

export const INDEX_BITS = 14
export const REGISTER_COUNT = 1 << INDEX_BITS
export const REGISTERS_BYTES = (REGISTER_COUNT * 6) / 8
const BLOCK_REGISTERS = 16
const BLOCK_BYTES = 12
/** The top bit, and the other five bits, of each register in a group. */
const TOP_BITS = 0b100000_100000_100000_100000
const LOW_BITS = 0b011111_011111_011111_011111

const histogram = new Int32Array(64)

export function createRegisters(): Buffer {
  return withView(Buffer.alloc(REGISTERS_BYTES))
}

export function readRegister(bytes: Buffer, start: number, index: number): number {
  const at = start + ((index * 6) >>> 3)
  const shift = (index * 6) & 7
  return ((shift <= 2 ? bytes[at]! : bytes[at]! | (bytes[at + 1]! << 8)) >>> shift) & 63
}

/** Sets the register to `value`. Returns false, without a change, if it is not lower. */
export function raiseDense(bytes: Buffer, start: number, index: number, value: number): boolean {
  if (readRegister(bytes, start, index) >= value) return false
  const at = start + ((index * 6) >>> 3)
  const shift = (index * 6) & 7
  bytes[at] = (bytes[at]! & ~(63 << shift)) | (value << shift)
  if (shift > 2) bytes[at + 1] = (bytes[at + 1]! & ~(63 >>> (8 - shift))) | (value >>> (8 - shift))
  return true
}

/** The first register at or after `index` that is not zero, or REGISTER_COUNT. */
export function nextNonzero(registers: Buffer, index: number): number {
  const view = viewOf(registers)
  while (index < REGISTER_COUNT) {
    if (index % BLOCK_REGISTERS === 0 && isZeroBlock(view, (index * 6) >>> 3)) index += BLOCK_REGISTERS
    else if (readRegister(registers, 0, index) === 0) index++
    else break
  }
  return index
}

function isZeroBlock(view: DataView, at: number): boolean {
  return (view.getInt32(at, true) | view.getInt32(at + 4, true) | view.getInt32(at + 8, true)) === 0
}

/** Raises each of `registers` to its counterpart among the registers at `start`. */
export function mergeDense(registers: Buffer, bytes: Buffer, start: number): void {
  if (nextNonzero(registers, 0) === REGISTER_COUNT) {
    bytes.copy(registers, 0, start, start + REGISTERS_BYTES)
    return
  }
  const target = viewOf(registers)
  const source = viewOf(bytes)
  for (let at = 0; at < REGISTERS_BYTES; at += BLOCK_BYTES) {
    const a0 = target.getInt32(at, true)
    const a1 = target.getInt32(at + 4, true)
    const a2 = target.getInt32(at + 8, true)
    const b0 = source.getInt32(start + at, true)
    const b1 = source.getInt32(start + at + 4, true)
    const b2 = source.getInt32(start + at + 8, true)
    const first = maxOfGroups(a0, b0)
    const second = maxOfGroups((a0 >>> 24) | (a1 << 8), (b0 >>> 24) | (b1 << 8))
    const third = maxOfGroups((a1 >>> 16) | (a2 << 16), (b1 >>> 16) | (b2 << 16))
    const fourth = maxOfGroups(a2 >>> 8, b2 >>> 8)
    target.setInt32(at, first | (second << 24), true)
    target.setInt32(at + 4, (second >>> 8) | (third << 16), true)
    target.setInt32(at + 8, (third >>> 16) | (fourth << 8), true)
  }
}

/** The maximum of each of four pairs of registers. Ignores the bits above a group. */
function maxOfGroups(a: number, b: number): number {
  const differing = a ^ b
  // A top bit survives the subtraction exactly if the five bits below it are not smaller in `a`.
  const byLowBits = ((a | TOP_BITS) - (b & LOW_BITS)) | 0
  const winsOfA = ((differing & a) | (~differing & byLowBits)) & TOP_BITS
  const maskOfA = (winsOfA << 1) - (winsOfA >>> 5)
  return (b ^ (differing & maskOfA)) & 0xffffff
}

/** How many registers have each value. Valid until the next call. */
export function histogramOf(registers: Buffer): Int32Array {
  const view = viewOf(registers)
  let zeroBlockCount = 0
  histogram.fill(0)
  for (let at = 0; at < REGISTERS_BYTES; at += BLOCK_BYTES) {
    const low = view.getInt32(at, true)
    const middle = view.getInt32(at + 4, true)
    const high = view.getInt32(at + 8, true)
    if ((low | middle | high) === 0) zeroBlockCount++
    else {
      countGroup(low)
      countGroup((low >>> 24) | (middle << 8))
      countGroup((middle >>> 16) | (high << 16))
      countGroup(high >>> 8)
    }
  }
  histogram[0]! += BLOCK_REGISTERS * zeroBlockCount
  return histogram
}

function countGroup(group: number): void {
  histogram[group & 63]!++
  histogram[(group >>> 6) & 63]!++
  histogram[(group >>> 12) & 63]!++
  histogram[(group >>> 18) & 63]!++
}
