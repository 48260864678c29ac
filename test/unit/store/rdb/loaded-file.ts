/*
 * Parses an in-memory RDB file. A bad checksum, missing EOF marker or duplicate key fails the test.
 */
import assert from 'node:assert/strict'
import { RdbError, RdbReader } from '../../../../src/store/rdb/rdb-bytes.ts'
import { CONSISTENCY_FIELD, type FileKey, RdbFileReader } from '../../../../src/store/rdb/rdb-file.ts'

export interface LoadedFile {
  /** Keyed by `database:name`. */
  readonly keys: Map<string, FileKey>
  readonly libraries: string[]
  consistency?: string
}

export function loadFile(bytes: Buffer): LoadedFile {
  const file: LoadedFile = { keys: new Map(), libraries: [] }
  const [reader, input] = [new RdbFileReader(), new RdbReader(bytes, 0, bytes.length, 2 ** 30)]
  for (;;) {
    const record = reader.next(input)
    if (record instanceof RdbError) assert.fail(record.message)
    if (record.kind === 'end') return file
    if (record.kind === 'library') file.libraries.push(String(record.source))
    if (record.kind === 'auxiliary' && record.name === CONSISTENCY_FIELD)
      file.consistency = String(record.value)
    if (record.kind !== 'key') continue
    const name = `${record.database}:${record.name.toString('latin1')}`
    assert.ok(!file.keys.has(name), `${name} is in the file twice`)
    file.keys.set(name, record)
  }
}
