/**
 * Key owners [Rule]: asks each owner of a key which version it has. Unlike a read, this repairs nothing and moves no value.
 */
import type { Buffer } from 'node:buffer'
import { listed } from '../../log/operator-log.ts'
import { supersedes } from '../../store/conflict-rule.ts'
import { type Management, outputOf } from './management.ts'
import type { KeyCopy, KeyOwners } from './reports.ts'

export function lookUpOwners(
  management: Management,
  key: Buffer,
  database: number,
  done: (found: Omit<KeyOwners, 'key' | 'keyEncoding'>) => void,
): void {
  const { mesh, space } = management.node
  const {
    explanation,
    owners: nodes,
    primaryId,
    slot,
  } = mesh.explainSlot(space.groups.slotOf(key, 0, key.length))
  management.requestAll(nodes, 'copy', { key: key.toString('latin1'), database }, (copies) => {
    const owners = nodes.map(({ id, name }): KeyOwners['owners'][number] => {
      return {
        id,
        name,
        role: id === primaryId ? 'primary' : 'replica',
        copy: outputOf(copies.get(id)) ?? null,
      }
    })
    done({ slot, explanation, ...diagnose(owners), owners })
  })
}

function diagnose(owners: KeyOwners['owners']): Pick<KeyOwners, 'isAgreed' | 'summary'> {
  const copies = owners.flatMap(({ copy }) => copy ?? [])
  if (copies.length === 0) return { isAgreed: false, summary: 'No owner has answered.' }
  const newest = copies.reduce((best, copy) => (isNewer(copy, best) ? copy : best))
  const exists = newest.state === 'present'
  // An owner that has purged its tombstone agrees with one that still has it.
  const isBehind = (copy: KeyCopy): boolean => isNewer(newest, copy) && (exists || copy.state === 'present')
  const behind = owners.filter(({ copy }) => copy !== null && isBehind(copy)).map(({ name }) => name)
  const silent = owners.filter(({ copy }) => copy === null).map(({ name }) => name)
  const isAgreed = behind.length + silent.length === 0
  const sentences = [exists ? 'The key exists.' : 'The key does not exist.']
  if (isAgreed) sentences.push('All owners agree.')
  if (behind.length > 0) sentences.push(`The last write has not reached ${listed(behind)}.`)
  if (silent.length > 0) sentences.push(`No answer from ${listed(silent)}.`)
  return { isAgreed, summary: sentences.join(' ') }
}

function isNewer(copy: KeyCopy, other: KeyCopy): boolean {
  return supersedes(copy.version, copy.term, other.version, other.term)
}
