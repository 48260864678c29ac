/*
 * Tests the node-redis features built on JSON and CLIENT TRACKING against the default mesh.
 */
import assert from 'node:assert/strict'
import test, { after, type TestContext } from 'node:test'
import { BasicClientSideCache, createClient } from 'redis'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses, until } from '../../support/mesh-processes.ts'
import { primariesOf } from '../mesh/primaries.ts'

const mesh = await MeshProcesses.start(3)
after(() => mesh.kill())
const [name] = await primariesOf(mesh.at(0), ['k'])
const primary = mesh.members.find((member) => member.name === name)!
const [replica, other] = mesh.members.filter((member) => member !== primary)

async function clientOf(context: TestContext, options: Parameters<typeof createClient>[0] = {}) {
  const client = await createClient({ url: `redis://127.0.0.1:${replica!.port}`, ...options }).connect()
  context.after(() => client.destroy())
  return client
}

for (const RESP of [2, 3] as const)
  test(`client.json works in RESP${RESP}`, async (t) => {
    const { json } = await clientOf(t, { RESP })
    assert.equal(await json.set('d', '$', { a: [1], n: 2, s: 'ü', t: true }), 'OK')
    const at = (path: string) => ({ path })
    const results = [
      [await json.arrAppend('d', '$.a', 3, { b: null }), [3]],
      [await json.arrInsert('d', '.a', 1, 2), 4],
      [await json.arrIndex('d', '$.a', 3), [2]],
      [await json.arrPop('d', at('$.a')), [{ b: null }]],
      [await json.arrTrim('d', '$.a', 0, 1), [2]],
      [await json.arrLen('d', at('.a')), 2],
      [await json.numIncrBy('d', '$.n', 1), [3]],
      [await json.numMultBy('d', '$.n', 1.5), [4.5]],
      [await json.strAppend('d', 'x', at('$.s')), [3]],
      [await json.strLen('d', at('$.s')), [3]],
      [await json.toggle('d', '$.t'), [0]],
      [await json.type('d', at('$.t')), ['boolean']],
      [await json.type('d'), 'object'],
      [await json.objKeys('d'), ['a', 'n', 's', 't']],
      [await json.objLen('d'), 4],
      [await json.get('d', at('$.s')), ['üx']],
      [await json.merge('d', '$', { m: 1, s: null }), 'OK'],
      [await json.clear('d', at('$.a')), 1],
      [await json.del('d', at('$.t')), 1],
      [await json.forget('d', at('$.m')), 1],
      [await json.mSet([{ key: 'e', path: '$', value: { n: 7 } }]), 'OK'],
      [await json.mGet(['d', 'e', 'none'], '$.n'), [[4.5], [7], null]],
      [await json.get('d'), { a: [], n: 4.5 }],
    ]
    assert.deepEqual(
      results.map(([got]) => got),
      results.map(([, expected]) => expected),
    )
  })

test('clientSideCache serves from memory, and stays correct across writes on other nodes and primary failure', async (t) => {
  const cache = new BasicClientSideCache()
  const client = await clientOf(t, { RESP: 3, clientSideCache: cache })
  const write = (value: string) => until(other!, ['SET', 'k', value], ({ type }) => type === 'status')
  const isRead = async (value: string) => (await client.get('k').catch(() => null)) === value
  await write('first')
  await eventually(
    'a read comes from the cache',
    async () => (await isRead('first')) && cache.stats().hitCount > 0,
  )
  await write('second')
  await eventually('the write is seen', () => isRead('second'))
  await primary.server.kill()
  await write('third')
  await eventually('the write of the new primary is seen', () => isRead('third'))
})
