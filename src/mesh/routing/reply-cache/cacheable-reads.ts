/** Decides which requests are cached, among those whose command's definition allows it (`replyCache`). */
import type { Args } from '../../../../resp/index.ts'
import type { CommandSpec } from '../../../redis/commands/command-spec.ts'

/** Also the limit for the sum of the elements of an MGET. */
export const REPLY_BYTES_MAX = 2 ** 20
const REQUEST_BYTES_MAX = 65_536
const MGET_KEYS_MAX = 1024
/** An HMGET with more fields depends on the whole key. */
const FIELDS_MAX = 256
const ASTERISK = 42

export function isCacheableRead({ keys, replyCache }: CommandSpec, args: Args): boolean {
  if (replyCache === undefined || args.requestEnd - args.requestStart > REQUEST_BYTES_MAX) return false
  if (args.count === 2) return true
  if (replyCache === 'each-key') return args.count - 1 <= MGET_KEYS_MAX
  // Entries compare the raw bytes after the key. In an inline request, those do not delimit the arguments.
  return keys.last === 1 && args.bytes[args.requestStart] === ASTERISK
}

export function readsOnlyFields({ replyCache }: CommandSpec, args: Args): boolean {
  return replyCache === 'fields' && args.count - 2 <= FIELDS_MAX
}

export function readsTtl({ replyCache }: CommandSpec): boolean {
  return replyCache === 'ttl-seconds' || replyCache === 'ttl-milliseconds'
}

/** The keys of a cacheable read are its first arguments. */
export function keyCountOf({ replyCache }: CommandSpec, args: Args): number {
  return replyCache === 'each-key' ? args.count - 1 : 1
}
