/*
 * The handshake accepts a node of the same mesh with the same protocol and secret and the expected name; all others
 * are refused and counted.
 */

import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import test from 'node:test'
import { HeaderCodec } from '../../../src/transport/frame.ts'
import { Handshake, type HandshakeStep } from '../../../src/transport/handshake.ts'
import type { NodeIdentity, Refusal } from '../../../src/transport/link-ports.ts'
import { linkVerbNumberMax, PROTOCOL, type VerbSpec, verbs } from '../../../src/transport/verbs.ts'
import { headerIn } from '../../support/frame-header.ts'
import {
  ANY_EDGE,
  ANY_MESH,
  identityOf,
  type NodeOptions,
  rngOf,
  TransportHarness,
} from './transport-harness.ts'

const codec = new HeaderCodec()
const random = rngOf(5)
let serial = 0

function partOf(side: 'dialler' | 'acceptor', expectedId = '') {
  const nonce = Buffer.from(Array.from({ length: 16 }, () => Math.floor(random() * 256)))
  return {
    side,
    expectedId,
    serial: ++serial,
    nonce,
    meshes: ANY_MESH,
    edgePolicy: ANY_EDGE,
    binding: () => undefined,
  }
}

interface Message {
  verb: VerbSpec
  header: Buffer
}

function send(by: Handshake, verb: VerbSpec, fields: readonly unknown[]): Message {
  const header = Buffer.from(codec.encode(verb.number, 0, fields))
  by.onSent(verb, header)
  return { verb, header }
}

function receive(by: Handshake, message: Message): HandshakeStep {
  const fields = headerIn(message.header, 0, message.header.length)!
  return by.onFrame(fields[0] as number, fields.slice(2), () => message.header)
}

/** Runs the four steps; returns the last result and all messages. */
function runHandshake(
  a: NodeIdentity,
  b: NodeIdentity,
  alter: (message: Message) => Message = (message) => message,
) {
  const admits = (): Refusal | undefined => undefined
  const sides = [new Handshake(a, partOf('dialler'), admits), new Handshake(b, partOf('acceptor'), admits)]
  const opening = sides[0]!.onOpen()
  const message = [alter(send(sides[0]!, opening.verb, opening.fields))]
  for (let turn = 1; ; turn++) {
    const step = receive(sides[turn % 2]!, message[turn - 1]!)
    if (step.send === undefined) return { step, said: message, sides }
    message.push(alter(send(sides[turn % 2]!, step.send.verb, step.send.fields)))
  }
}

test('two nodes of one mesh identify each other, with and without a secret', () => {
  for (const secret of ['', 'open sesame']) {
    const {
      step,
      said: message,
      sides,
    } = runHandshake(
      { ...identityOf('a', { secret }), isEdge: true },
      { ...identityOf('b', { secret, generation: 7 }), isTracing: true },
    )
    assert.equal(step.isDone, true)
    assert.deepEqual(
      message.map(({ verb }) => verb.name),
      ['hello', 'challenge', 'proof', 'welcome'],
    )
    assert.equal(sides[0]!.peer?.id, 'b')
    assert.equal(sides[0]!.peer?.generation, 7)
    assert.equal(sides[1]!.peer?.address, 'a:7000')
    assert.deepEqual(
      sides.map(({ peer }) => [peer!.isEdge, peer!.isTracing]),
      [
        [false, true],
        [true, false],
      ],
    )
  }
})

test('a wrong secret ends the handshake before the acceptor has proven anything', () => {
  for (const wrong of ['other', 'open sesam', 'open sesame ']) {
    const { step, said: message } = runHandshake(
      identityOf('a', { secret: wrong }),
      identityOf('b', { secret: 'open sesame' }),
    )
    assert.equal(step.refusal, 'secret')
    assert.equal(message.at(-1)!.verb.name, 'proof')
  }
  assert.equal(runHandshake(identityOf('a'), identityOf('b', { secret: 'x' })).step.refusal, 'secret')
  assert.equal(runHandshake(identityOf('a', { secret: 'x' }), identityOf('b')).step.refusal, 'secret')
})

