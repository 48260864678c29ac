/*
 * Values longer than any ordinary frame: written and read at every node, replicated to every owner, and sent to an
 * owner that restarts empty.
 */
import assert from 'node:assert/strict'
import net from 'node:net'
import test from 'node:test'
import { MeshProcesses, until } from '../../support/mesh-processes.ts'
import { encodeRequest } from '../../support/reply.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { primariesOf } from './primaries.ts'

const LENGTH = 72 * 1024 * 1024
const PATIENCE_MS = 60_000
const AGAIN_MS = 500
/** Use Redis's limits, because our defaults are sized for typical values. */
const FLAGS = ['--client-query-buffer-limit', '1gb', '--client-output-buffer-limit', 'normal 0 0 0']

/** A value in which no two parts are equal. */
function longValue(): Buffer {
  const value = Buffer.alloc(LENGTH)
  for (let at = 0; at < LENGTH; at += 4096) value.writeUInt32LE(at, at)
  return value
}

/** Read directly from the socket: the reply parser of the tests is made for short replies. */
function readValue(port: number, key: string): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let missing = Number.POSITIVE_INFINITY
    const socket = net.connect({ port, host: '127.0.0.1' }, () => socket.write(encodeRequest(['GET', key])))
    socket.on('error', reject)
    socket.on('data', (chunk: Buffer) => {
      if (chunks.length === 0) missing = Number(/^\$(\d+)\r\n/.exec(chunk.toString('latin1', 0, 20))?.[1]) + 2
      const at = chunks.length === 0 ? chunk.indexOf('\n') + 1 : 0
      chunks.push(chunk.subarray(at))
      missing -= chunk.length - at
      if (missing > 0) return
      socket.destroy()
      resolve(Buffer.concat(chunks).subarray(0, -2))
    })
  })
}

/**
 * Retries the SET, which is idempotent. On a busy machine, a write this large may have an unknown outcome or be refused
 * by backpressure.
 */
async function written(client: RespSocket, key: string, value: Buffer): Promise<unknown> {
  for (let tries = 1; ; tries++) {
    client.command('SET', key, value)
    const reply = await client.next(PATIENCE_MS)
    if (tries === 10 || !/^(?:TIMEOUT|TRYAGAIN)/.test(String(reply.value))) return reply.value
    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS))
  }
}

test('a value longer than an ordinary frame is replicated, read at any node, extended, and recovered', {
  timeout: 150_000,
}, async () => {
  const mesh = await MeshProcesses.start(3, FLAGS)
  try {
    const value = longValue()
    const clients = await Promise.all(mesh.members.map((member) => member.connect()))
    for (const [i, client] of clients.entries()) {
      assert.equal(await written(client, `long:${i}`, value), 'OK', `written at node ${i + 1}`)
    }
    const first = clients[0]!
    first.command('APPEND', 'long:2', 'tail')
    assert.equal((await first.next(PATIENCE_MS)).value, String(LENGTH + 4))
    for (const { port } of mesh.members) {
      assert.ok((await readValue(port, 'long:0')).equals(value), 'read whole, as it was')
    }

    await mesh.at(1).kill()
    for (const i of [0, 1, 2]) {
      const length = String(LENGTH + (i === 2 ? 4 : 0))
      await until(mesh.at(0), ['STRLEN', `long:${i}`], ({ value: actual }) => actual === length)
    }
    await mesh.restart(mesh.at(1))
    await until(mesh.at(1), ['INFO', 'mesh'], ({ value: info }) => /mesh_ready:1/.test(String(info)))
    const back = await mesh.at(1).connect()
    // A ready node has all keys that it owns: the operator may restart the next node now.
    assert.match(String((await back.call('INFO', 'keyspace')).value), /keys=3,/)
    assert.equal((await back.call('GETRANGE', 'long:2', String(LENGTH), '-1')).value, 'tail')
    for (const { name, server } of mesh.members)
      assert.doesNotMatch(server.output, /unexpected|unhandled/i, name)
  } finally {
    await mesh.kill()
  }
})

test('other clients of a replica get no errors while it forwards a long value', {
  timeout: 150_000,
}, async () => {
  const mesh = await MeshProcesses.start(3, FLAGS)
  try {
    const [primary] = await primariesOf(mesh.at(0), ['long'])
    const replica = mesh.members.find(({ name }) => name !== primary)!
    const [writer, bystander] = [await replica.connect(), await replica.connect()]
    let isWritten = false
    const writing = written(writer, 'long', longValue()).finally(() => (isWritten = true))
    for (let count = 1; !isWritten; count++) {
      bystander.command('INCR', 'counter')
      assert.equal((await bystander.next(PATIENCE_MS)).value, String(count))
    }
    assert.equal(await writing, 'OK')
  } finally {
    await mesh.kill()
  }
})
