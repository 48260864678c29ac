/**
 * Command access [Table]: the token that each command needs over REST. Commands that change the state of a connection are not
 * available, because a proxy may send the requests of many clients over one connection.
 */
import { ADMIN, READONLY } from '../../commands/command.ts'
import type { CommandRow } from '../../commands/command-row.ts'
import { allows, tokenNameOf } from '../http-admission.ts'
import type { Access } from '../route.ts'

/** `stream`: available only as an event stream. */
type Need = Access | 'stream' | 'unavailable'

/** Exceptions to the rule in `needOf`. */
const EXCEPTIONS: readonly (readonly [Need, string])[] = [
  ['read', 'ping echo time info client|setinfo cluster|info cluster|keyslot'],
  // As with Upstash, the read-only token reads only keys whose names the client knows. A script could also block the node.
  ['write', 'keys scan randomkey eval_ro evalsha_ro fcall_ro'],
  ['stream', 'subscribe psubscribe monitor'],
  ['unavailable', 'ssubscribe unsubscribe punsubscribe sunsubscribe readonly readwrite asking'],
  ['unavailable', 'client|no-evict mesh|consistency mesh|trace'],
]
const NEEDS = new Map(EXCEPTIONS.flatMap(([need, names]) => names.split(' ').map((name) => [name, need])))

export function needOf({ flags, fullName, group }: CommandRow): Need {
  const exception = NEEDS.get(fullName)
  if (exception !== undefined) return exception
  if ((flags & ADMIN) !== 0) return 'admin'
  if (group === 'connection' || group === 'transactions') return 'unavailable'
  return (flags & READONLY) !== 0 ? 'read' : 'write'
}

/** The error reply, or undefined if the command may run. */
export function refusesCommand(name: string, need: Need, access: Access): string | undefined {
  if (need === 'unavailable')
    return `ERR '${name}' is not available over REST: it needs a connection of its own`
  if (need === 'stream') return `ERR '${name}' is an event stream over REST: use the path /${name}`
  return allows(access, need)
    ? undefined
    : `NOPERM '${name}' needs the token that --${tokenNameOf(need)} sets`
}
