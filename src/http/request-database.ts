/**
 * Decides which databases an HTTP request may use. Routes that read or change keys do not run commands as the requester, so
 * no later ACL check would stop them.
 */
import { NO_DATABASE_PERMISSION } from '../redis/commands/acl/permissions.ts'
import { isSelectable } from '../redis/commands/connection/connection.ts'
import type { NodeState } from '../redis/session/node-state.ts'
import type { User } from '../redis/users/user.ts'
import { DATABASE_COUNT } from '../store/entry.ts'
import { badRequest, type Problem, problem } from './problem.ts'

const OUT_OF_RANGE = badRequest('ERR DB index is out of range')
const NO_PERMISSION = problem(403, 'FORBIDDEN', `NOPERM ${NO_DATABASE_PERMISSION}`)
const NO_SELECT = problem(
  403,
  'FORBIDDEN',
  "NOPERM this request needs permission to run the 'select' command",
)

/** The database of a request that names none. */
export function defaultDatabaseOf(node: NodeState, user: User): number {
  return databaseOwnerOf(node, user).homeDatabase
}

/** The user of an HTTP token has no rules, but at a node with an edge key it gets only the databases of that key. */
function databaseOwnerOf({ users }: NodeState, user: User): User {
  const { edgeUser, isKnown } = users
  return user.isUnrestricted && edgeUser !== undefined && isKnown ? users.ofEdgeKey(edgeUser) : user
}

/** In ascending order. Without permission to run SELECT, a user has only its home database. */
export function selectableDatabases(node: NodeState, user: User): number[] {
  const owner = databaseOwnerOf(node, user)
  const candidates = node.users.may(user, 'select') ? [...Array(DATABASE_COUNT).keys()] : [owner.homeDatabase]
  return candidates.filter(
    (database) => isSelectable(database, node.config) && owner.mayUseDatabase(database),
  )
}

/** Returns the database of a request that stands for `command`, which the user must be allowed to run on all keys there. */
export function databaseOfRequest(
  node: NodeState,
  user: User,
  command: string,
  database = defaultDatabaseOf(node, user),
): number | Problem {
  const { config, users } = node
  if (!users.may(user, command, true, database)) return NO_PERMISSION
  if (database !== user.homeDatabase && !users.may(user, 'select')) return NO_SELECT
  return isSelectable(database, config) ? database : OUT_OF_RANGE
}
