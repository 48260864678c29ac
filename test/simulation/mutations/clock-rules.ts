/*
 * Mutations that each disable one rule of docs/internals/clocks.md on a node. Every mutation must make some seed of the
 * data simulator fail (rule-seeds.ts): `npm run sim -- data --kinds clock,kill --without RULE`.
 */
import { wallMsOf } from '../../../src/store/hybrid-logical-clock.ts'
import type { DataNode } from '../harness/data-node.ts'

export const CLOCK_RULES = {
  /** As in 0.1.0: versions follow the wall clock, and a replica refuses those that are two minutes ahead of its own. */
  'versions-use-mesh-time'({ mesh, node: { replay, space } }) {
    const follow = space.hlc.follow.bind(space.hlc)
    space.hlc.follow = () => follow(mesh.clock.wallMs())
    const applyRead = replay.applyRead.bind(replay)
    replay.applyRead = (nowMs) =>
      wallMsOf(replay.version) > nowMs + 120_000 && mesh.hasCaughtUp ? 'broken' : applyRead(nowMs)
  },
  /** Every owner expires keys according to its own clock. */
  'replicas-expire-by-primary'({ node }) {
    node.space.expiryClock = null
  },
} satisfies Record<string, (node: DataNode) => void>
