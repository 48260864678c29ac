/*
 * Tests frame compression: negotiation per link, and protection against malicious peers.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import zlib from 'node:zlib'
import { compressFrame, expandFrame, isAgreed, VALUES_BYTES_MAX } from '../../../src/transport/compression.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { RawPeer } from './raw-peer.ts'
import { TransportHarness } from './transport-harness.ts'

const HEADER = Buffer.from('head')

function u32(value: number): Buffer {
  return Buffer.from(new Uint32Array([value]).buffer).reverse()
}

test('a link compresses only if both nodes enable compression for it', () => {
  const pairs = [
    ['all a', 'all a'],
    ['dc a', 'dc b'],
    ['all a', 'dc b'],
    ['dc a', 'dc a'],
    ['all a', 'dc a'],
    ['all a', ''],
    ['', ''],
  ] as const
  for (const [at, [one, other]] of pairs.entries())
    assert.deepEqual([isAgreed(one, other), isAgreed(other, one)], [at < 3, at < 3])
})

test('a frame round-trips through compression, and random bytes stay uncompressed', () => {
  const body = Buffer.concat([randomBytes(2000), Buffer.alloc(3000, 'a'), randomBytes(7)])
  const both = (_body: Buffer, onValue: (start: number, end: number) => void): void => {
    onValue(0, 2000)
    onValue(2000, 5000)
  }
  const compressed = compressFrame(HEADER, body, both, zlib)!
  assert.ok(compressed.length < 2100 && compressed.includes(body.subarray(0, 2000)))
  assert.deepEqual(expandFrame(compressed, zlib), Buffer.concat([Buffer.from([0, 4]), HEADER, body]))
  assert.equal(compressFrame(HEADER, randomBytes(5000), both, zlib), undefined)
  for (let length = 2011; length < compressed.length; length++)
    assert.equal(expandFrame(compressed.subarray(0, length), zlib), undefined)
})

test('a compression bomb is refused whether or not it declares its length', () => {
  const half = VALUES_BYTES_MAX / 2
  const bomb = zlib.deflateRawSync(Buffer.alloc(half), { level: 1 })
  const frameOf = (...lengths: number[]): Buffer =>
    Buffer.concat([
      u32(2),
      Buffer.alloc(2),
      ...lengths.flatMap((length) => [u32(length), u32(bomb.length), bomb, u32(0)]),
    ])
  assert.equal(expandFrame(frameOf(half, half), zlib)?.length, 2 + VALUES_BYTES_MAX)
  for (const lengths of [[half, half, half], [2000], [half + 1], [2 ** 32 - 1]])
    assert.equal(expandFrame(frameOf(...lengths), zlib), undefined)
})

test('a compressed frame closes a link that has not negotiated compression', () => {
  const world = new TransportHarness()
  const node = world.node('a')
  const unknownPeer = new RawPeer(world, 'a')
  world.run(20)
  const ping = unknownPeer.frameOf(verbs.ping.number, 1, []).subarray(4)
  unknownPeer.send(verbs.compressed.number, 0, [], Buffer.concat([u32(ping.length), ping]))
  world.run(20)
  assert.ok(unknownPeer.isUp && unknownPeer.isClosed)
  assert.match(node.logLines.join(), /a compressed frame/)
})
