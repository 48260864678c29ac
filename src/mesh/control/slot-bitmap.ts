/** Sets of slots, as they are sent in service reports (service-reports.ts). Missing bytes count as zero. */
import { SLOT_COUNT } from '../../store/index/hash-slot.ts'

export const BITMAP_BYTES = Math.ceil(SLOT_COUNT / 8)

export function hasSlot(bitmap: Buffer | undefined, slot: number): boolean {
  return ((bitmap?.[slot >> 3] ?? 0) & (1 << (slot & 7))) !== 0
}

export function addSlots(bitmap: Buffer, start: number, end: number): void {
  for (let slot = start; slot < end; slot++) bitmap[slot >> 3]! |= 1 << (slot & 7)
}
