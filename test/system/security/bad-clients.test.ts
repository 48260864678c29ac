/*
 * Tests clients that send valid requests but abuse flow control: floods before AUTH, and replies that
 * are never read.
 *
 * Each attack must hit its limit, memory must stay within the bound that limit implies, and INFO must count the
 * disconnected clients.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import test from 'node:test'
import { fileURLToPath } from 'node:url'
import { eventually } from '../../support/eventually.ts'
import { encodeRequest, show } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { clientList, grownBy, infoNumber, MEBIBYTE, withMonitoredNode } from '../process/monitored-node.ts'

const CROWD = 200
const CROWD_MS = 2000
const FEW = 8
const GREEDY_CLIENTS = 10
const GETS = 500
const OUTPUT_PAUSE_BYTES = 32 * MEBIBYTE

/** Floods the node from a separate process while `run` watches. */
async function underFlood(port: number, connections: number, run: () => Promise<void>): Promise<void> {
  const script = fileURLToPath(new URL('./flood.ts', import.meta.url))
  const flood = spawn(process.execPath, ['--import', 'tsx', script, String(port), String(connections)])
  process.once('exit', () => flood.kill('SIGKILL'))
  try {
    await run()
  } finally {
    flood.kill('SIGKILL')
  }
}

test('a flood by unauthenticated clients that never read costs little, and other clients are served', {
  timeout: 60_000,
}, async () => {
  await withMonitoredNode({ password: 'secret' }, async ({ server, witness }) => {
    const before = server.residentBytes
    await underFlood(server.port, CROWD, async () => {
      await eventually('they came', async () => (await clientList(witness)).length === CROWD + 1)
      const until = Date.now() + CROWD_MS
      let served = 0
      for (let most = 0; Date.now() < until; served++) {
        assert.equal(show(await witness.call('PING')), '+PONG')
        most = Math.max(most, grownBy(server, before))
        assert.ok(most < 64 * MEBIBYTE, `grown by ${most}`)
      }
      assert.ok(served > 20, `the witness was served ${served} times`)
    })
    await eventually('they are gone', async () => (await clientList(witness)).length === 1)
  })
})

test('an unauthenticated client that never reads is disconnected and counted', {
  timeout: 60_000,
}, async () => {
  await withMonitoredNode({ password: 'secret' }, async ({ server, witness }) => {
    const before = server.residentBytes
    await underFlood(server.port, FEW, async () => {
      await eventually(
        'all are cut off',
        async () => {
          assert.ok(grownBy(server, before) < 64 * MEBIBYTE, `grown by ${grownBy(server, before)}`)
          return (await infoNumber(witness, 'client_output_buffer_limit_disconnections')) === FEW
        },
        30_000,
      )
      assert.equal((await clientList(witness)).length, 1)
    })
  })
})

test('unauthenticated clients cannot send long or many arguments', async () => {
  await withMonitoredNode({ password: 'secret' }, async ({ server }) => {
    for (const [bytes, reply] of [
      ['*11\r\n', '-ERR Protocol error: unauthenticated multibulk length'],
      ['*2\r\n$16385\r\n', '-ERR Protocol error: unauthenticated bulk length'],
    ] as const) {
      const unknownPeer = await server.connect()
      unknownPeer.send(Buffer.from(bytes))
      assert.equal(show(await unknownPeer.next()), reply)
      assert.ok(await unknownPeer.closed())
    }
  })
})

async function greed(count: number, connect: () => Promise<RespSocket>): Promise<RespSocket[]> {
  const clients = await Promise.all(Array.from({ length: count }, connect))
  const requests = Buffer.concat(Array.from({ length: GETS }, () => encodeRequest(['GET', 'big'])))
  for (const client of clients) {
    client.pauseReading()
    client.send(requests)
  }
  return clients
}

