/**
 * The limits that a data node applies to edge nodes. They run alongside applications, so they are limited like clients.
 * Each authenticates with a key tied to an ACL user, and is refused with `user` if that user is disabled.
 */
import { FETCHED_BYTES_MAX } from '../../mesh/routing/internal-commands/fetch-keys.ts'
import type { NodeState } from '../../redis/session/node-state.ts'
import { frameBytesMax } from '../../transport/frame.ts'
import type { EdgePolicy } from '../../transport/link-ports.ts'

/** Allowance for a frame's metadata: request headers, the user's ACL rules, and watched keys. */
const OVERHEAD_BYTES = 4 * 2 ** 20
const INPUT_BYTES_MAX = 2 ** 31

export function edgePolicyOf({ config, users }: NodeState): EdgePolicy {
  return {
    refusalOf(edgeUser) {
      // A starting node's files may still list a user that has since been deleted.
      if (!users.isKnown) return 'starting'
      return users.ofEdgeKey(edgeUser).isOn ? undefined : 'user'
    },
    // A frame holds one long request, or a key that moves between two primaries. Batches of requests are shorter than such a key.
    frameBytesMax() {
      const requestBytes = Math.max(config.number('client-query-buffer-limit'), FETCHED_BYTES_MAX)
      return Math.min(frameBytesMax, requestBytes + OVERHEAD_BYTES)
    },
    inputBytesMax() {
      return Math.max(
        this.frameBytesMax(),
        Math.min(Math.floor(config.memoryBudgetBytes / 4), INPUT_BYTES_MAX),
      )
    },
  }
}
