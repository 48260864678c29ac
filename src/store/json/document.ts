/**
 * The JSON value type. A document's text (json-text.ts) is stored the same way as a string value.
 */
import type { ValueType } from '../collections/value-type.ts'
import { TYPE_JSON } from '../entry.ts'
import type { Keyspace } from '../keyspace.ts'
import { writeString } from '../strings/string.ts'
import { compact } from './json-text.ts'

/** Valid until the entry changes. */
export function documentOf({ entries }: Keyspace, ref: number): Buffer {
  const start = entries.valueStart(ref)
  return entries.valueBuffer(ref).subarray(start, start + entries.valueLength(ref))
}

export const jsonValueType: ValueType = {
  type: TYPE_JSON,
  write(space, ref, out): void {
    const text = documentOf(space, ref)
    out.sized(text, 0, text.length)
  },
  read(space, database, key, start, end, input): number {
    input.sized()
    const json = compact(input.bytes.subarray(input.start, input.stop))
    if (input.isBroken || typeof json === 'string') return 0
    const ref = space.create(database, TYPE_JSON, key, start, end, json.bytes.length)
    writeString(space, ref, 0, json.bytes, 0, json.bytes.length)
    return ref
  },
  length: (space, ref) => space.entries.valueLength(ref),
  encoding: () => 'raw',
}
