/*
 * Mutations that each disable one rule of docs/internals/fencing.md on a node: `npm run sim -- data --without RULE`.
 * fencing.test.ts shows that every rule is needed.
 */
import type { DataNode } from '../harness/data-node.ts'

const fencingOf = ({ mesh }: DataNode) => mesh.routing.forwardProtocol.fencing

export const FENCING_RULES = {
  'permits-expire'(node) {
    const fencing = fencingOf(node)
    const issue = fencing.issue.bind(fencing)
    fencing.issue = (...args) => ({ ...issue(...args), deadlineMs: Number.MAX_SAFE_INTEGER })
  },
  'term-fences-permits'(node) {
    fencingOf(node).beforeServing = () => {}
  },
} satisfies Record<string, (node: DataNode) => void>
