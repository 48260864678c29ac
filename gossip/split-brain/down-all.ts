/**
 * down-all [Rule]: any split downs the whole mesh, for users who prefer a full restart to any risk of two surviving sides.
 * Pekko's and atomr's rules are the same here.
 */
import type { AtomrSides } from './atomr-sides.ts'
import type { Outcome } from './decision.ts'
import { downAll, stay } from './outcomes.ts'
import type { Partition } from './partition.ts'

export function downEveryone(partition: Partition): Outcome {
  return partition.unreachable.size === 0
    ? stay('no member is unreachable')
    : downAll('a member is unreachable')
}

export function downEveryoneAtomr(sides: AtomrSides): Outcome {
  return sides.unreachable.length === 0
    ? stay('no member is unreachable')
    : downAll('a member is unreachable')
}
