/*
 * The only multi-process mesh test in `npm test`. Runs three processes of the release bundle and needs nothing but
 * Node.js.
 */
// runner: own-process

import assert from 'node:assert/strict'
import test from 'node:test'
import { until, withMesh } from '../../support/mesh-processes.ts'

const KEYS = Array.from({ length: 100 }, (_, at) => `key:${at}`)
const APPEND = "redis.call('APPEND', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])"

test('three nodes keep acknowledged writes when the primary is killed, and serve REST and a script', () =>
  withMesh(3, [], async (mesh) => {
    const [primary, second, third] = await mesh.primaryAndReplicas()
    const writer = await primary.connect()
    for (const key of KEYS) assert.equal((await writer.call('SET', key, `value of ${key}`)).value, 'OK')
    writer.destroy()

    await primary.kill()
    // The slots of the killed node refuse requests until they have a new primary.
    for (const key of KEYS) await until(second, ['GET', key], ({ type }) => type !== 'error')
    const client = await third.connect()
    for (const key of KEYS) assert.equal((await client.call('GET', key)).value, `value of ${key}`)

    assert.equal((await client.call('EVAL', APPEND, '1', 'key:0', '!')).value, 'value of key:0!')
    client.destroy()
    const response = await fetch(`http://127.0.0.1:${second.port + 2000}/get/key:0`)
    assert.deepEqual(await response.json(), { result: 'value of key:0!' })
  }))
