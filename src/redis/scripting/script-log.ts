/**
 * Writes `redis.log` messages to the node's log. The arguments are the level and the text.
 */
import type { Args } from '../../../resp/index.ts'
import type { Log, LogFields } from '../../runtime/log/log.ts'

/** Indexed by the values of `redis.LOG_DEBUG` through `redis.LOG_WARNING`. */
const LEVELS = ['debug', 'verbose', 'notice', 'warning'] as const

export function logForScript(log: Log, args: Args, fields?: LogFields): void {
  const text = args.bytes.toString('utf8', args.starts[1], args.ends[1])
  log[LEVELS[Number(args.text(0))]!]('script log message', { ...fields, text })
}
