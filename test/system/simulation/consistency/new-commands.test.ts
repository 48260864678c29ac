/*
 * A new read that depends on the clock must be right without its author knowing about reply caches and leases. These
 * tests add commands to the table of their process, so they need a file of their own.
 */
// runner: slots 32

import assert from 'node:assert/strict'
import test from 'node:test'
import { type Command, FAST, READONLY } from '../../../../src/redis/commands/command.ts'
import { families } from '../../../../src/redis/commands/families.ts'
import { READS_KEY } from '../../../../src/redis/commands/key-specs.ts'
import { createClientFixture, type Directives } from '../../../simulation/fixtures/client-fixture.ts'
import { runUntil } from '../../../simulation/harness/data-helpers.ts'
import { grantEagerly } from '../../../simulation/workloads/leases.ts'

const NOW: Command = {
  name: 'now',
  arity: 2,
  flags: READONLY | FAST,
  keySpecs: READS_KEY,
  group: 'generic',
  run: ({ nowMs, reply }) => reply.integer(Math.floor(nowMs)),
  summary: 'Returns the time at the primary of a key',
  since: '0.1.0',
  complexity: 'O(1)',
  syntax: 'key',
}
const registered = families as (readonly Command[])[]
registered.push([
  NOW,
  { ...NOW, name: 'now-cached', replyCache: 'key' },
  { ...NOW, name: 'now-at-replica', replicaRead: 'touches' },
])

/** Waits until a replica answers `shortcut` by itself, and checks that it still forwards NOW. */
function assertOnlyShortcutIsLocal(directives: Directives, shortcut: string): void {
  const { at, mesh, primary, replica } = createClientFixture(() => directives)
  mesh.up.forEach(grantEagerly)
  assert.equal(at(primary).call('SET k v'), '+OK')
  const client = at(replica)
  const { counters } = mesh.nodes[replica]!.mesh.forwards
  const isLocal = (command: string): boolean => {
    const before = counters.forwarded
    assert.match(client.call(`${command} k`), /^:\d+$/)
    return counters.forwarded === before
  }
  runUntil(mesh, `the replica answers ${shortcut}`, () => isLocal(shortcut), 1)
  for (let round = 0; round < 3; round++) assert.deepEqual([isLocal('NOW'), isLocal(shortcut)], [false, true])
}

test('a read is cached only if its definition allows it', () => {
  assertOnlyShortcutIsLocal({ 'max-staleness': '5000', 'replica-leases': 'no' }, 'NOW-CACHED')
})

test('a replica answers a read only if its definition allows it', () => {
  assertOnlyShortcutIsLocal({}, 'NOW-AT-REPLICA')
})
