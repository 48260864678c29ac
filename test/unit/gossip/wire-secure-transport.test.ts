/*
 * Tests gossip over a transport that does the encryption, so that packets are only stamped and bound to their receiver.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { dropsOf, keyOf, NOTE, WireHarness } from './wire-harness.ts'

const SECURE = { isTransportSecure: true }

test('a packet that waits for a handshake survives the reuse of its receive buffer', () => {
  const [a, b] = [new WireHarness('a', SECURE), new WireHarness('b', SECURE)]
  const packet = a.packetOf([NOTE, 'hello', 1])
  b.deliverWithoutHandshake(a.address, packet)
  assert.deepEqual(b.messages(), [])
  packet.bytes.fill(0)
  a.deliverWithoutHandshake(b.address, b.sent()[0]!)
  b.deliverWithoutHandshake(a.address, a.sent()[0]!)
  assert.deepEqual(b.messages(), [[NOTE, 'hello', 1]])
})

test('unstamped and truncated packets are dropped', () => {
  const b = new WireHarness('b', SECURE)
  b.deliver('c:1', new WireHarness('c').packetOf([NOTE, 'hello', 1]))
  assert.deepEqual(dropsOf(b), { unencrypted: 1 })
  const packet = new WireHarness('a', SECURE).packetOf([NOTE, 'hello', 1])
  for (let length = 0; length < packet.bytes.length; length++)
    b.deliver('a:1', { ...packet, bytes: packet.bytes.subarray(0, length) })
  assert.deepEqual(b.messages(), [])
})

test('a member with keys, or without a secure transport, refuses packets that are only stamped', () => {
  const packet = new WireHarness('a', SECURE).packetOf([NOTE, 'hello', 1])
  for (const options of [{}, { keys: [keyOf(1)] }, { ...SECURE, keys: [keyOf(1)] }]) {
    const b = new WireHarness('b', options)
    b.deliver('a:1', packet)
    assert.deepEqual(dropsOf(b), { undecryptable: 1 })
  }
})
