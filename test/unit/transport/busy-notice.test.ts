// Tests busy notices: what a blocked node's background thread sends, and which notices are accepted.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import dgram from 'node:dgram'
import test from 'node:test'
import {
  type BusyNotice,
  BusyPeers,
  decodeBusyNotice,
  encodeBusyNotice,
  NOTICE_TTL_MS,
} from '../../../src/transport/busy-notice.ts'
import { BusyThread } from '../../../src/transport/busy-thread.ts'
import { CIPHERS, openDatagram, SALT_BYTES, sealDatagram } from '../../../src/transport/sealed-datagram.ts'

const KEY = randomBytes(32)
const NOTICE: BusyNotice = {
  id: 'a'.repeat(40),
  generation: 1_797_728_263_255,
  sentMs: 1_797_728_299_001,
}

const sealed = (): Uint8Array => sealDatagram(encodeBusyNotice(NOTICE), KEY, randomBytes(SALT_BYTES), CIPHERS)

test('a sealed busy notice round-trips only with its key, and its ciphertext never repeats', () => {
  const other = Buffer.concat([KEY.subarray(0, 2), randomBytes(30)])
  assert.deepEqual(decodeBusyNotice(openDatagram(sealed(), [other, KEY])!), NOTICE)
  assert.equal(openDatagram(sealed(), [other]), undefined)
  assert.notDeepEqual(sealed().subarray(20), sealed().subarray(20))
  assert.ok(!Buffer.from(sealed()).includes(NOTICE.id))
})

test('a sealed datagram that was changed or truncated anywhere is ignored', () => {
  const bytes = sealed()
  for (let at = 0; at < bytes.length; at++) {
    const changed = Uint8Array.from(bytes)
    changed[at]! ^= 1
    assert.equal(openDatagram(changed, [KEY]), undefined, `byte ${at}`)
    assert.equal(openDatagram(bytes.subarray(0, at), [KEY]), undefined, `${at} bytes`)
    assert.equal(decodeBusyNotice(bytes.subarray(0, at)), undefined)
  }
})

test('a busy notice is valid for a short time, and a replayed one is ignored', () => {
  const peers = new BusyPeers()
  const { generation, id, sentMs } = NOTICE
  assert.equal(peers.onNotice(NOTICE, 1000), true)
  assert.deepEqual(
    [peers.isBusy(id, 1000), peers.isAnyBusy(1000), peers.isBusy('b', 1000)],
    [true, true, false],
  )
  assert.deepEqual(
    [peers.isBusy(id, 1000 + NOTICE_TTL_MS), peers.isAnyBusy(1000 + NOTICE_TTL_MS)],
    [false, false],
  )
  assert.equal(peers.onNotice(NOTICE, 2000), false)
  assert.equal(
    peers.onNotice({ ...NOTICE, generation: generation - 1, sentMs: sentMs + 9 }, 2000),
    false,
    'a former life',
  )
  assert.equal(peers.isBusy(id, 2000), false)
  assert.equal(peers.onNotice({ ...NOTICE, sentMs: sentMs + 1 }, 2000), true)
  assert.equal(
    peers.onNotice({ ...NOTICE, generation: generation + 1, sentMs: 1 }, 2000),
    true,
    'a later life, whatever its clock',
  )
  assert.equal(peers.counters.noticesRefused, 2)
  peers.forget(id)
  assert.deepEqual([peers.isBusy(id, 2000), peers.isAnyBusy(2000)], [false, false])
})

test('while the event loop is blocked, a thread sends busy notices', async () => {
  const socket = dgram.createSocket('udp4')
  const notices: (BusyNotice | undefined)[] = []
  socket.on('message', (bytes) => notices.push(decodeBusyNotice(openDatagram(bytes, [KEY])!)))
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve))
  const errors: unknown[] = []
  const thread = new BusyThread({
    id: NOTICE.id,
    sharesLoop: () => false,
    isSilent: () => false,
    onError: (error) => errors.push(error),
  })
  const beating = setInterval(() => thread.beat(20), 20)
  const generation = 42
  thread.configure({
    peers: [{ address: `127.0.0.1:${socket.address().port}`, key: KEY }],
    generation,
    limitMs: 60_000,
  })
  try {
    // The first report shows that the thread runs; before that nothing can be expected of it.
    for (;;) {
      thread.beat(20)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 450)
      if (thread.awakeMs() > 0) break
      await new Promise((resolve) => setImmediate(resolve))
    }
    while (notices.length === 0) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)
      assert.ok(thread.awakeMs() > 0)
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
    assert.deepEqual(errors, [])
    for (const notice of notices) assert.deepEqual([notice?.id, notice?.generation], [NOTICE.id, generation])
  } finally {
    clearInterval(beating)
    thread.close()
    socket.close()
  }
})

test('an idle node sends few heartbeats, and the thread waits longer before it sends a notice', async () => {
  const socket = dgram.createSocket('udp4')
  await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve))
  const thread = new BusyThread({
    id: NOTICE.id,
    sharesLoop: () => false,
    isSilent: () => false,
    onError: assert.fail,
  })
  try {
    thread.configure({
      peers: [{ address: `127.0.0.1:${socket.address().port}`, key: KEY }],
      generation: 42,
      limitMs: 60_000,
    })
    const startMs = performance.now()
    thread.beat(1000)
    await new Promise((resolve) => socket.once('message', resolve))
    const elapsedMs = performance.now() - startMs
    assert.ok(elapsedMs >= 1000, `the first notice came after ${elapsedMs} ms`)
    // An earlier tick wakes the thread, however long it had planned to sleep.
    thread.beat(3_600_000)
    await new Promise((resolve) => setTimeout(resolve, 200))
    thread.beat(0)
    await new Promise((resolve) => socket.once('message', resolve))
  } finally {
    thread.close()
    socket.close()
  }
})

test('a notice that only shows the peer to be alive neither begins nor ends a busy period', () => {
  const peers = new BusyPeers()
  const alive = (sentMs: number) =>
    decodeBusyNotice(encodeBusyNotice({ ...NOTICE, sentMs, isAliveOnly: true }))!
  assert.deepEqual([peers.onNotice(alive(1), 1000), peers.isAnyBusy(1000)], [true, false])
  peers.onNotice({ ...NOTICE, sentMs: 2 }, 1000)
  assert.deepEqual([peers.onNotice(alive(3), 1000), peers.isAnyBusy(1000)], [true, true])
  assert.equal(peers.onNotice(alive(3), 1000), false)
})
