/**
 * Times large pipelines through the edge node, and sent directly to a distant Valkey.
 */
import assert from 'node:assert/strict'
import type { ChildServer } from '../../../support/child-server.ts'
import { encodeRequest } from '../../../support/reply.ts'
import { median } from '../measures.ts'
import type { Regions } from './regions.ts'
import { boldUnless, formatMs, formatRatio, formatTable, type TableRow, timeEach } from './results.ts'

const RATIO_MAX = 1.5
const WARM_UP_ROUNDS = 4
const ROUNDS = 5

const PIPELINES: readonly (readonly [name: string, count: number, requestOf: (index: number) => string[]])[] =
  [
    ['5,000 SETs of 100 bytes', 5000, (index) => ['SET', `small:${index}`, 'x'.repeat(100)]],
    ['200 SETs of 16 KB', 200, (index) => ['SET', `medium:${index}`, 'x'.repeat(16_384)]],
    ['20 GETs of 1 MB, not cached', 20, () => ['GET', 'large']],
  ]

export async function measurePipelines({ edge, valkey }: Regions): Promise<string> {
  const ours = await timePipelines(edge, true)
  const theirs = await timePipelines(valkey, false)
  const rows = PIPELINES.map(([name], at): TableRow => {
    const [ourTimes, theirTimes] = [ours[at]!, theirs[at]!]
    const ratio = ourTimes.warmMs / theirTimes.warmMs
    return [
      name,
      formatMs(ourTimes.warmMs),
      formatMs(theirTimes.warmMs),
      boldUnless(ratio <= RATIO_MAX, formatRatio(ratio)),
      `${formatMs(ourTimes.firstMs)} and ${formatMs(theirTimes.firstMs)}`,
    ]
  })
  return formatTable(
    ['Pipeline', 'Edge node', 'Distant Valkey', `Ratio (target: ${RATIO_MAX}x)`, 'First runs'],
    rows,
  )
}

/** Rounds run back to back, because TCP closes the congestion window of an idle connection. */
async function timePipelines(
  server: ChildServer,
  hasCache: boolean,
): Promise<{ firstMs: number; warmMs: number }[]> {
  const socket = await server.connect()
  // Quorum reads bypass the cache.
  if (hasCache) assert.equal((await socket.call('MESH', 'CONSISTENCY', 'READ', 'quorum')).value, 'OK')
  assert.equal((await socket.call('SET', 'large', 'x'.repeat(1_000_000))).value, 'OK')
  const results = []
  for (const [name, count, requestOf] of PIPELINES) {
    const bytes = Buffer.concat(Array.from({ length: count }, (_, index) => encodeRequest(requestOf(index))))
    const timesMs = await timeEach(WARM_UP_ROUNDS + ROUNDS, async () => {
      socket.send(bytes)
      const replies = await socket.take(count)
      assert.equal(replies.filter(({ type }) => type !== 'error').length, count, name)
    })
    results.push({ firstMs: timesMs[0]!, warmMs: median(timesMs.slice(WARM_UP_ROUNDS)) })
  }
  socket.destroy()
  return results
}
