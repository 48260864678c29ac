/*
 * Mutations that each disable one rule of docs/internals/fencing.md on a node: `npm run sim -- data --without RULE`.
 * fencing.test.ts shows that every rule is needed.
 */
import type { DataNode } from './data-node.ts'

const fencingOf = ({ mesh }: DataNode) => mesh.routing.requests.fencing

export const FENCING_RULES = {
  'reports-wait-for-fence'(node) {
    fencingOf(node).whenFenced = (_peerId, _expiresMs, _slots, callback) => callback()
  },
  'permits-expire'(node) {
    const fencing = fencingOf(node)
    const issue = fencing.issue.bind(fencing)
    fencing.issue = (...args) => ({ ...issue(...args), deadlineMs: Number.MAX_SAFE_INTEGER })
  },
  'closed-links-are-fenced'({ mesh: { pool } }) {
    const onLinkClosed = pool.onLinkClosed.bind(pool)
    pool.onLinkClosed = (link) => {
      link.fencing.minGeneration = 0
      onLinkClosed(link)
    }
  },
  'recovery-fences-permits'(node) {
    fencingOf(node).onRecovered = () => {}
  },
  'orphans-are-superseded'({ mesh }) {
    mesh.replication.orphans.onRecovered = () => {}
  },
  /** Restores the behavior of 0.1.0. */
  'late-writes-are-fenced'(node): void {
    FENCING_RULES['reports-wait-for-fence'](node)
    FENCING_RULES['permits-expire'](node)
    FENCING_RULES['closed-links-are-fenced'](node)
    FENCING_RULES['recovery-fences-permits'](node)
  },
} satisfies Record<string, (node: DataNode) => void>
