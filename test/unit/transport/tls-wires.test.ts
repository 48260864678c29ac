/*
 * Tests links over real TLS: which peers are accepted, the errors that refused peers get, and data transfer.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import net from 'node:net'
import test, { type TestContext } from 'node:test'
import tls from 'node:tls'
import { unguarded } from '../../../src/runtime/assertion.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import type { Credentials } from '../../../src/transport/certificate-files.ts'
import { derive, MeshKeys, meshKeyOf, pskIdentityOf } from '../../../src/transport/mesh-keys.ts'
import { Pool } from '../../../src/transport/pool.ts'
import { TcpWires } from '../../../src/transport/tcp.ts'
import { TlsEncryption } from '../../../src/transport/tls-wires.ts'
import { Verbs } from '../../../src/transport/verb-handlers.ts'
import { verbs } from '../../../src/transport/verbs.ts'
import { encryptionLayer } from '../../../src/transport/wire-stream.ts'
import { Authority, type Identity, selfSigned } from '../../support/certificates.ts'
import { eventually } from '../../support/eventually.ts'
import { identityOf, openPoolOptions } from './transport-harness.ts'

const [OLD, NEW] = [meshKeyOf(randomBytes(32)), meshKeyOf(randomBytes(32))]
const AUTHORITY = new Authority()
const HOST = '127.0.0.1'

interface Proofs {
  readonly keys?: readonly (typeof OLD)[]
  readonly certificate?: Identity
}

/** Starts a node whose clock advances only when a test calls `tick`. */
async function startNode(context: TestContext, id: string, proofs: Proofs) {
  const keys = new MeshKeys(proofs.keys)
  const options = { ...proofs.certificate, ca: [AUTHORITY.cert] }
  const certificates = proofs.certificate && {
    current: { options, context: tls.createSecureContext(options) } as Credentials,
  }
  const isPlain = keys.first === undefined && certificates === undefined
  const encryption = isPlain ? undefined : new TlsEncryption(tls, keys, certificates, unguarded)
  const wires = new TcpWires(unguarded, encryption)
  const listening = await wires.listen({
    mayEnter: () => true,
    refusalFor: () => undefined,
    hosts: [HOST],
    port: 0,
    accept: (wire, remote) => pool.accept(wire, remote),
  })
  const address = `${HOST}:${listening.port}`
  const [lines, events]: [string[], string[]] = [[], []]
  const handlers = new Verbs()
  let nowMs = 1
  handlers.bind('forward', (from, { body, correlation }) => from.reply(correlation, [0, 0], body))
  const pool: Pool = new Pool({
    ...openPoolOptions(() => nowMs),
    identity: { ...identityOf(id, { keys }), address },
    wires,
    relayEncryption: encryption && encryptionLayer(encryption),
    verbs: handlers,
    ports: { monotonicMs: () => nowMs, wallMs: Date.now, random: Math.random, randomBytes },
    log: new Log({ sink: (line) => void lines.push(line), nowMs: Date.now }),
    events: {
      onLinkUp: () => void events.push('up'),
      onLinkDown: () => void events.push('down'),
      onUnreachable: (_address, _id, wasRefused) => void events.push(wasRefused ? 'refused' : 'unreachable'),
    },
    wake: () => void setImmediate(() => pool.flush()),
    onFault: (error) => assert.fail(error as Error),
  })
  context.after(async () => {
    listening.close()
    await wires.destroy()
  })
  const tick = (ms: number): void => {
    for (const endMs = nowMs + ms; nowMs < endMs;) pool.onTick((nowMs += 50))
  }
  /** Resolves with the outcome of the dial. */
  const dial = async (to: string): Promise<string> => {
    pool.linkToAddress(to)
    await eventually('the dial ends', () => events.length > 0)
    return events[0]!
  }
  return { address, dial, events, keys, lines, listening, pool, tick, wires }
}

test('requests of every size come back unchanged over TLS, in their order', async (context) => {
  const [a, b] = [
    await startNode(context, 'a', { keys: [OLD] }),
    await startNode(context, 'b', { keys: [NEW, OLD] }),
  ]
  assert.equal(await a.dial(b.address), 'up')
  const bodies = [0, 5, 70_000, 1, 3_000_000, 9, 200_000, 200_000].map((length) => randomBytes(length))
  const replies: Buffer[] = []
  for (const body of bodies)
    a.pool.request(
      'b',
      verbs.forward,
      [0, 0, 0],
      body,
      1000,
      (outcome) => outcome.kind === 'reply' && replies.push(Buffer.from(outcome.body)),
    )
  await eventually('all replies come', () => replies.length === bodies.length)
  assert.ok(replies.every((reply, at) => reply.equals(bodies[at]!)))
})

