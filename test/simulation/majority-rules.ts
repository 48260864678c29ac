/*
 * Mutations that each disable one part of the majority rule (docs/internals/disk-majority.md). Every mutation must fail
 * some seed of lost-machines.ts (rule-seeds.ts).
 */
import type { DataNode } from './data-node.ts'

export const MAJORITY_RULES = {
  'majority-resumes'({ mesh }) {
    mesh.diskMajority!.history.checkpoint = () => {}
  },
  'successors-are-recorded'({ mesh }) {
    const { history } = mesh.diskMajority!
    const checkpoint = history.checkpoint.bind(history)
    mesh.replication.past.journal = null
    history.checkpoint = (latest) => checkpoint(history.current?.checkpoint?.configuration ?? latest)
  },
  'old-disks-do-not-count'({ mesh }) {
    const { history } = mesh.diskMajority!
    const checkpoint = history.checkpoint.bind(history)
    history.checkpoint = (latest) => {
      checkpoint(latest)
      Object.assign(history.current!.checkpoint!, { generation: Number.MAX_SAFE_INTEGER })
    }
  },
} satisfies Record<string, (node: DataNode) => void>
