/**
 * Derives the 40-character hex id by which Redis clients identify a node or shard. The id depends only on the name, so
 * it is the same on every node and survives restarts. It is not proof of identity.
 */
import { createHash } from 'node:crypto'

export function hexIdOf(name: string): string {
  return createHash('sha1').update(name, 'latin1').digest('hex')
}