test('a relay sees only ciphertext and cannot alter it', async (context) => {
  for (const proofs of [{ keys: [OLD] }, { certificate: AUTHORITY.issue() }]) {
    const start = (id: string) => startNode(context, id, proofs)
    const [a, b, c] = await Promise.all([start('a'), start('b'), start('c')])
    await Promise.all([a.dial(b.address), c.dial(b.address)])
    const seen: Buffer[] = []
    let isTampering = false
    const dial = b.wires.dial.bind(b.wires)
    b.wires.dial = (address, events) => {
      const wire = dial(address, events)
      const write = wire.write.bind(wire)
      wire.write = (bytes) => {
        seen.push(Buffer.from(bytes))
        if (isTampering) bytes[bytes.length - 1]! ^= 1
        return write(bytes)
      }
      return wire
    }
    // Only the dials of this node end at a closed port, as behind a firewall.
    const closed = await start('closed')
    closed.listening.close()
    a.pool.onMembers([{ id: 'c', address: closed.address }])
    await eventually('the link is up', () => a.pool.to('c') !== undefined)
    assert.deepEqual([a.pool.viaOf('c'), c.pool.viaOf('a')], [['b'], ['b']])
    const echo = (body: Buffer) =>
      new Promise((resolve) =>
        a.pool.request('c', verbs.forward, [0, 0, 0], body, 1000, (outcome) =>
          resolve(outcome.kind === 'reply' && outcome.body.equals(body)),
        ),
      )
    const bodies = [Buffer.from('confidential'), randomBytes(6_000_000), randomBytes(70_000)]
    assert.deepEqual(await Promise.all(bodies.map(echo)), [true, true, true])
    const copied = Buffer.concat(seen)
    assert.ok(copied.length > 6_000_000 && !copied.includes('confidential'))
    isTampering = true
    assert.equal(await echo(bodies[0]!), false)
    await eventually('the receiver reports it', () => /integrity check failed/.test(c.lines.join()))
  }
})

test('a TLS link reports output that has not reached the kernel, and flushes it in the same event loop iteration', async (context) => {
  const [a, b] = [
    await startNode(context, 'a', { keys: [OLD] }),
    await startNode(context, 'b', { keys: [OLD] }),
  ]
  await a.dial(b.address)
  const link = a.pool.to('b')!
  const held = [1, 2].map(() => {
    link.send(verbs.monitorLines, [1])
    link.flush()
    return link.holdsOutput
  })
  await new Promise(setImmediate)
  assert.deepEqual([...held, link.holdsOutput], [false, true, false])
})

test('a node with a wrong key, a wrong certificate or no TLS is refused, and both logs suggest a fix', async (context) => {
  const certified = { certificate: AUTHORITY.issue() }
  const cases: [Proofs, Proofs, atAcceptor: RegExp, atDialler: RegExp][] = [
    [
      { keys: [OLD] },
      { keys: [NEW] },
      new RegExp(`uses the key ${OLD.id}; this node accepts ${NEW.id}`),
      /same --mesh-secret/,
    ],
    [{}, { keys: [NEW] }, /same --mesh-secret.*sent plaintext/, /same --mesh-secret/],
    [{ keys: [NEW] }, {}, /same --mesh-secret.*started TLS/, /same --mesh-secret/],
    [{}, certified, /--tls-cluster yes.*sent plaintext/, /--tls-cluster yes/],
    [
      { certificate: AUTHORITY.issue({ days: -1 }) },
      certified,
      /CERT_HAS_EXPIRED/,
      /not accept the certificate of this node/,
    ],
    [
      { certificate: new Authority().issue() },
      certified,
      /its certificate is not accepted/,
      /not accept the certificate/,
    ],
    [{ certificate: selfSigned() }, certified, /SELF_SIGNED/, /not accept the certificate/],
    [certified, { certificate: selfSigned() }, /^/, /its certificate is not accepted.*SELF_SIGNED/],
    [
      { ...certified, keys: [OLD] },
      { ...certified, keys: [NEW] },
      /same --mesh-secret/,
      /same --mesh-secret/,
    ],
    [certified, { keys: [NEW] }, /--tls-cluster/, /--tls-cluster/],
  ]
  const check = async ([dialler, acceptor, atAcceptor, atDialler]: (typeof cases)[number]): Promise<void> => {
    const [a, b] = [await startNode(context, 'a', dialler), await startNode(context, 'b', acceptor)]
    // Not `refused`, which would imply that the process has exited.
    assert.equal(await a.dial(b.address), 'unreachable', String(atAcceptor))
    await eventually(
      () => `${atAcceptor} in ${b.lines}`,
      () => b.pool.linksCount === 0 && atAcceptor.test(b.lines.join()),
    )
    assert.match(a.lines.join(), atDialler)
    assert.deepEqual([a.lines.length, b.lines.length <= 1, b.events], [1, true, []])
  }
  await Promise.all(cases.map(check))
  const [a, b] = [await startNode(context, 'a', certified), await startNode(context, 'b', certified)]
  assert.equal(await a.dial(b.address), 'up')
})

