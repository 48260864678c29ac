/**
 * Bitwise operations on whole strings, 32 bits at a time. A string may start at any address, so it is processed in
 * blocks that are copied to aligned memory. That takes less time than unaligned access.
 */
import { copyBytes } from '../../../resp/index.ts'

type Operator = 'AND' | 'OR' | 'XOR' | 'AND NOT' | 'NOT'

const BLOCK_BYTES = 8192
const leftBytes = new Uint8Array(BLOCK_BYTES)
const rightBytes = new Uint8Array(BLOCK_BYTES)
const left = new Int32Array(leftBytes.buffer)
const right = new Int32Array(rightBytes.buffer)

/** Computes `target = target OPERATOR source`. The source may be shorter, and is then padded with zeros. */
export function combineInto(target: Buffer, source: Buffer, operator: Exclude<Operator, 'NOT'>): void {
  for (let start = 0; start < source.length; start += BLOCK_BYTES) {
    const end = Math.min(start + BLOCK_BYTES, source.length)
    copyBytes(target, start, end, leftBytes, 0)
    copyBytes(source, start, end, rightBytes, 0)
    applyToBlock(operator, end - start)
    copyBytes(leftBytes, 0, end - start, target, start)
  }
  if (operator === 'AND') target.fill(0, source.length)
}

export function invert(target: Buffer): void {
  for (let start = 0; start < target.length; start += BLOCK_BYTES) {
    const end = Math.min(start + BLOCK_BYTES, target.length)
    copyBytes(target, start, end, leftBytes, 0)
    applyToBlock('NOT', end - start)
    copyBytes(leftBytes, 0, end - start, target, start)
  }
}

/** Computes `repeated |= seen & source`. The source may be shorter than the others. */
export function markRepeated(repeated: Buffer, seen: Buffer, source: Buffer): void {
  for (let start = 0; start < source.length; start += BLOCK_BYTES) {
    const end = Math.min(start + BLOCK_BYTES, source.length)
    copyBytes(seen, start, end, leftBytes, 0)
    copyBytes(source, start, end, rightBytes, 0)
    applyToBlock('AND', end - start)
    copyBytes(repeated, start, end, rightBytes, 0)
    applyToBlock('OR', end - start)
    copyBytes(leftBytes, 0, end - start, repeated, start)
  }
}

/** Leaves the result in `left`. */
function applyToBlock(operator: Operator, byteCount: number): void {
  const count = (byteCount + 3) >>> 2
  if (operator === 'AND') for (let i = 0; i < count; i++) left[i]! &= right[i]!
  else if (operator === 'OR') for (let i = 0; i < count; i++) left[i]! |= right[i]!
  else if (operator === 'XOR') for (let i = 0; i < count; i++) left[i]! ^= right[i]!
  else if (operator === 'AND NOT') for (let i = 0; i < count; i++) left[i]! &= ~right[i]!
  else for (let i = 0; i < count; i++) left[i] = ~left[i]!
}