test('an acceptor that does not know the secret is refused', () => {
  const a = new Handshake(identityOf('a', { secret: 'right' }), partOf('dialler'), () => undefined)
  const b = new Handshake(identityOf('b', { secret: 'wrong' }), partOf('acceptor'), () => undefined)
  const opening = a.onOpen()
  const challenge = receive(b, send(a, opening.verb, opening.fields)).send!
  const proof = receive(a, send(b, challenge.verb, challenge.fields)).send!
  // It echoes the dialer's own proof, because it has no other.
  assert.equal(receive(a, send(b, verbs.welcome, proof.fields)).refusal, 'secret')
})

test('a recorded proof cannot be replayed', () => {
  const secret = 'open sesame'
  const first = runHandshake(identityOf('a', { secret }), identityOf('b', { secret }))
  const b = new Handshake(identityOf('b', { secret }), partOf('acceptor'), () => undefined)
  const challenge = receive(b, first.said[0]!).send!
  send(b, challenge.verb, challenge.fields)
  assert.equal(receive(b, first.said[2]!).refusal, 'secret')
})

test('no verb is served before the peer has proven the secret', () => {
  const world = new TransportHarness()
  const node = world.node('a', { secret: 'open sesame' })
  const served: string[] = []
  const rows = Object.values(verbs).filter(({ number }) => number > linkVerbNumberMax)
  // The pool binds `reach` itself.
  for (const { name } of rows) if (name !== 'reach') node.verbs.bind(name, () => served.push(name))
  for (const { name, number } of rows) {
    const unknownPeer = dialRaw(world, 'a')
    world.run(1)
    const nonce = Buffer.alloc(16, 7)
    unknownPeer.say(verbs.hello.number, 0, [
      PROTOCOL,
      'test',
      'x',
      1,
      'x:1',
      1,
      '00000000',
      '',
      false,
      false,
      false,
      '',
      nonce,
      0,
      [],
    ])
    world.run(1)
    assert.ok(!unknownPeer.isClosed(), 'it is asked for a proof')
    unknownPeer.say(number, 1, [])
    world.run(1)
    assert.ok(unknownPeer.isClosed(), name)
  }
  assert.deepEqual(served, [])
})

test('tampering with a handshake field invalidates the proof', () => {
  const secret = 'open sesame'
  const meddle = (message: Message): Message => {
    if (message.verb !== verbs.challenge) return message
    const fields = headerIn(message.header, 0, message.header.length)!.slice(2)
    fields[4] = 'evil:1'
    return { verb: message.verb, header: Buffer.from(codec.encode(message.verb.number, 0, fields)) }
  }
  const { step } = runHandshake(identityOf('a', { secret }), identityOf('b', { secret }), meddle)
  assert.equal(step.refusal, 'secret')
})

test("a node is refused if it has a different mesh or protocol, an unexpected ID, or this node's ID", () => {
  const hello = (fields: unknown[]) => Buffer.from(codec.encode(verbs.hello.number, 0, fields))
  const acceptor = () => new Handshake(identityOf('b'), partOf('acceptor'), () => undefined)
  assert.equal(runHandshake(identityOf('a', { cluster: 'other' }), identityOf('b')).step.refusal, 'cluster')
  assert.equal(runHandshake(identityOf('b'), identityOf('b')).step.refusal, 'identity')
  assert.equal(
    receive(acceptor(), { verb: verbs.hello, header: hello([PROTOCOL + 1, 'whatever comes']) }).refusal,
    'version',
  )
  assert.equal(receive(acceptor(), { verb: verbs.hello, header: hello([PROTOCOL, 0]) }).refusal, 'malformed')
  assert.equal(receive(acceptor(), { verb: verbs.hello, header: hello([]) }).refusal, 'malformed')
  const proof = {
    verb: verbs.proof,
    header: Buffer.from(codec.encode(verbs.proof.number, 0, [Buffer.alloc(32)])),
  }
  assert.equal(receive(acceptor(), proof).refusal, 'malformed', 'out of turn')
})

