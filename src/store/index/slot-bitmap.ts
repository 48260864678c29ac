/** Sets of slots, with one bit per slot. Missing bytes count as zero. */
import { SLOT_COUNT } from './hash-slot.ts'

export const BITMAP_BYTES = Math.ceil(SLOT_COUNT / 8)

export function hasSlot(bitmap: Uint8Array | undefined, slot: number): boolean {
  return ((bitmap?.[slot >> 3] ?? 0) & (1 << (slot & 7))) !== 0
}

export function addSlots(bitmap: Uint8Array, start: number, end: number): void {
  for (let slot = start; slot < end; slot++) bitmap[slot >> 3]! |= 1 << (slot & 7)
}