test('a server with a trusted certificate but without the key learns nothing about a dialer', async (context) => {
  let received = ''
  const server = tls.createServer(AUTHORITY.issue(), (socket) =>
    socket.on('data', (bytes) => (received += bytes)).on('error', () => {}),
  )
  context.after(() => server.close())
  await once(server.listen(0, HOST), 'listening')
  const a = await startNode(context, 'telltale', { keys: [OLD] })
  assert.equal(await a.dial(`${HOST}:${(server.address() as net.AddressInfo).port}`), 'unreachable')
  assert.match(a.lines.join(), /presented a certificate instead/)
  assert.doesNotMatch(received, /telltale/)
})

test('a relay with a trusted certificate cannot pass on the proof of the secret', async (context) => {
  const proofs = { certificate: AUTHORITY.issue(), keys: [OLD] }
  const [a, b] = [await startNode(context, 'a', proofs), await startNode(context, 'b', proofs)]
  const own = { ...AUTHORITY.issue(), ca: [AUTHORITY.cert] }
  const relay = tls.createServer(own, (near) => {
    const far = tls.connect({ ...own, host: HOST, port: b.listening.port })
    for (const socket of [near, far]) socket.on('error', () => {})
    near.pipe(far).pipe(near)
  })
  context.after(() => relay.close())
  await once(relay.listen(0, HOST), 'listening')
  assert.equal(await a.dial(`${HOST}:${(relay.address() as net.AddressInfo).port}`), 'unreachable')
  assert.equal(b.pool.context.counters.refusals.secret, 1)
})

test('a session ticket is refused after its key is removed', async (context) => {
  const b = await startNode(context, 'b', { keys: [OLD] })
  const options = {
    host: HOST,
    port: b.listening.port,
    ciphers: 'TLS_AES_128_GCM_SHA256',
    rejectUnauthorized: false,
  }
  const pskCallback = () => ({ identity: pskIdentityOf(OLD), psk: derive(OLD.root, 'tls') })
  const first = tls.connect({ ...options, pskCallback }).resume()
  const tickets: Buffer[] = []
  first.on('session', (ticket) => tickets.push(ticket))
  await once(first, 'secureConnect')
  await once(first.end(), 'close')
  b.keys.replace([NEW])
  for (const session of [first.getSession() ?? undefined, ...tickets])
    await assert.rejects(once(tls.connect({ ...options, session }), 'secureConnect'))
})

test('a stalled TLS handshake is closed at both ends', async (context) => {
  const node = await startNode(context, 'a', { keys: [OLD] })
  const mute = net.createServer((socket) => socket.resume().on('error', () => {}))
  context.after(() => mute.close())
  await once(mute.listen(0, HOST), 'listening')
  const dialled = node.dial(`${HOST}:${(mute.address() as net.AddressInfo).port}`)
  const sockets = [[], [0x16, 3, 1, 2, 0, 1]].map((bytes) => {
    const socket = net.connect(node.listening.port, HOST).on('error', () => {})
    socket.resume().write(Buffer.from(bytes))
    return socket
  })
  await eventually('all three are there', () => node.pool.linksCount === 3)
  node.tick(5100)
  await eventually('both are closed', () => sockets.every(({ closed }) => closed))
  assert.deepEqual(
    [await dialled, node.pool.linksCount, node.pool.context.counters.handshakeTimeouts],
    ['unreachable', 0, 3],
  )
})

test('only a closed port counts as a refusal, not a peer that hangs up in the handshake', async (context) => {
  const rude = net.createServer((socket) => socket.once('data', () => socket.resetAndDestroy()))
  await once(rude.listen(0, HOST), 'listening')
  const address = `${HOST}:${(rude.address() as net.AddressInfo).port}`
  assert.equal(await (await startNode(context, 'a', { keys: [OLD] })).dial(address), 'unreachable')
  await once(rude.close(), 'close')
  assert.equal(await (await startNode(context, 'a', { keys: [OLD] })).dial(address), 'refused')
})
