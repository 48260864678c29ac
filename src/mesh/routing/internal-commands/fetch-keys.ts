/**
 * Sends a multi-key query to the primaries of its keys. Each primary replies with one string per key.
 */
import { MALFORMED } from '../forwarding/refusals.ts'
import { SplitRequest } from '../forwarding/split-request.ts'
import { parseRequest, type SubRequestDeps } from '../forwarding/sub-request-sender.ts'

/** Limit on the total size of the entries fetched for one request. */
export const FETCHED_BYTES_MAX = 63 * 1024 * 1024
export const TOO_LARGE = 'ERR the values are too large to be fetched from several nodes'

export interface KeyQuery {
  /** Name of the internal command. */
  readonly name: string
  readonly keys: readonly Buffer[]
  readonly database: number
  readonly clientFlags: number
}

/** Receives either an error or one string per key. */
export type KeyQueryCallback = (error: Buffer | undefined, results: readonly Buffer[]) => void

export function queryKeys(deps: SubRequestDeps, query: KeyQuery, done: KeyQueryCallback): SplitRequest {
  const { database, keys, clientFlags, name } = query
  const writer = deps.writer.begin(1 + keys.length).text(name)
  for (const key of keys) writer.bytes(key, 0, key.length)
  const options = { name, step: 1, isWrite: false, database, clientFlags }
  return new SplitRequest(deps, options, parseRequest(writer.end()), (error, request) => {
    const results: Buffer[] = []
    if (error === undefined) {
      const isValid = request.eachElement((bytes, start, end) => {
        results.push(bytes.subarray(bytes.indexOf('\r\n', start, 'latin1') + 2, end - 2))
      })
      if (!isValid) return done(MALFORMED, [])
    }
    done(error, results)
  })
}
