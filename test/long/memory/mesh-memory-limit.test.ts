/*
 * Runs three nodes with `maxmemory 128mb`, as in 512 MB containers. Small requests with huge replies, large function
 * libraries, and many readers of one large value must not crash a node or cause errors for other clients. A runaway
 * script must not lose keys.
 */
import assert from 'node:assert/strict'
import net from 'node:net'
import test, { type TestContext } from 'node:test'
import { encodeFunctionDump } from '../../../src/redis/scripting/function-dump.ts'
import { MemoryWatcher } from '../../support/memory-watcher.ts'
import { type MeshMember, until, withMesh } from '../../support/mesh-processes.ts'
import { encodeRequest } from '../../support/reply.ts'

const MB = 2 ** 20
const OPTIONS = { timeout: 180_000 }

/** Runs the scenario with the owners of key `k` (primary first), while one client per node writes and reads. */
function withSmallNodes(t: TestContext, scenario: (owners: MeshMember[]) => Promise<void>): Promise<void> {
  return withMesh(3, ['--maxmemory', '128mb'], async (mesh) => {
    const watcher = new MemoryWatcher(mesh, 512 * MB)
    const clients = await Promise.all(mesh.members.map((member) => member.connect()))
    const owners = await mesh.byRank()
    const errors: unknown[] = []
    let isOver = false
    const others = clients.map(async (client, number) => {
      for (let i = 0; !isOver && errors.length === 0; i++) {
        const key = `other:${number}:${i % 100}`
        const replies = [await client.call('SET', key, String(i)), await client.call('GET', key)]
        if (replies[0]!.value !== 'OK' || replies[1]!.value !== String(i)) errors.push(replies)
      }
    })
    try {
      await scenario(owners)
    } finally {
      isOver = true
      await Promise.all(others)
      watcher.stop()
      t.diagnostic(`peaks: ${watcher.describe()}`)
    }
    assert.deepEqual([[...watcher.killed], mesh.running.length, errors], [[], 3, []])
  })
}

/** Sends the requests and a PING. Returns the beginning and the length of the replies, which it does not keep. */
function read({ port }: MeshMember, ...requests: string[]): Promise<{ head: string; bytes: number }> {
  const pong = '+PONG\r\n'
  return new Promise((resolve, reject) => {
    const result = { head: '', bytes: -pong.length }
    let tail = ''
    const socket = net.connect(port, '127.0.0.1')
    socket.write(Buffer.concat([...requests, 'PING'].map((line) => encodeRequest(line.split(' ')))))
    socket.on('error', reject).on('close', () => resolve(result))
    socket.on('data', (chunk: Buffer) => {
      result.head ||= chunk.toString('latin1', 0, 100)
      result.bytes += chunk.length
      tail = (tail + chunk.subarray(-pong.length).toString('latin1')).slice(-pong.length)
      if (tail === pong) socket.destroy()
    })
  })
}

