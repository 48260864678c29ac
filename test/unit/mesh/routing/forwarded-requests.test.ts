// Tests buffer management for forwarded requests. Peers send thousands of frames, so each frame must reuse or release
// its buffers.

import assert from 'node:assert/strict'
import test from 'node:test'
import { Args, SlabPool } from '../../../../resp/index.ts'
import type { SlotRoles } from '../../../../src/mesh/replication/roles/slot-roles.ts'
import { RefusedClients } from '../../../../src/mesh/routing/forwarding/client-order.ts'
import { headOf, requestBody } from '../../../../src/mesh/routing/forwarding/forward-codec.ts'
import { Forwarded, type ForwardedHost } from '../../../../src/mesh/routing/forwarding/forwarded-requests.ts'
import { keepArgs } from '../../../../src/redis/session/kept-args.ts'
import { TRUSTED } from '../../../../src/redis/users/user.ts'
import { recordAllocations } from '../../../support/buffer-allocations.ts'
import { NO_LEASES } from '../../../support/no-leases.ts'

test('a frame reuses the buffers of the previous one', () => {
  const host: ForwardedHost = {
    monotonicMs: () => 0,
    slabs: new SlabPool(),
    grantedLeases: NO_LEASES,
    sharedIndexWith: () => 0,
    followsParkedFrame: () => false,
    shouldScan: () => false,
    onLookAhead: () => {},
    userOf: () => TRUSTED,
    onRequest: ({ writer }) => writer.ok(),
    onTurnStart: () => {},
    onTurnEnd: () => {},
  }
  const body = requestBody(0, 0, Buffer.from('*1\r\n$4\r\nPING\r\n'))
  const replies: string[] = []
  const serve = (): void => {
    const respond = (bytes: Buffer | undefined, length: number): void => {
      replies.push(bytes!.toString('latin1', 8, length))
    }
    new Forwarded(host, 0, respond).begin('p', body).run()
  }
  serve()
  const made = recordAllocations(() => {
    for (let i = 0; i < 100; i++) serve()
  })
  assert.deepEqual(made, [])
  assert.deepEqual(replies, new Array(101).fill('+OK\r\n'))
})

test('bytes after the last request of a frame are not mistaken for the start of the next', () => {
  const names: string[] = []
  const host: ForwardedHost = {
    monotonicMs: () => 0,
    slabs: new SlabPool(),
    grantedLeases: NO_LEASES,
    sharedIndexWith: () => 0,
    followsParkedFrame: () => false,
    shouldScan: () => false,
    onLookAhead: () => {},
    userOf: () => TRUSTED,
    onRequest: ({ writer }, args) => {
      names.push(args.text(0))
      writer.ok()
    },
    onTurnStart: () => {},
    onTurnEnd: () => {},
  }
  for (const raw of ['*1\r\n$4\r\nPING\r\n*1\r\n$5\r\nWRO', '*1\r\n$4\r\nECHO\r\n']) {
    const body = requestBody(0, 0, Buffer.from(raw))
    new Forwarded(host, 0, () => {}).begin('p', body).run()
  }
  assert.deepEqual(names, ['PING', 'ECHO'])
})

test('a short request that is kept is copied to the heap', () => {
  const args = Args.from('SET', 'key', 'value')
  const before = process.memoryUsage().arrayBuffers
  const kept = Array.from({ length: 10_000 }, () => keepArgs(args))
  const grown = process.memoryUsage().arrayBuffers - before
  assert.ok(grown < 1_000_000, `${kept.length} of them take ${grown} bytes`)
  assert.equal(kept[9999]!.text(2), 'value')
})

test('a retry is refused while a request that it should precede is still parked', () => {
  let isFrameParked = true
  const host: ForwardedHost = {
    monotonicMs: () => 0,
    slabs: new SlabPool(),
    grantedLeases: NO_LEASES,
    sharedIndexWith: () => 0,
    followsParkedFrame: () => isFrameParked,
    shouldScan: () => false,
    onLookAhead: () => {},
    userOf: () => TRUSTED,
    onRequest: ({ writer }) => writer.ok(),
    onTurnStart: () => {},
    onTurnEnd: () => {},
  }
  const refused = new RefusedClients({ isSinglePrimary: true, counters: {} } as SlotRoles, () => 0)
  refused.add('p', 0, true)
  const retry = (): string => {
    let reply = ''
    const frame = new Forwarded(host, 0, (bytes, length) => (reply = bytes!.toString('latin1', 8, length)))
    frame.refused = refused
    frame.begin('p', requestBody(headOf(0, false, false, true), 0, Buffer.from('*1\r\n$4\r\nPING\r\n'))).run()
    return reply
  }
  assert.match(retry(), /NOTPRIMARY/)
  isFrameParked = false
  assert.equal(retry(), '+OK\r\n')
})