function meetingOf(a: NodeOptions, b: NodeOptions) {
  const world = new TransportHarness()
  const left = world.node('a', a)
  const right = world.node('b', b)
  world.connectAll()
  left.pool.to('b')
  world.run(400)
  return { world, left, right }
}

test('links open between compatible nodes, and refusals are counted, reported and logged on both sides', () => {
  const good = meetingOf({ secret: 's' }, { secret: 's' })
  assert.deepEqual([good.left.events, good.right.events], [['up b'], ['up a']])
  const cases: [NodeOptions, NodeOptions, Refusal, RegExp][] = [
    [{ secret: 's' }, { secret: 't' }, 'secret', /tried to join and was refused: its mesh-secret differs/],
    [{}, { secret: 't' }, 'secret', /tried to join and was refused: its mesh-secret differs/],
    [{ cluster: 'x' }, { cluster: 'y' }, 'cluster', /mesh with a different name/],
  ]
  for (const [a, b, refusal, line] of cases) {
    const { left, right } = meetingOf(a, b)
    assert.ok(right.pool.context.counters.refusals[refusal] > 0)
    assert.ok(left.pool.context.counters.turnedAway > 0)
    assert.match(right.logLines.join('\n'), line)
    assert.match(left.logLines.join('\n'), /has refused this node/)
    assert.ok(!left.events.includes('up b') && !right.events.includes('up a'))
    assert.equal(left.pool.describe().length + right.pool.describe().length, 0)
  }
})

test('the log names the protocol version of a refused peer', () => {
  const world = new TransportHarness()
  const node = world.node('a')
  const wire = dialRaw(world, 'a')
  world.run(10)
  wire.say(verbs.hello.number, 0, [9, 'something new'])
  world.run(10)
  assert.equal(node.pool.context.counters.refusals.version, 1)
  assert.match(
    node.logLines.join('\n'),
    /speaks version 9 of the peer protocol, this node version \d. Upgrade this node/,
  )
  assert.ok(wire.isClosed())
})

test('a connection that sends nothing or too much before the end of the handshake is closed', () => {
  const world = new TransportHarness()
  const node = world.node('a')
  const silent = dialRaw(world, 'a')
  const loud = dialRaw(world, 'a')
  const browser = dialRaw(world, 'a')
  world.run(10)
  loud.write(Buffer.from([0, 0, 0x20, 0, 1, 2, 3]))
  browser.write(Buffer.from('GET / HTTP/1.1\r\n\r\n'))
  world.run(100)
  assert.deepEqual([silent.isClosed(), loud.isClosed(), browser.isClosed()], [false, true, true])
  assert.equal(node.pool.context.counters.badFrames, 2)
  world.run(6000)
  assert.ok(silent.isClosed())
  assert.equal(node.pool.context.counters.handshakeTimeouts, 1)
  assert.equal(node.pool.linksCount, 0)
})

/** An unknown node whose frames are made by the test. */
function dialRaw(world: TransportHarness, to: string) {
  let hasEnded = false
  const wire = world.network.wiresOf('x:1').dial(`${to}:7000`, {
    onOpen() {},
    onBytes() {},
    onDrain() {},
    onClosed() {
      hasEnded = true
    },
  })
  return {
    isClosed: () => hasEnded,
    write: (bytes: Buffer) => wire.write(bytes),
    say(verb: number, correlation: number, fields: unknown[]) {
      const header = codec.encode(verb, correlation, fields)
      const frame = Buffer.alloc(6 + header.length)
      frame.writeUInt32BE(2 + header.length)
      frame.writeUInt16BE(header.length, 4)
      frame.set(header, 6)
      wire.write(frame)
    },
  }
}
