/**
 * Sends a multi-key query to the primaries of its keys. Each primary replies with one string per key.
 */
import { MALFORMED } from '../forwarding/refusals.ts'
import { SplitRequest } from '../forwarding/split-request.ts'
import { type SubRequestParts, wordsOf } from '../forwarding/sub-request-sender.ts'

/** Limit on the total size of the entries fetched for one request. */
export const BROUGHT_BYTES_MAX = 63 * 1024 * 1024
export const TOO_LARGE = 'ERR the values are too large to be fetched from several nodes'

export interface Question {
  /** Name of the internal command. */
  readonly name: string
  readonly keys: readonly Buffer[]
  readonly database: number
  readonly clientFlags: number
}

/** Receives either an error or one string per key. */
export type Answers = (error: Buffer | undefined, answers: readonly Buffer[]) => void

export function queryKeys(parts: SubRequestParts, question: Question, done: Answers): SplitRequest {
  const { database, keys, clientFlags, name } = question
  const writer = parts.writer.begin(1 + keys.length).text(name)
  for (const key of keys) writer.bytes(key, 0, key.length)
  const options = { name, step: 1, isWrite: false, database, clientFlags }
  return new SplitRequest(parts, options, wordsOf(writer.end()), (error, request) => {
    const answers: Buffer[] = []
    if (error === undefined) {
      const isSound = request.eachElement((bytes, start, end) => {
        answers.push(bytes.subarray(bytes.indexOf('\r\n', start, 'latin1') + 2, end - 2))
      })
      if (!isSound) return done(MALFORMED, [])
    }
    done(error, answers)
  })
}
