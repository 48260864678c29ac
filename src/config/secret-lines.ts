/**
 * Parses and validates the mesh-secret value. Error messages never quote it. Each line is either a secret or an edge
 * key, as printed by `hypercache secret --edge`:
 *
 *   edge:<key id>:<64 hex digits>:<ACL user>
 *
 * An edge key is a restricted credential for an edge node. It limits that node to the permissions of one ACL user.
 */
export interface EdgeKeyText {
  readonly id: string
  readonly hex: string
  readonly user: string
}

const LINES_MAX = 4
const LENGTH_MIN = 16
export const EDGE_USER = /^[!-~]{1,64}$/

export function secretLines(text: string): string[] {
  return [...new Set(text.split(/\r?\n/).filter((line) => line !== ''))]
}

export function edgeKeyText({ hex, id, user }: EdgeKeyText): string {
  return `edge:${id}:${hex}:${user}`
}

export function readEdgeKey(line: string): EdgeKeyText | undefined {
  const [, id, hex, user = ''] = /^edge:([0-9a-f]{8}):([0-9a-f]{64}):(.*)$/.exec(line) ?? []
  return EDGE_USER.test(user) ? { id: id!, hex: hex!, user } : undefined
}

/** Returns an error message, or undefined if the text is valid. An empty string means no secret. */
export function secretProblem(text: string, isEdgeNode: boolean): string | undefined {
  const lines = secretLines(text)
  const users = new Set(lines.map((line) => readEdgeKey(line)?.user))
  if (lines.length > LINES_MAX) return `it has more than ${LINES_MAX} lines: remove the oldest`
  if (lines.some((line) => line.length < LENGTH_MIN) || (lines.length === 0 && text !== ''))
    return `each line must have at least ${LENGTH_MIN} characters: hypercache secret prints a random one`
  if (lines.some((line) => line.startsWith('edge:') && readEdgeKey(line) === undefined))
    return 'an edge key is malformed: copy the whole line that hypercache secret --edge prints'
  if (users.size > 1) return 'its lines must be all secrets, or all edge keys of one user'
  if (!isEdgeNode && [...users][0] !== undefined)
    return 'an edge key is valid only on an edge node: use hypercache edge or virtual-nodes 0, or give this node the secret'
  return undefined
}
