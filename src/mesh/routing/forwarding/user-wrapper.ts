/**
 * Wraps a restricted user's script or transaction for forwarding, so that the primary can check each command against
 * the ACL.
 *
 *   MESH-AS  name  rules  request
 *
 * The rules are sent along with the name, so it does not matter if the primary has not yet received a change to the
 * user.
 */
import { Args } from '../../../../resp/index.ts'
import { permissionsOf, type User } from '../../../redis/users/user.ts'

const AS_USER = 'MESH-AS'
const rulesCache = new WeakMap<User, string>()

export function wrapRequest(user: User, request: Buffer): Buffer {
  if (user.isUnrestricted) return request
  const rules = rulesCache.get(user) ?? permissionsOf(user)
  rulesCache.set(user, rules)
  return Args.fromList([AS_USER, Buffer.from(user.name, 'latin1'), Buffer.from(rules, 'latin1'), request])
    .bytes
}

export function isWrapped(args: Args): boolean {
  return args.count === 4 && args.is(0, AS_USER)
}

/** Returns the inner request of a wrapper. */
export function unwrapRequest(args: Args): Buffer {
  return args.bytes.subarray(args.starts[3]!, args.ends[3]!)
}
