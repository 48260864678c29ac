/*
 * Tests moving values between real servers and a mesh through a non-primary node: DUMP, RESTORE, MIGRATE and redis-cli
 * --rdb.
 */
import assert from 'node:assert/strict'
import test, { after, beforeEach } from 'node:test'
import { ReplyError } from '../../../resp/index.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { hasServer } from '../../support/real-redis.ts'
import { run } from '../process/redis-tool.ts'
import {
  addMixedKeys,
  assertSameKeys,
  clientOf,
  edgeCaseKeys,
  FAR_FUTURE_MS,
  KINDS,
  scratchFile,
  sendAll,
  startReal,
  textOf,
} from './servers.ts'

const mesh = await MeshProcesses.start(3)
const replica = (await mesh.byRank())[1]!
const ours = await clientOf({ after }, replica)
const OPTIONS = { skip: !hasServer('redis-7') }
after(() => mesh.kill())
beforeEach(() => ours.call('FLUSHALL'))

test('the refusal of SYNC is delayed, because a Redis replica retries at once', async () => {
  const startMs = performance.now()
  const [refusal, next] = await ours.pipeline([['SYNC'], ['PING']])
  assert.ok(performance.now() - startMs > 900, 'the refusal came at once')
  assert.ok(refusal instanceof ReplyError && /does not support Redis replication/.test(refusal.message))
  assert.equal(String(next), 'PONG')
})

for (const kind of KINDS) {
  test(`${kind} migrates all types into the mesh, and gets the same values back`, {
    skip: !hasServer(kind),
  }, async (t) => {
    const [source, back] = [await startReal(t, kind), await startReal(t, kind)]
    await sendAll(source.client, edgeCaseKeys(kind !== 'redis-7'))
    // DUMP cannot know which server will read its payload, so it uses the Redis format for field expiries.
    if (kind === 'valkey-9') await source.client.call('DEL', 'large hash')
    const keys = (await source.client.call('KEYS', '*')) as Buffer[]
    await sendAll(source.client, [
      ['MIGRATE', '127.0.0.1', replica.port, '', 0, 60_000, 'COPY', 'KEYS', ...keys],
    ])
    if (kind !== 'redis-7')
      assert.equal(
        await textOf(ours, 'HPEXPIRETIME few FIELDS 3 a b c'),
        `${FAR_FUTURE_MS},-1,${FAR_FUTURE_MS + 7}`,
      )
    if (kind === 'valkey-9') {
      assert.match(
        await textOf(ours, `MIGRATE 127.0.0.1 ${back.port} few 0 60000`),
        /Target instance replied with error/,
      )
      for (const client of [ours, source.client]) await client.call('DEL', 'few')
    }
    await sendAll(ours, [['MIGRATE', '127.0.0.1', back.port, '', 0, 60_000, 'KEYS', ...keys]])
    assert.equal(await ours.call('DBSIZE'), 0)
    await sendAll(back.client, [
      ['SELECT', 15],
      ['SET', 'far', 1],
      ['SELECT', 0],
    ])
    await assertSameKeys(source, back)
    // The digest leaves out consumer groups.
    for (const line of [
      'XINFO GROUPS events',
      'XINFO GROUPS empty',
      'XPENDING events g',
      'XREVRANGE events + -',
    ])
      assert.equal(await textOf(back.client, line), await textOf(source.client, line))
  })
}

test('an entry released by a Redis 8.8 consumer stays pending', {
  skip: !hasServer('redis-8'),
}, async (t) => {
  const { client } = await startReal(t, 'redis-8')
  const lines = [
    'XADD s 1-1 f v',
    'XADD s IDMP p i * f v',
    'XGROUP CREATE s g 0',
    'XREADGROUP GROUP g c STREAMS s >',
    'XNACK s g FAIL IDS 1 1-1',
  ]
  await sendAll(
    client,
    lines.map((line) => line.split(' ')),
  )
  await sendAll(ours, [['RESTORE', 's', 0, (await client.call('DUMP', 's')) as Buffer]])
  assert.equal(await textOf(ours, 'XAUTOCLAIM s g other 100000 0 JUSTID'), '0-0,1-1,')
})

