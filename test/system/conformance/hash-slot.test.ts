import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test from 'node:test'
import { slotOf } from '../../../src/store/index/hash-slot.ts'
import { Prng } from '../../support/prng.ts'
import { hasRealRedis, startRealRedis } from '../../support/real-redis.ts'

test('slots agree with CLUSTER KEYSLOT of Redis, for keys with any bytes', async (t) => {
  if (!hasRealRedis()) return t.skip()
  const directory = mkdtempSync(path.join(tmpdir(), 'keyslot-'))
  const redis = await startRealRedis(['--cluster-enabled', 'yes', '--dir', directory])
  try {
    const prng = new Prng(1)
    const socket = await redis.connect()
    for (let i = 0; i < 1500; i++) {
      const key = prng.bytes(prng.below(30))
      for (let at = 0; at < key.length; at++) if (prng.chance(0.2)) key[at] = prng.pick([123, 125])
      const reply = await socket.call('CLUSTER', 'KEYSLOT', key)
      assert.equal(String(reply.value), String(slotOf(key, 0, key.length)), key.toString('hex'))
    }
    socket.destroy()
  } finally {
    await redis.kill()
    rmSync(directory, { recursive: true })
  }
})
