/*
 * Tests usage reports on a real mesh: hot keys, large keys, memory per prefix, and the last hour's history.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { startMesh, startNode } from '../../../src/index.ts'
import { LISTED_MAX, PREFIXES_MAX } from '../../../src/node/management/key-sizes.ts'
import type { Top } from '../../../src/node/management/reports.ts'
import { prefixOf } from '../../../src/redis/stats/key-prefix.ts'
import { type Checked, fill, get, hypercache, send, until } from './operator.ts'

const isComplete = ({ keyCount, keysVisited }: Top): boolean => keysVisited === keyCount

test('a prefix ends at the first colon, or at the second if the segment between them is not an id', () => {
  const names = ['plain', 'user:42:cart', 'bull:mail:7', 'a:b:c:d', 'v2:x', `${'x'.repeat(64)}:y`]
  assert.deepEqual(
    names.map((name) => prefixOf(Buffer.from(`..${name}:`), 2, 2 + name.length)),
    ['', 'user:', 'bull:mail:', 'a:b:', 'v2:', ''],
  )
})

for (const placement of ['single-primary', 'sharded'] as const)
  test(`top and the history count each key once, with placement ${placement}`, async () => {
    await using mesh = await startMesh({ placement })
    const [a, b, c] = mesh.nodes
    await fill(a, 2000, 'user:')
    await send(a, ['SELECT', '2'], ['SET', 'big\x1b', 'x'.repeat(1_000_000)])
    await get(b, '/cluster/top')
    await send(c, ...Array(300).fill(['GET', 'user:7']), ['GET', 'missing'])
    assert.equal((await fetch(`${c.httpUrl}/hget/user:7/field`)).status, 400)
    const { hot, keyCount, prefixes } = await until<Top>(() => get(b, '/cluster/top'), isComplete)
    assert.equal(keyCount, 2001)
    assert.deepEqual(
      prefixes.map(({ keys, prefix }) => `${prefix}* ${keys}`),
      ['* 1', 'user:* 2000'],
    )
    assert.ok(hot.some(({ key }) => key === 'user:7'))
    const { code, out } = await hypercache(b, 'top')
    assert.equal(code, 0)
    assert.match(out, /^LARGE KEY.*\nbig\\x1b \(database 2\) +[\d.]+[KM] +string$[\s\S]*^user:\* .* 2000$/m)
    const { points } = await get(b, '/cluster/history')
    const total = (name: string): number =>
      points.reduce((sum: number, point: Checked) => sum + point[name], 0)
    assert.deepEqual([total('hits'), total('misses'), total('errors')], [301, 1, 1])
    await until(
      () => get(b, '/cluster/history'),
      (history) => history.points.at(-1).keys === 2001,
    )
  })

test('prefixes beyond the limit are aggregated', async () => {
  await using node = await startNode()
  await send(node, ...Array.from({ length: PREFIXES_MAX + 50 }, (_, i) => ['SET', `${i}:k`, 'v']))
  const { largest, prefixes } = await until<Top>(() => get(node, '/cluster/top'), isComplete)
  assert.deepEqual([prefixes[0]!.prefix, prefixes[0]!.keys, largest.length], ['', 50, LISTED_MAX])
})
