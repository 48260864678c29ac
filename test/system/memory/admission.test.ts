/*
 * Admission of clients: protected mode, passwords, and the limit of connections.
 *
 * Errors are compared with those of a real Redis where it is installed, and every refusal is counted.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { networkInterfaces } from 'node:os'
import test from 'node:test'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { startOurNode } from '../../support/our-node.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'
import { show } from '../../support/reply.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { type Namespaces, namespacesFor, TEST_NETWORKS } from '../namespaces/namespaces.ts'
import { Launched } from '../process/launched.ts'
import { clientList, infoNumber, withMonitoredNode } from '../process/monitored-node.ts'

/** Sends its third argument to host and port, and prints the reply. */
const VISIT = `
  const [host, port, text] = process.argv.slice(1)
  require('node:net').connect(port, host).on('data', (bytes) => process.stdout.write(bytes)).end(text)
`

async function refusesUnknownPeers(near: RespSocket, port: number, outside: Namespaces): Promise<void> {
  const request = (to: number, text: string): string => {
    const argv = ['-e', VISIT, outside.observer, String(to), text]
    return execFileSync(...outside.place(0).launch(process.execPath, argv), { encoding: 'latin1' })
  }
  const refusal = request(port, '')
  assert.match(refusal, /^-DENIED Redis is running in protected mode/)
  assert.equal(await infoNumber(near, 'rejected_connections'), 1)
  if (hasRealRedis()) {
    const real = await startRealRedis(['--bind', '0.0.0.0'])
    const theirs = request(real.port, '')
    await real.kill()
    assert.equal(refusal, theirs)
  }
  assert.equal(show(await near.call('CONFIG', 'SET', 'requirepass', 'secret')), '+OK')
  assert.equal(
    request(port, 'PING\r\nAUTH secret\r\nPING\r\n'),
    '-NOAUTH Authentication required.\r\n+OK\r\n+PONG\r\n',
  )
  await near.call('CONFIG', 'SET', 'requirepass', '', 'protected-mode', 'no')
  assert.equal(request(port, 'PING\r\n'), '+PONG\r\n')
}

async function withOpenNode(run: (near: RespSocket, port: number) => Promise<void>): Promise<void> {
  const port = await freePort()
  const launched = new Launched(['start', '--port', String(port), '--bind', '0.0.0.0'])
  try {
    await run(await launched.connect(port), port)
  } finally {
    await launched.kill()
  }
}

test('without a password clients on this machine are accepted at any of its addresses', () =>
  withOpenNode(async (_near, port) => {
    const addresses = Object.values(networkInterfaces()).flatMap((each) => each ?? [])
    for (const { address, family } of addresses) {
      // Another test may remove its network at any moment, and the address then leads to a different machine.
      if (family !== 'IPv4' || address.startsWith(TEST_NETWORKS)) continue
      const client = await RespSocket.connect(port, address)
      assert.equal(show(await client.call('PING')), '+PONG', address)
      client.destroy()
    }
  }))

test('without a password, remote clients are refused with a helpful error', async (context) => {
  const outside = namespacesFor(context, 1)
  if (outside === undefined) return
  try {
    await withOpenNode((near, port) => refusesUnknownPeers(near, port, outside))
  } finally {
    outside.remove()
  }
})

const STEPS: readonly (readonly string[])[] = [
  ['PING'],
  ['GET', 'key'],
  ['NOSUCH'],
  ['HELLO'],
  ['HELLO', '3'],
  ['AUTH'],
  ['AUTH', 'wrong'],
  ['AUTH', 'default', 'wrong'],
  ['AUTH', 'nobody', 'secret'],
  ['HELLO', '2', 'AUTH', 'default', 'wrong'],
  ['HELLO', '2', 'AUTH', 'default'],
  ['SUBSCRIBE', 'news'],
  ['MULTI'],
  ['RESET'],
  ['AUTH', 'secret'],
  ['PING'],
  ['CLIENT', 'GETNAME'],
  ['RESET'],
  ['PING'],
  ['AUTH', 'default', 'secret'],
  ['CLIENT', 'NO-EVICT', 'on'],
  ['CONFIG', 'SET', 'requirepass', 'changed'],
  ['PING'],
  ['AUTH', 'secret'],
  ['AUTH', 'changed'],
  ['CONFIG', 'SET', 'requirepass', 'secret'],
]

