/* The largest values that a small node accepts survive an export and an import under the same limits. */
import assert from 'node:assert/strict'
import test, { type TestContext } from 'node:test'
import { type Argument, type Client, ReplyError } from '../../../resp/index.ts'
import { MB, SmallMesh } from '../../support/small-mesh.ts'
import {
  clientOf,
  FAR_FUTURE_MS,
  launch,
  outputOf,
  scratchFile,
  sendAll,
  textOf,
} from '../../system/transfer/servers.ts'

const OPTIONS = { timeout: 600_000 }

/** The import compares all values itself. `queries` cover what that comparison ignores. */
async function assertRoundTrip(
  t: TestContext,
  fill: (client: Client) => Promise<void>,
  queries: readonly string[],
): Promise<void> {
  const small = await SmallMesh.start(t, 'single-primary')
  const [primary] = await small.mesh.byRank()
  const client = await clientOf(t, primary!)
  await fill(client)
  const query = (): Promise<string[]> => Promise.all(queries.map((line) => textOf(client, line)))
  const before = await query()
  const file = scratchFile(t)
  await outputOf(launch('export', primary!, file))
  await client.call('FLUSHALL')
  await outputOf(launch('import', primary!, file))
  assert.deepEqual(await query(), before)
  small.assertAlive('the import')
  t.diagnostic(`peaks: ${small.watcher.describe()}`)
}

async function repeatUntilFull(client: Client, request: readonly Argument[]): Promise<void> {
  for (;;) {
    const [reply] = await client.pipeline([request])
    if (reply instanceof ReplyError) return assert.match(reply.message, /collection-size-limit/)
  }
}

test('the longest string and the longest JSON document', OPTIONS, (t) => {
  const fill = async (client: Client): Promise<void> => {
    await sendAll(client, [['SET', 'string', 'v'.repeat(16 * MB), 'PXAT', FAR_FUTURE_MS]])
    await sendAll(client, [['JSON.SET', 'json', '$', `"${'v'.repeat(16 * MB - 2)}"`]])
  }
  return assertRoundTrip(t, fill, ['STRLEN string', 'PEXPIRETIME string', 'TYPE json'])
})

test('a full stream with groups, and pending entries that were trimmed or deleted', OPTIONS, (t) => {
  const fill = async (client: Client): Promise<void> => {
    const lines = [
      ...[1, 2, 3, 4, 5].map((ms) => `XADD s ${ms}-1 f v`),
      ...['one', 'two', 'idle'].map((group) => `XGROUP CREATE s ${group} 0`),
      'XGROUP CREATECONSUMER s idle nobody',
      'XREADGROUP GROUP one ann COUNT 2 STREAMS s >',
      'XREADGROUP GROUP one bob STREAMS s >',
      'XREADGROUP GROUP two ann COUNT 4 STREAMS s >',
      'XCLAIM s two bob 0 2-1',
      'XTRIM s MINID 2',
      'XDEL s 3-1',
    ]
    await sendAll(
      client,
      lines.map((line) => line.split(' ')),
    )
    await repeatUntilFull(client, ['XADD', 's', '*', 'f', 'v'.repeat(MB / 4)])
  }
  return assertRoundTrip(t, fill, ['XINFO STREAM s', 'XINFO GROUPS s', 'XPENDING s one', 'XPENDING s two'])
})

test(
  'a full list of short elements, and a set whose short dump exceeds the budget of a request',
  OPTIONS,
  (t) => {
    const fill = async (client: Client): Promise<void> => {
      await sendAll(client, [
        ['CONFIG', 'SET', 'collection-size-limit', '8mb', 'request-memory-limit', '1mb'],
        ['SADD', 'set', ...Array.from({ length: 50_000 }, (_, i) => i)],
        ['PEXPIREAT', 'set', FAR_FUTURE_MS],
      ])
      for (const count of [10_000, 100, 1])
        await repeatUntilFull(client, ['RPUSH', 'list', ...new Array<string>(count).fill('v'.repeat(20))])
    }
    return assertRoundTrip(t, fill, ['LLEN list', 'SCARD set', 'PEXPIRETIME set'])
  },
)

test(
  'RESTORE accepts the dump of the longest string, but SET refuses a longer string',
  OPTIONS,
  async (t) => {
    const small = await SmallMesh.start(t, 'single-primary')
    const [primary, replica] = await small.mesh.byRank()
    const [direct, forwarded] = [await clientOf(t, primary!), await clientOf(t, replica!)]
    await direct.call('SETRANGE', 'k', 16 * MB - 1, 'x')
    const payload = (await direct.call('DUMP', 'k')) as Buffer
    assert.equal(String(await forwarded.call('RESTORE', 'copy', 0, payload)), 'OK')
    assert.match(String(await direct.pipeline([['SET', 'copy', payload]])), /proto-max-bulk-len/)
  },
)

test('two lists that nearly fill the nodes', OPTIONS, (t) => {
  const fill = async (client: Client): Promise<void> => {
    const element = 'v'.repeat(MB)
    await repeatUntilFull(client, ['RPUSH', 'a', element])
    for (let i = 0; i < 50; i++) await sendAll(client, [['RPUSH', 'b', element]])
  }
  return assertRoundTrip(t, fill, ['LLEN a', 'LLEN b'])
})
