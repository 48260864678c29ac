/*
 * Optional features of newer servers that the importer cannot read. The error must name the feature, because the operator has to
 * remove it at the source.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { loadFile } from './loaded-file.ts'

const KEY = '\x04name'
const CASES = [
  ['a key marked by BLESS', `REDIS0017\xf1\x00${KEY}\x01v`, /BLESS CLEAR.*maxmemory-protected-keys/],
  ['a small set with a member TTL', `REDIS0017\x22${KEY}`, /sets whose members have a TTL.*"name"/],
  ['a large set with a member TTL', `REDIS0017\x23${KEY}`, /sets whose members have a TTL.*"name"/],
  ['an array', `REDIS0014\x1c${KEY}`, /does not support arrays.*"name"/],
  ['a path hash', `VALKEY081\x17${KEY}`, /does not support path hashes.*"name"/],
  ['a type that only Valkey uses, in a file of Redis', `REDIS0012\x17${KEY}`, /values of the RDB type 23/],
  ['a file that is compressed as a whole', 'VCS\x01\x01\x00\x01\x04\x22\x4d\x18', /rdbcompression yes/],
] as const

for (const [name, bytes, pattern] of CASES) {
  test(`the error for ${name} names the cause`, () => {
    assert.throws(() => loadFile(Buffer.from(bytes, 'latin1')), pattern)
  })
}