test('clients that request gigabytes and never read use no more memory than the limits allow', {
  timeout: 60_000,
}, async () => {
  await withMonitoredNode({}, async ({ server, witness }) => {
    await witness.call('SET', 'big', 'x'.repeat(MEBIBYTE))
    const before = server.residentBytes
    const clients = await greed(GREEDY_CLIENTS, () => server.connect())
    const isStuck = (line: Record<string, string>) =>
      line.cmd === 'get' && Number(line.omem) > OUTPUT_PAUSE_BYTES / 2
    await eventually(
      'they are stuck',
      async () => (await clientList(witness)).filter(isStuck).length === GREEDY_CLIENTS,
    )
    assert.equal(show(await witness.call('PING')), '+PONG')
    const paused = grownBy(server, before)
    assert.ok(
      paused < GREEDY_CLIENTS * (OUTPUT_PAUSE_BYTES + 4 * MEBIBYTE) + 64 * MEBIBYTE,
      `grown by ${paused}`,
    )

    assert.equal(
      show(await witness.call('CONFIG', 'SET', 'client-output-buffer-limit', 'normal 8mb 4mb 1')),
      '+OK',
    )
    await eventually('they are gone', async () => (await clientList(witness)).length === 1)
    assert.equal(await infoNumber(witness, 'client_output_buffer_limit_disconnections'), GREEDY_CLIENTS)

    const late = await greed(GREEDY_CLIENTS, () => server.connect())
    const cutOff = 'client_output_buffer_limit_disconnections'
    await eventually('these too', async () => (await infoNumber(witness, cutOff)) === 2 * GREEDY_CLIENTS)
    for (const client of [...clients, ...late]) client.destroy()
  })
})

test('a subscriber that never reads is disconnected at the limit for subscribers', {
  timeout: 60_000,
}, async () => {
  await withMonitoredNode(
    { flags: ['--client-output-buffer-limit', 'pubsub 2mb 1mb 1'] },
    async ({ server, witness }) => {
      const deaf = await server.connect()
      await deaf.call('SUBSCRIBE', 'news')
      deaf.pauseReading()
      const message = 'x'.repeat(64 * 1024)
      // Kernel socket buffers absorb a few megabytes before the limit is reached.
      for (
        let sent = 0;
        (await witness.call('PUBLISH', 'news', message)).value !== '0';
        sent += message.length
      )
        assert.ok(sent < 64 * MEBIBYTE, 'the subscriber is still connected')
      assert.equal(await infoNumber(witness, 'client_output_buffer_limit_disconnections'), 1)
      deaf.destroy()
    },
  )
})

for (const limit of ['10mb', '10%'])
  test(`maxmemory-clients ${limit} closes the largest client that may be evicted`, () =>
    withMonitoredNode({}, async ({ server, witness }) => {
      const queueing = async (megabytes: number, noEvict: string): Promise<RespSocket> => {
        const client = await server.connect()
        await client.call('CLIENT', 'NO-EVICT', noEvict)
        await client.call('MULTI')
        for (let i = 0; i < 16 * megabytes; i++) await client.call('SET', 'k', 'x'.repeat(MEBIBYTE / 16))
        return client
      }
      const clients = [await queueing(1, 'off'), await queueing(6, 'on'), await queueing(5, 'off')]
      await witness.call('CONFIG', 'SET', 'maxmemory', '100mb', 'maxmemory-clients', limit)
      await eventually('a client is evicted', async () => (await infoNumber(witness, 'evicted_clients')) > 0)
      const replies = await Promise.all(clients.map((client) => client.call('DISCARD')))
      assert.deepEqual(
        replies.map(({ value }) => value === 'OK'),
        [true, true, false],
      )
      assert.equal(await infoNumber(witness, 'evicted_clients'), 1)
      for (const client of clients) client.destroy()
    }))

test('a slow reader gets every byte, and no other client waits for it', { timeout: 60_000 }, async () => {
  await withMonitoredNode({}, async ({ server, witness }) => {
    const value = Buffer.alloc(MEBIBYTE, 'slow')
    await witness.call('SET', 'big', value)
    const slow = await server.connect()
    slow.pauseReading()
    for (let index = 0; index < 40; index++) slow.command('GET', 'big')
    for (let index = 0; index < 100; index++) assert.equal(show(await witness.call('PING')), '+PONG')
    slow.resumeReading()
    const replies = await slow.take(40)
    const text = value.toString('latin1')
    assert.ok(replies.length === 40 && replies.every((reply) => reply.value === text))
    slow.destroy()
  })
})
