/*
 * Three persistent nodes that are killed above 512 MB: requests that have killed such nodes are refused, and the largest requests and
 * values that the limits allow are replicated, saved, transferred and loaded. memory-attacks.test.ts tries all commands.
 */
import assert from 'node:assert/strict'
import test from 'node:test'
import { MB, SmallMesh } from '../../support/small-mesh.ts'
import { launch, outputOf, scratchFile } from '../transfer/servers.ts'

const OPTIONS = { timeout: 600_000 }
const ONE_MB = 'v'.repeat(MB)

function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i))
}

test(
  'one SETRANGE when a snapshot is nearly due kills no node, and neither do other short requests',
  OPTIONS,
  async (t) => {
    const small = await SmallMesh.start(t, 'single-primary')
    await small.send(
      'filling the log',
      times(63, () => ['SET', 'k', ONE_MB]),
    )
    await small.call('JSON.SET', 'document', '$', `[["${ONE_MB}"]]`)
    await small.call('HSET', 'hash', 'f', ONE_MB)
    const refused: [RegExp, string[]][] = [
      [/proto-max-bulk-len/, ['SETRANGE', 'large', '280000000', ONE_MB.repeat(2)]],
      [/bit offset/, ['SETBIT', 'large', '4200000000', '1']],
      [/request-memory-limit/, ['JSON.GET', 'missing', ...times(60, () => `$${'.a'.repeat(32_000)}`)]],
      [/proto-max-reply-len/, ['JSON.ARRPOP', 'document', `$[${times(600, () => 0)}]`]],
      [/proto-max-reply-len/, ['HGETEX', 'hash', 'EX', '999', 'FIELDS', '600', ...times(600, () => 'f')]],
      [
        /request-memory-limit.*were applied/,
        ['EVAL', "for i = 1, 99 do redis.call('setrange', 'large' .. i, 16e6, 'x') end", '0'],
      ],
    ]
    for (const [error, request] of refused) assert.match(String((await small.call(...request)).value), error)
    const copies = times(600, (i) => ['COPY', 'hash', `copy${i}`])
    await small.send('MULTI', [['MULTI'], ...copies, ['EXEC']])
    assert.equal((await small.call('EXISTS', 'copy1', 'copy599')).value, '1')
    const keyCount = (await small.call('DBSIZE')).value
    await small.restart()
    assert.equal((await small.call('DBSIZE')).value, keyCount)
    t.diagnostic(`peaks: ${small.watcher.describe()}`)
  },
)

test(
  'nearly full nodes replicate, save, transfer and load the largest values that they accept',
  OPTIONS,
  async (t) => {
    const small = await SmallMesh.start(t, 'single-primary')
    await small.send(
      'RPUSH',
      times(70, () => ['RPUSH', 'list', ONE_MB]),
    )
    assert.match(String((await small.call('RPUSH', 'list', ONE_MB)).value), /collection-size-limit/)
    const appended = await small.send(
      'APPEND',
      times(20, () => ['APPEND', 'k', ONE_MB]),
    )
    assert.match(String(appended.value), /proto-max-bulk-len/)
    const value = ONE_MB.repeat(11)
    assert.equal(
      (
        await small.send(
          'MSET',
          times(6, () => ['MSET', 'a', value, 'b', value]),
        )
      ).value,
      'OK',
    )
    for (const request of [
      ['BITOP', 'AND', 'a', 'k'],
      ['GETEX', 'k'],
    ]) {
      const last = await small.send(
        `a pipeline of ${request[0]}`,
        times(40, () => request),
      )
      if (last.type === 'error') assert.match(String(last.value), /^TRYAGAIN/)
    }
    const length = (await small.call('LLEN', 'list')).value
    await small.replace((await small.mesh.byRank())[2]!)
    await small.restart()
    assert.equal((await small.call('LLEN', 'list')).value, length)
    t.diagnostic(`peaks: ${small.watcher.describe()}`)
  },
)

test('several exports of the largest collections kill no node', OPTIONS, async (t) => {
  const small = await SmallMesh.start(t, 'single-primary')
  for (const key of ['a', 'b'])
    await small.send(
      'RPUSH',
      times(56, () => ['RPUSH', key, ONE_MB]),
    )
  const [primary] = await small.mesh.byRank()
  await Promise.all(times(2, () => outputOf(launch('export', primary!, scratchFile(t)))))
  small.assertAlive('the exports')
  t.diagnostic(`peaks: ${small.watcher.describe()}`)
})

test('requests that would copy a whole collection of the maximum size are refused', OPTIONS, async (t) => {
  const small = await SmallMesh.start(t, 'single-primary')
  const fields = times(60, String)
  const collections: [add: (i: number) => string[], ...requests: string[]][] = [
    [
      () => ['RPUSH', 'k', ONE_MB],
      `EVAL ${"redis.call('dump','k');".repeat(8)} 0`,
      'LPOP k 99',
      'RPOP k 99',
      'LMPOP 1 k LEFT COUNT 99',
      'BLMPOP 0 1 k LEFT COUNT 99',
    ],
    [(i) => ['SADD', 'k', i + ONE_MB], 'SPOP k 99'],
    [
      (i) => ['ZADD', 'k', '0', i + ONE_MB],
      'ZPOPMIN k 99',
      'ZPOPMAX k 99',
      'ZMPOP 1 k MIN COUNT 99',
      'BZMPOP 0 1 k MAX COUNT 99',
    ],
    [(i) => ['HSET', 'k', `${i}`, ONE_MB], `HGETDEL k FIELDS ${fields.length} ${fields.join(' ')}`],
  ]
  for (const [add, ...requests] of collections) {
    await small.send('filling', [['DEL', 'k'], ...times(fields.length, add)])
    const size = await small.call('MEMORY', 'USAGE', 'k')
    await small.sendUnparsed('DUMP in MULTI', [['MULTI'], ...times(8, () => ['DUMP', 'k']), ['EXEC']])
    for (const request of requests) {
      const reply = await small.call(...request.split(' '))
      assert.match(String(reply.value).slice(0, 200), /request-memory-limit/, request)
    }
    assert.equal((await small.call('MEMORY', 'USAGE', 'k')).value, size.value)
  }
  t.diagnostic(`peaks: ${small.watcher.describe()}`)
})
