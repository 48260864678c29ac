/*
 * A long run of test/system/failures/invisible-failovers.ts: npm run test:long -- invisible-failovers
 */
import { parseArgs } from 'node:util'
import { assertFailoversAreInvisible } from '../../system/failures/invisible-failovers.ts'

const { values: flags } = parseArgs({
  options: { kills: { type: 'string', default: '50' }, freezes: { type: 'string', default: '20' } },
})
process.env.HYPERCACHE_NODE ??= 'dist'

const { refused, requests, slowestMs } = await assertFailoversAreInvisible(
  Number(flags.kills),
  Number(flags.freezes),
)
console.log(
  `${flags.kills} kills and ${flags.freezes} freezes: ${refused} of ${requests} requests got -TRYAGAIN, and the slowest took ${Math.round(slowestMs)} ms`,
)