test('small requests with huge replies crash no node', OPTIONS, (t) =>
  withSmallNodes(t, async (owners) => {
    const value = 'v'.repeat(MB)
    const stream = [
      'XGROUP CREATE {k}s g 0 MKSTREAM',
      `XADD {k}s 1-1 f ${value}`,
      'XREADGROUP GROUP g c STREAMS {k}s >',
    ]
    await read(owners[0]!, `SET k ${value}`, `RPUSH {k}l ${value}`, ...stream)
    const gets = ' GET #'.repeat(700)
    const refused = [
      `MGET${' k'.repeat(600)}`,
      `SORT {k}l BY nosort${gets}`,
      `SORT {k}l BY nosort${gets} STORE {k}to`,
      `SORT_RO {k}l BY nosort GET x*${gets}`,
    ]
    const cut = [
      `XCLAIM {k}s g c 0${' 1-1'.repeat(700)}`,
      `XREADGROUP GROUP g c STREAMS${' {k}s'.repeat(700)}${' 0'.repeat(700)}`,
    ]
    for (const member of owners.toReversed()) {
      const response = await fetch(`http://127.0.0.1:${member.port + 2000}/mget${'/k'.repeat(600)}`)
      assert.match(await response.text(), /^\{"error":"ERR max response size/)
      for (const line of refused)
        assert.match(
          (await read(member, line)).head,
          /^-ERR the (?:reply would be longer|request needs more memory)/,
        )
      for (const line of cut) assert.match((await read(member, line)).head, /^\*32\r\n/)
    }
  }),
)

test('200 clients read a 4 MB value twice through another node without crashing any node', OPTIONS, (t) =>
  withSmallNodes(t, async (owners) => {
    await read(owners[0]!, `SET k ${'v'.repeat(4 * MB)}`)
    const results = await Promise.all(Array.from({ length: 200 }, () => read(owners[2]!, 'GET k', 'GET k')))
    const bytes = 2 * (`$${4 * MB}\r\n\r\n`.length + 4 * MB)
    assert.deepEqual(new Set(results.map((result) => result.bytes)), new Set([bytes]))
  }),
)

test('libraries that retain a lot of memory or compile slowly crash no node', OPTIONS, (t) =>
  withSmallNodes(t, async (owners) => {
    const clients = await Promise.all(owners.map((member) => member.connect()))
    const library = (name: string, code: string): string =>
      `#!lua name=${name}\n${code} redis.register_function('${name}', function() return #s end)`
    const loaded: string[] = []
    for (const bytes of [1e8, 1e7]) {
      for (let number = 0; number < 12; number++) {
        const name = `l${bytes}_${number}`
        const code = library(name, `local s = ('x'):rep(${bytes})`)
        const reply = await clients[number % 3]!.call('FUNCTION', 'LOAD', code)
        if (reply.type === 'error') assert.match(String(reply.value), /memory|script-cache-limit/)
        else loaded.push(name)
      }
    }
    assert.ok(loaded.length > 0 && loaded.length < 12, loaded.join())
    for (const client of clients)
      for (const name of loaded)
        assert.equal(String((await client.call('FCALL', name, '0')).value), '10000000')
    const slow = `local s, a = '', 1 ${'a=a*a '.repeat(49_000)}`
    const dump = encodeFunctionDump([0, 1, 2, 3, 4].map((number) => library(`slow${number}`, slow)))
    await clients[0]!.call('FUNCTION', 'FLUSH')
    t.diagnostic(`FUNCTION RESTORE: ${(await clients[0]!.call('FUNCTION', 'RESTORE', dump)).value}`)
  }),
)

test('running a runaway write script ten times loses no keys', OPTIONS, () =>
  withMesh(3, ['--maxmemory', '128mb'], async (mesh) => {
    const watcher = new MemoryWatcher(mesh, 512 * MB)
    const clients = await Promise.all(mesh.members.map((member) => member.connect()))
    const keys = ['job', ...Array.from({ length: 1000 }, (_, number) => `key:${number}`)]
    for (const key of keys) await clients[0]!.call('SET', key, key)
    const script = "redis.call('set',KEYS[1],'x') while true do end"
    const replies: string[] = []
    for (let attempt = 0; attempt < 10; attempt++) {
      const client = clients[attempt % 3]!
      client.command('EVAL', script, '1', 'job')
      replies.push(String((await client.next(OPTIONS.timeout)).value))
      await until(mesh.at(0), ['GET', 'job'], ({ type }) => type !== 'error')
    }
    watcher.stop()
    assert.match(replies[0]!, /Nothing was written|^TIMEOUT/)
    for (const reply of replies.slice(1)) assert.match(reply, /^ERR Script refused/)
    for (const client of clients)
      for (const key of keys) assert.equal(String((await client.call('GET', key)).value), key)
    assert.deepEqual([[...watcher.killed], mesh.running.length], [[], 3])
  }),
)
