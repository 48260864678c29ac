/*
 * Compares the values of copies that have the same term and version. It reads whole values through the entry codec, and shares
 * no code with the scrub's digests, so that it also finds what the scrub overlooks.
 */

import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { TYPE_HASH, TYPE_SET } from '../../../src/store/entry.ts'
import { writeEntry } from '../../../src/store/entry-codec.ts'
import { SLOT_COUNT } from '../../../src/store/index/hash-slot.ts'
import type { Keyspace } from '../../../src/store/keyspace.ts'
import { EntryElements } from '../../../src/store/rdb/entry-elements.ts'
import type { DataNode } from '../harness/data-node.ts'

/** Returns the keys (as latin1) for which two nodes have the same term and version but different values. */
export function keysWithDifferentValues(nodes: readonly DataNode[]): string[] {
  const values = new Map<string, string>()
  const differing = new Set<string>()
  for (const { mesh, node } of nodes) {
    const { entries, index } = node.space
    if (node.space.totalKeyCount() === 0 || node.state.pause.isOn) continue
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (index.countOf(slot) === 0 || !mesh.roles.owns(slot)) continue
      index.each(slot, (_hash, ref) => {
        const start = entries.keyStart(ref)
        const key = entries.keyBuffer(ref).toString('latin1', start, start + entries.keyLength(ref))
        const stamp = `${entries.termOf(ref)} ${entries.versionOf(ref)}`
        const copy = `${stamp} ${entries.databaseOf(ref)} ${key}`
        const value = logicalValueOf(node.space, ref)
        if ((values.get(copy) ?? value) !== value) differing.add(key)
        values.set(copy, value)
      })
    }
  }
  return [...differing].sort()
}

const entry = new ByteWriter()

function logicalValueOf(space: Keyspace, ref: number): string {
  entry.clear()
  writeEntry(space, ref, entry)
  const elements = new EntryElements(entry)
  const texts: string[] = []
  while (elements.next()) {
    const { bytes, number, start, stop, valueStart, valueStop } = elements
    const name = bytes.toString('latin1', start, stop)
    texts.push(`${number} ${name.length} ${name}${bytes.toString('latin1', valueStart, valueStop)}`)
  }
  if (elements.type === TYPE_HASH || elements.type === TYPE_SET) texts.sort()
  return `${elements.type} ${space.entries.expiryOf(ref)} ${texts.join('\n')}`
}
