/* Datagrams under injected faults: lost, late or cut off, and unchanged without faults. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { DatagramFaults } from '../../../src/transport/datagram-faults.ts'
import { Faults } from '../../../src/transport/fault-injection.ts'
import { Clock, rngOf } from './transport-harness.ts'

function createHarness() {
  const clock = new Clock()
  const ports = {
    monotonicMs: () => clock.nowMs,
    random: rngOf(5),
    after: (ms: number, run: () => void) => clock.after(ms, run),
  }
  const faults = new Faults(ports)
  const sent: string[] = []
  const datagrams = new DatagramFaults(faults, (to, bytes) => sent.push(`${to} ${bytes[0]}`))
  return { clock, faults, datagrams, sent }
}

test('without faults datagrams pass unchanged', () => {
  const { datagrams, sent } = createHarness()
  datagrams.send('b:1', Uint8Array.of(7))
  assert.deepEqual(sent, ['b:1 7'])
  assert.equal(datagrams.acceptsFrom('b:1'), true)
})

test('a cut-off peer neither receives nor sends datagrams, and none are kept for later', () => {
  const { clock, datagrams, faults, sent } = createHarness()
  faults.set('b:1', { isCutOut: true, isCutIn: true })
  datagrams.send('b:1', Uint8Array.of(1))
  datagrams.send('c:1', Uint8Array.of(2))
  assert.deepEqual([datagrams.acceptsFrom('b:1'), datagrams.acceptsFrom('c:1')], [false, true])
  faults.heal()
  clock.run(1000)
  assert.deepEqual(sent, ['c:1 2'])
  assert.equal(datagrams.acceptsFrom('b:1'), true)
  assert.equal(datagrams.counters.dropped, 2)
})

test('a share of the datagrams is lost', () => {
  const { datagrams, faults, sent } = createHarness()
  faults.setAll({ dropShare: 0.25 })
  for (let i = 0; i < 400; i++) datagrams.send('b:1', Uint8Array.of(1))
  assert.ok(sent.length > 260 && sent.length < 340, `${sent.length}`)
})

test('a delayed datagram keeps its bytes, even if the buffer is reused meanwhile', () => {
  const { clock, datagrams, faults, sent } = createHarness()
  faults.setAll({ delayMsMin: 10, delayMsMax: 20 })
  const bytes = Uint8Array.of(1)
  datagrams.send('b:1', bytes)
  bytes[0] = 2
  clock.run(9)
  assert.deepEqual(sent, [])
  clock.run(11)
  assert.deepEqual(sent, ['b:1 1'])
})
