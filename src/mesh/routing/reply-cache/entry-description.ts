/** Decodes the entries of a reply cache, for the checks of the simulator. */
import { splitReplies } from '../../../../resp/index.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'
import { arrayHeader } from '../forwarding/merge-replies.ts'
import type { Entry } from './reply-table.ts'
import { commandNumberOf, databaseOf, protocolOf } from './variant.ts'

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

/** `specs` is indexed by command number. */
export function describeEntry(entry: Entry, specs: readonly CommandSpec[]): EntryDescription {
  const { bytes, keyLength, replyStart, start, variant } = entry
  const { upperName } = specs[commandNumberOf(variant)]!
  const encoded = Buffer.concat([Buffer.from(`$${keyLength}\r\n`), bytes.subarray(start, replyStart), CRLF])
  const args = splitReplies(encoded)!.map((bulk) => bulk.subarray(bulk.indexOf('\n') + 1, -CRLF.length))
  return {
    args: [Buffer.from(upperName), ...args],
    database: databaseOf(variant),
    protocol: protocolOf(variant),
    reply: upperName === 'MGET' ? Buffer.concat([arrayHeader(1), entry.copyReply()]) : entry.copyReply(),
    primaryId: entry.subscription.primaryId,
  }
}