test(
  'MIGRATE authenticates, keeps a key that the target refuses, and continues with the others',
  OPTIONS,
  async (t) => {
    const { client, port } = await startReal(t, 'redis-7')
    await sendAll(client, [
      ['SELECT', 2],
      ['SET', 'a', 'theirs'],
      ['CONFIG', 'SET', 'requirepass', 'secret'],
    ])
    await sendAll(ours, [
      ['MSET', 'a', 1, 'b', 2],
      ['EXPIRE', 'b', 1000],
    ])
    const migrate = (rest: string): Promise<string> =>
      textOf(ours, `MIGRATE 127.0.0.1 ${port}  ${rest} KEYS a b`)
    assert.match(await migrate('2 60000 AUTH wrong'), /error: WRONGPASS/)
    assert.match(await migrate('99 60000 AUTH secret'), /error: ERR DB index/)
    assert.match(await migrate('2 60000 AUTH2 default secret'), /error: BUSYKEY/)
    assert.deepEqual([await textOf(ours, 'MGET a b'), await textOf(client, 'MGET a b')], ['1,', 'theirs,2'])
    assert.ok(Number(await client.call('TTL', 'b')) > 0)
    assert.equal(await migrate('2 60000 REPLACE AUTH secret'), 'OK')
    assert.equal(await migrate('2 60000'), 'NOKEY')
    assert.match(
      await textOf(ours, 'EVAL return(redis.call("MIGRATE","h",1,"k",0,1)) 0'),
      /not allowed from script/,
    )
  },
)

test('a write that falls between the copy and the removal of MIGRATE is not lost', OPTIONS, async (t) => {
  const { client, port } = await startReal(t, 'redis-7')
  await ours.call('SET', 'k', 'old')
  await client.call('CLIENT', 'PAUSE', 60_000, 'WRITE')
  const moved = textOf(await clientOf(t, replica), `MIGRATE 127.0.0.1 ${port} k 0 60000`)
  while (!/cmd=restore/.test(await textOf(client, 'CLIENT LIST')));
  await ours.call('SET', 'k', 'new')
  await client.call('CLIENT', 'UNPAUSE')
  assert.deepEqual(
    [await moved, await textOf(client, 'GET k'), await ours.call('EXISTS', 'k')],
    ['OK', 'new', 0],
  )
})

test(
  'redis-cli --rdb saves all keys and functions, and a real replica is told to use hypercache',
  OPTIONS,
  async (t) => {
    const source = await startReal(t, 'redis-7')
    for (const client of [source.client, ours]) {
      await sendAll(client, [...edgeCaseKeys(false), ['SETRANGE', 'long', 9_000_000, 'x']])
      await addMixedKeys(client, 3000)
      // One slot with more keys than a page.
      await sendAll(client, [['MSET', ...Array.from({ length: 2500 }, (_, i) => [`{tag}${i}`, i]).flat()]])
    }
    await ours.call(
      'FUNCTION',
      'LOAD',
      'REPLACE',
      "#!lua name=l\nredis.register_function('f', function() return 7 end)",
    )
    const file = scratchFile(t)
    const { code, errors } = await run('redis-cli', replica.port, ['--rdb', file])
    assert.equal(code, 0, errors)
    const copy = await startReal(t, 'redis-7', [], file)
    await assertSameKeys(source, copy)
    assert.equal(await copy.client.call('FCALL', 'f', 0), 7)
    for (const line of ['SYNC', 'REPLCONF listening-port 1', 'REPLICAOF old 6379']) {
      const reply = await ours.call(...line.split(' '))
      assert.ok(reply instanceof ReplyError && /hypercache import/.test(reply.message))
    }
  },
)
