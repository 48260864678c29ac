/*
 * Intentional differences from redis-server that the fuzzer tolerates, each with a reason. The goal is an empty list.
 *
 * An entry matches a specific command and the shape of both replies, never a whole group of commands.
 */
import { type Argument, type Reply, show } from '../../support/reply.ts'

export interface Allowed {
  readonly reason: string
  readonly covers: (argv: readonly Argument[], ours: Reply, theirs: Reply) => boolean
}

export const ALLOWED: readonly Allowed[] = [
  {
    reason:
      'elements of a set or sorted set whose weights are equal come in the order of a hash that is seeded at start',
    covers: (argv, ours, theirs) => {
      const args = argv.map((arg) => String(arg).toLowerCase())
      return /^sort(_ro)?$/.test(args[0]!) && args.includes('by') && isReordered(ours, theirs)
    },
  },
  {
    reason: 'a list that has shrunk is a listpack as soon as it fits; Redis waits until it is half that size',
    covers: (argv, ours, theirs) =>
      argv[0] === 'OBJECT' && ours.value === 'listpack' && theirs.value === 'quicklist',
  },
  {
    reason: 'DELEX has no conditions with a digest, so its error does not name them',
    covers: (argv, ours, theirs) =>
      argv[0] === 'DELEX' &&
      [ours, theirs].every(({ value }) => String(value).startsWith('ERR Invalid condition')),
  },
]

function isReordered(ours: Reply, theirs: Reply): boolean {
  if (typeof ours.value === 'string' || typeof theirs.value === 'string') return false
  const [one, other] = [ours.value, theirs.value].map((replies) => replies.map((reply) => show(reply)).sort())
  return JSON.stringify(one) === JSON.stringify(other)
}