test("a missing password gets Redis' errors", async (context) => {
  if (!hasRealRedis()) return context.skip()
  const real = await startRealRedis(['--requirepass', 'secret'])
  try {
    await withMonitoredNode({ password: 'secret' }, async ({ server }) => {
      const [ours, theirs] = [await server.connect(), await real.connect()]
      for (const step of STEPS) {
        assert.equal(show(await ours.call(...step)), show(await theirs.call(...step)), step.join(' '))
      }
      const [mine, other] = [await server.connect(), await real.connect()]
      const hello = ['HELLO', '3', 'AUTH', 'default', 'secret', 'SETNAME', 'me']
      const [reply, expected] = [await mine.call(...hello), await other.call(...hello)]
      assert.equal(reply.type, expected.type)
      assert.equal(show(await mine.call('CLIENT', 'GETNAME')), '"me"')
      for (const client of [ours, theirs, mine, other]) client.destroy()
    })
  } finally {
    await real.kill()
  }
})

test('a password appears neither in the log nor in the slow log', async () => {
  await withMonitoredNode({ password: 'secret-word' }, async ({ server, witness }) => {
    await witness.call('CONFIG', 'SET', 'slowlog-log-slower-than', '0', 'requirepass', 'another-secret-word')
    await witness.call('AUTH', 'another-secret-word')
    await witness.call('HELLO', '2', 'AUTH', 'default', 'another-secret-word')
    await witness.call('CONFIG', 'SET', 'requirepass', 'secret-word')
    assert.doesNotMatch(show(await witness.call('SLOWLOG', 'GET', '-1'), 100_000), /secret-word/)
    assert.doesNotMatch(server.output, /secret-word/)
  })
})

test("a client beyond maxclients gets Redis's error, and a disconnect frees capacity", async () => {
  await withMonitoredNode({ flags: ['--maxclients', '10'] }, async ({ server, witness }) => {
    const guests = await Promise.all(Array.from({ length: 9 }, () => server.connect()))
    await Promise.all(guests.map((guest) => guest.call('PING')))
    const late = await server.connect()
    assert.equal(show(await late.next()), '-ERR max number of clients reached')
    assert.ok(await late.closed())
    assert.equal(await infoNumber(witness, 'rejected_connections'), 1)
    assert.equal(await infoNumber(witness, 'connected_clients'), 10)
    guests.pop()!.destroy()
    await eventually('one left', async () => (await clientList(witness)).length === 9)
    const guest = await server.connect()
    assert.equal(show(await guest.call('PING')), '+PONG')
    for (const one of [...guests, guest]) one.destroy()
    await eventually('all left', async () => (await clientList(witness)).length === 1)
  })
})

test('every client beyond the limit is refused, and the node keeps accepting others', {
  timeout: 30_000,
}, async () => {
  const server = await startOurNode(['--maxclients', '50'])
  try {
    const witness = await server.connect()
    const crowd = await Promise.all(Array.from({ length: 300 }, () => server.connect()))
    await eventually('the rest is refused', () => crowd.filter((one) => one.isClosed).length === 300 - 49)
    assert.equal(await infoNumber(witness, 'rejected_connections'), 300 - 49)
    for (const one of crowd) one.destroy()
    await eventually('they are gone', async () => (await clientList(witness)).length === 1)
    assert.equal(show(await (await server.connect()).call('PING')), '+PONG')
  } finally {
    await server.kill()
  }
})
