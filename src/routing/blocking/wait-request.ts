/**
 * Wait request [Rule]: a blocking request as it waits at another node: without a timeout, because the client's node measures
 * the time, and the request may move from node to node.
 */
import type { Args } from '../../../resp/index.ts'
import { readFloat, readInteger } from '../../commands/arguments.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import type { RequestWriter } from '../forwarding/request-writer.ts'

const INT64_LIMIT = 2 ** 63
const NIL_2 = Buffer.from('*-1\r\n', 'latin1')
const NIL_3 = Buffer.from('_\r\n', 'latin1')
/** No node has run the request: it may be sent again. */
const NOT_RUN = [Buffer.from('-NOTPRIMARY ', 'latin1'), Buffer.from('-CLUSTERDOWN ', 'latin1')]

/** How long the client waits; Infinity: for ever; undefined: invalid, and the command itself replies with the error. */
export function readWaitMs(row: CommandRow, args: Args): number | undefined {
  const at = timeoutAt(row, args)
  if (row.findTimeoutMs !== undefined)
    return readInteger(args.bytes, args.starts[at]!, args.ends[at]!) || Number.POSITIVE_INFINITY
  const waitMs = Math.ceil(readFloat(args.bytes, args.starts[at]!, args.ends[at]!) * 1000)
  if (!(waitMs >= 0 && waitMs < INT64_LIMIT)) return undefined
  return waitMs === 0 ? Number.POSITIVE_INFINITY : waitMs
}

/** The same request with a timeout of 0. */
export function withoutEnd(writer: RequestWriter, row: CommandRow, args: Args): Buffer {
  const at = timeoutAt(row, args)
  writer.begin(args.count)
  for (let i = 0; i < args.count; i++) {
    if (i === at) writer.text('0')
    else writer.bytes(args.bytes, args.starts[i]!, args.ends[i]!)
  }
  return writer.end()
}

/** The reply to a client whose timeout is over. */
export function nilFor(protocol: 2 | 3): Buffer {
  return protocol === 3 ? NIL_3 : NIL_2
}

/** True: the reply has no result for the client, because the wait was ended or never began. */
export function isNothing(reply: Buffer): boolean {
  if (reply.equals(NIL_2) || reply.equals(NIL_3)) return true
  return NOT_RUN.some((start) => reply.subarray(0, start.length).equals(start))
}

function timeoutAt(row: CommandRow, args: Args): number {
  if (row.findTimeoutMs !== undefined) return row.findTimeoutMs(args)
  return row.timeout > 0 ? row.timeout : args.count + row.timeout
}
