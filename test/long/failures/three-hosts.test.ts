// The largest mesh that is tested with real processes. The diagnostics show how long each step took.
import test from 'node:test'
import { loseNodeAndHostThenGrow, NEEDS_LINUX } from '../../system/failures/three-hosts.ts'

test(
  '24 nodes on three hosts lose a node and a host, get them back and grow, and lose no write',
  NEEDS_LINUX,
  (context) => loseNodeAndHostThenGrow(context, 8),
)
