import assert from 'node:assert/strict'
import test from 'node:test'
import { InProcessClusterTransport, InProcessRegistry } from '../../support/in-process-gossip.ts'

type Event = readonly [kind: string, peer: string, bytes?: readonly number[]]

class ScratchStore {
  readonly due: (() => void)[] = []
  readonly network: InProcessRegistry

  constructor(inFlightCountMax?: number) {
    const timing = { after: (_delayMs: number, run: () => void) => void this.due.push(run) }
    this.network = new InProcessRegistry(timing, inFlightCountMax)
  }

  transport(address: string): { transport: InProcessClusterTransport; events: Event[] } {
    const events: Event[] = []
    const transport = new InProcessClusterTransport(this.network, address, {
      onDatagram: (from, bytes) => events.push(['datagram', from, [...bytes]]),
      onStream: (from, bytes) => events.push(['stream', from, [...bytes]]),
      onStreamFailed: (to) => events.push(['failed', to]),
    })
    transport.start()
    return { transport, events }
  }

  run(): void {
    for (const run of this.due.splice(0)) run()
  }
}

test('delivers datagrams and streams to the addressed transport, asynchronously and in order', () => {
  const scratch = new ScratchStore()
  const [a, b] = [scratch.transport('a:1'), scratch.transport('b:1')]
  a.transport.sendDatagram('b:1', Uint8Array.of(1))
  a.transport.sendStream('b:1', Uint8Array.of(2))
  assert.deepEqual(b.events, [])
  scratch.run()
  assert.deepEqual(b.events, [
    ['datagram', 'a:1', [1]],
    ['stream', 'a:1', [2]],
  ])
  assert.deepEqual(scratch.network.counters, { delivered: 2, datagramsLost: 0, streamsFailed: 0 })
})

test('the sender may reuse its bytes after the call, even if they are a Buffer', () => {
  const scratch = new ScratchStore()
  const [a, b] = [scratch.transport('a:1'), scratch.transport('b:1')]
  for (const bytes of [Uint8Array.of(1), Buffer.from([1])]) {
    a.transport.sendDatagram('b:1', bytes)
    bytes.fill(9)
  }
  scratch.run()
  assert.deepEqual(
    b.events.map(([, , bytes]) => bytes),
    [[1], [1]],
  )
})

test('nodes that share the registry discover each other, and an address belongs to one node', () => {
  const scratch = new ScratchStore()
  const { transport } = scratch.transport('a:1')
  scratch.transport('b:1')
  assert.deepEqual(scratch.network.addresses, ['a:1', 'b:1'])
  transport.start()
  assert.throws(() => scratch.transport('a:1'), /a:1 is in use/)
  transport.stop()
  transport.stop()
  assert.deepEqual(scratch.network.addresses, ['b:1'])
  scratch.transport('a:1')
})

test('transports in different registries are isolated', () => {
  const [one, two] = [new ScratchStore(), new ScratchStore()]
  const a = one.transport('a:1')
  const b = two.transport('b:1')
  a.transport.sendDatagram('b:1', Uint8Array.of(1))
  one.run()
  two.run()
  assert.deepEqual(b.events, [])
})

test('a datagram to an unknown address is dropped, and a stream reports a failure', () => {
  const scratch = new ScratchStore()
  const { transport, events } = scratch.transport('a:1')
  transport.sendDatagram('nobody:1', Uint8Array.of(1))
  transport.sendStream('nobody:1', Uint8Array.of(1))
  scratch.run()
  scratch.run()
  assert.deepEqual(events, [['failed', 'nobody:1']])
  assert.deepEqual(scratch.network.counters, { delivered: 0, datagramsLost: 1, streamsFailed: 1 })
})

test('a stopped transport neither sends, receives nor reports failures', () => {
  const scratch = new ScratchStore()
  const [a, b] = [scratch.transport('a:1'), scratch.transport('b:1')]
  a.transport.sendDatagram('b:1', Uint8Array.of(1))
  b.transport.stop()
  b.transport.sendDatagram('a:1', Uint8Array.of(1))
  a.transport.sendStream('b:1', Uint8Array.of(1))
  a.transport.stop()
  scratch.run()
  scratch.run()
  assert.deepEqual([a.events, b.events], [[], []])
})

test('a saturated network drops datagrams and fails streams, reporting once per address', () => {
  const scratch = new ScratchStore(10)
  const [a, b] = [scratch.transport('a:1'), scratch.transport('b:1')]
  for (let count = 0; count < 30; count++) a.transport.sendDatagram('b:1', Uint8Array.of(count))
  for (let count = 0; count < 30; count++) a.transport.sendStream('b:1', Uint8Array.of(count))
  assert.equal(scratch.due.length, 11)
  scratch.run()
  assert.equal(b.events.length, 10)
  assert.deepEqual(a.events, [['failed', 'b:1']])
  assert.deepEqual(scratch.network.counters, { delivered: 10, datagramsLost: 20, streamsFailed: 30 })
})
