import assert from 'node:assert/strict'
import test from 'node:test'
import { decodeFunctionDump, encodeFunctionDump } from '../../../src/redis/scripting/function-dump.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'

test('Redis restores our dump, and we read its compressed dump', { skip: !hasRealRedis() }, async (t) => {
  const server = await startRealRedis()
  t.after(() => server.kill())
  const client = await server.connect()
  const sources = [0, 100, 10_000].map(
    (n) => `#!lua name=l${n}\nredis.register_function('f${n}', function() end) --${'abc'.repeat(n)}`,
  )
  assert.equal((await client.call('FUNCTION', 'RESTORE', encodeFunctionDump(sources))).value, 'OK')
  const dump = Buffer.from(String((await client.call('FUNCTION', 'DUMP')).value), 'latin1')
  assert.deepEqual([...decodeFunctionDump(dump, 2 ** 20)].sort(), sources)
  assert.match(String(decodeFunctionDump(dump, 20_000)), /^ERR /)
})
