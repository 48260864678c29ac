/* What follows from a command's definition, and which definitions are refused at startup. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { type Command, READONLY, WRITE } from '../../../../src/redis/commands/command.ts'
import { CommandSpec } from '../../../../src/redis/commands/command-spec.ts'
import { countedKeysAt, keyAt, keysFrom, READS_KEY } from '../../../../src/redis/commands/key-specs.ts'

function specOf(fields: Partial<Command>): CommandSpec {
  const docs = { summary: 'Reads', since: '0.1.0', complexity: 'O(1)', syntax: 'key' }
  const read = { name: 'read', arity: -4, flags: READONLY, keySpecs: READS_KEY, group: 'generic' } as const
  return new CommandSpec({ ...read, ...docs, run() {}, ...fields }, undefined, { next: 0 })
}

test('the range of keys joins the key specs that have fixed positions', () => {
  const rangeOf = (fields: Partial<Command>): number[] => Object.values(specOf(fields).keys)
  assert.deepEqual(rangeOf({ keySpecs: [keyAt(1, 'RO'), keyAt(2, 'RO')] }), [1, 2, 1])
  assert.deepEqual(rangeOf({ keySpecs: [keyAt(2, 'RO'), keysFrom(3, 'RO')] }), [2, -1, 1])
  assert.deepEqual(rangeOf({ keySpecs: [keysFrom(1, 'RO', { step: 2 })] }), [1, -1, 2])
  assert.deepEqual(rangeOf({ keySpecs: [keyAt(1, 'RO'), countedKeysAt(2, 'RO')], findKeys() {} }), [1, 1, 1])
})

const REFUSED: Record<string, readonly [Partial<Command>, RegExp]> = {
  'counted keys without a key finder': [{ keySpecs: [countedKeysAt(1, 'RO')] }, /need findKeys/],
  'a key finder without key specs': [{ keySpecs: [], findKeys() {} }, /without keySpecs/],
  'a cached write': [{ flags: WRITE, effect: 'self', replyCache: 'key' }, /only for reads/],
  'a script at a replica': [{ script: 'source', replicaRead: 'touches' }, /declare all their keys/],
  'a cached read of its second argument': [
    { keySpecs: [keyAt(2, 'RO')], replyCache: 'key' },
    /first argument/,
  ],
  'a cached random reply': [{ tips: ['nondeterministic_output'], replyCache: 'key' }, /deterministic/],
}

for (const [name, [fields, reason]] of Object.entries(REFUSED)) {
  test(`a definition is refused: ${name}`, () => assert.throws(() => specOf(fields), reason))
}
