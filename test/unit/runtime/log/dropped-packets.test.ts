// Checks that dropped gossip packets are summarized in one log line per minute.

import assert from 'node:assert/strict'
import test from 'node:test'
import { newMessengerCounters } from '../../../../gossip/wire/wire-ports.ts'
import { DroppedPackets } from '../../../../src/runtime/log/dropped-packets.ts'

test('dropped packets are logged once a minute by reason, and routine drops are not', () => {
  const lines: string[] = []
  const dropped = new DroppedPackets({ report: (_level, _event, message) => lines.push(message) })
  const counts = { ...newMessengerCounters().dropped, disallowed: 0 }
  const pass = (fromMs: number, toMs: number): void => {
    for (let nowMs = fromMs; nowMs < toMs; nowMs += 50) dropped.onTick(() => counts, nowMs)
  }
  pass(0, 200_000)
  counts.self = 7
  counts.budget = 9
  pass(200_000, 300_000)
  assert.deepEqual(lines, [])
  counts.undecryptable = 120
  counts.magic = 2
  counts.decode = 1
  pass(300_000, 500_000)
  counts.disallowed = 1
  pass(500_000, 700_000)
  assert.deepEqual(lines, [
    '123 packets of gossip dropped in the last minute: 120 encrypted with a different mesh-secret, or corrupt; 3 not gossip packets',
    '1 packet of gossip dropped in the last minute: 1 from other machines, and this node has no mesh-secret',
  ])
})
