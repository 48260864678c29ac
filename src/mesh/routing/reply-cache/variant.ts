/** A variant packs what determines a reply besides the arguments: the command, the logical database and the protocol. */
import { DATABASE_COUNT } from '../../../store/entry.ts'

const IS_RESP3 = 1
const DATABASE_SHIFT = 1
const COMMAND_SHIFT = 5

export function variantOf(command: number, database: number, protocol: 2 | 3): number {
  return (command << COMMAND_SHIFT) | (database << DATABASE_SHIFT) | (protocol === 3 ? IS_RESP3 : 0)
}

export function commandNumberOf(variant: number): number {
  return variant >>> COMMAND_SHIFT
}

export function databaseOf(variant: number): number {
  return (variant >>> DATABASE_SHIFT) % DATABASE_COUNT
}

export function protocolOf(variant: number): 2 | 3 {
  return (variant & IS_RESP3) === 0 ? 2 : 3
}
