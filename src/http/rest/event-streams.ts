/**
 * Serves SUBSCRIBE, PSUBSCRIBE and MONITOR as server-sent events in the Upstash format: one line of comma-separated
 * parts per message.
 */

import { Buffer } from 'node:buffer'
import RedisParser from 'redis-parser'
import { Args, type Endpoints } from '../../../resp/index.ts'
import type { User } from '../../users/user.ts'
import type { InProcessClient } from '../in-process-client.ts'
import { type EventStream, jsonOf, type Requester } from '../route.ts'
import { checkCommandAccess } from './command-batch.ts'

export const STREAM_PATH = /^\/(?:p?subscribe|monitor)(?:\/|$)/i
/** A longer message ends the stream before the message is turned into text. */
const MESSAGE_BYTES_MAX = 16 * 2 ** 20
const LINE_BREAK = /[\r\n]/g

/**
 * Returns an error reply, or undefined if allowed. PSUBSCRIBE and MONITOR need write access because, like KEYS, they
 * reveal names.
 */
export function checkStreamRequest(args: readonly string[], requester: Requester): string | undefined {
  const name = args[0]!.toLowerCase()
  if ((name === 'monitor') !== (args.length === 1))
    return `ERR wrong number of arguments for '${name}' command`
  return checkCommandAccess(name, name === 'subscribe' ? 'read' : 'write', requester)
}

/** Returns the function that ends the subscription. */
export function openStream(
  client: InProcessClient,
  endpoints: Endpoints,
  user: User,
  args: readonly string[],
  stream: EventStream,
): () => void {
  let messageBytes = 0
  const fail = (error: string): void => {
    stream.send(JSON.stringify({ error }), 'error')
    stream.end()
  }
  const parser = new RedisParser({
    returnReply: (reply) => {
      messageBytes = 0
      stream.send(lineOf(reply))
    },
    returnError: (error) => fail(error.message),
  })
  const connection = client.connect(endpoints, {
    onBytes: (bytes) => {
      messageBytes += bytes.length
      if (messageBytes > MESSAGE_BYTES_MAX) fail('ERR a message is too large for an event stream')
      else parser.execute(Buffer.from(bytes))
    },
    onClosed: () => stream.end(),
  })
  connection.session.user = user
  connection.send(Args.fromList(args).bytes)
  return () => connection.close()
}

function lineOf(reply: unknown): string {
  if (Array.isArray(reply)) return reply.map((part) => oneLine(String(part))).join()
  return reply === 'OK' ? '"OK"' : String(reply)
}

/**
 * The Upstash SDK treats each line as a message and parses payloads as JSON if possible, so both forms decode to the
 * original value.
 */
function oneLine(text: string): string {
  if (text.search(LINE_BREAK) === -1) return text
  return jsonOf(Buffer.from(text)) === undefined ? JSON.stringify(text) : text.replace(LINE_BREAK, ' ')
}
