/** A variant packs what determines a reply besides the arguments: the command, the logical database and the protocol. */
import { splitReplies } from '../../../resp/index.ts'
import type { CommandSpec } from '../../commands/command-spec.ts'
import { DATABASE_COUNT } from '../../store/entry.ts'
import { arrayHeader } from '../forwarding/merge-replies.ts'
import type { Entry } from './reply-table.ts'

const IS_RESP3 = 1
const DATABASE_SHIFT = 1
const COMMAND_SHIFT = 5
const CRLF = Buffer.from('\r\n')

/** A request and its cached reply. An entry of MGET is described as an MGET of one key. */
export interface EntryDescription {
  /** Starts with the command name. */
  readonly args: Buffer[]
  readonly database: number
  readonly protocol: 2 | 3
  readonly reply: Buffer
  readonly primaryId: string
}

export function variantOf(command: number, database: number, protocol: 2 | 3): number {
  return (command << COMMAND_SHIFT) | (database << DATABASE_SHIFT) | (protocol === 3 ? IS_RESP3 : 0)
}

export function databaseOf(variant: number): number {
  return (variant >>> DATABASE_SHIFT) % DATABASE_COUNT
}

/** `specs` is indexed by command number. */
export function describeEntry(entry: Entry, specs: readonly CommandSpec[]): EntryDescription {
  const { bytes, keyLength, replyStart, start, variant } = entry
  const { upperName } = specs[variant >>> COMMAND_SHIFT]!
  const encoded = Buffer.concat([Buffer.from(`$${keyLength}\r\n`), bytes.subarray(start, replyStart), CRLF])
  const args = splitReplies(encoded)!.map((bulk) => bulk.subarray(bulk.indexOf('\n') + 1, -CRLF.length))
  return {
    args: [Buffer.from(upperName), ...args],
    database: databaseOf(variant),
    protocol: (variant & IS_RESP3) === 0 ? 2 : 3,
    reply: upperName === 'MGET' ? Buffer.concat([arrayHeader(1), entry.copyReply()]) : entry.copyReply(),
    primaryId: entry.subscription.primaryId,
  }
}
