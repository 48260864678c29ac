/** A check drops entries without leaving a tombstone, so it must drop exactly the rows that the peer selected. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PeerPort } from '../../../src/replication/peer-port.ts'
import { SlotExchange } from '../../../src/replication/rebalance/slot-exchange.ts'
import { ByteWriter } from '../../../src/store/byte-writer.ts'
import { type Callback, PeerReply } from '../../../src/transport/link-ports.ts'
import { threeOwners, write } from './owners-scenarios.ts'
import { slotOfKey } from './owners-simulation.ts'

/** Starts a check of a slot with `count` keys. `select` supplies the peer's reply to the current page. */
function startCheck(count: number) {
  const { nodes, key } = threeOwners()
  const [node] = nodes
  const keys = Array.from({ length: count }, (_, index) => `{${key}}${index}`)
  for (const name of keys) write(node, `SET ${name} old`)
  const callbacks: Callback[] = []
  const peers: PeerPort = { request: (...args) => void callbacks.push(args[5]) }
  const results: boolean[] = []
  new SlotExchange(
    { ...node.exchange, peers },
    'a',
    slotOfKey(key),
    (isDone) => void results.push(isDone),
  ).check()
  const select = (...indexes: number[]): void => {
    const body = new ByteWriter()
    for (const index of indexes) body.u32(index)
    const reply = new PeerReply()
    reply.set(1, [], body.bytes, 0, body.length)
    callbacks.shift()!(reply)
  }
  return { node, keys, results, select, remaining: () => keys.filter((name) => node.has(name)) }
}

test('a check drops the selected rows of every page', () => {
  const { remaining, results, select } = startCheck(2500)
  let pages = 0
  for (; results.length === 0; pages++) select(0, 2)
  assert.ok(pages > 1)
  assert.deepEqual([results, remaining().length], [[true], 2500 - 2 * pages])
})

test('a check keeps a key that was written again after it was listed', () => {
  const { keys, node, remaining, results, select } = startCheck(2)
  write(node, `SET ${keys[0]} new`)
  select(0, 1)
  assert.deepEqual([results, remaining()], [[true], [keys[0]]])
})

test('a check fails and drops nothing if an index is repeated or outside the page', () => {
  for (const invalid of [0, 2]) {
    const { keys, remaining, results, select } = startCheck(2)
    select(0, invalid)
    assert.deepEqual([results, remaining()], [[false], keys])
  }
})
