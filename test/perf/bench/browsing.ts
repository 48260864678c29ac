/**
 * Measures how much the web UI raises the p99 latency of 50 clients in a mesh with ten million keys (`npm run bench --
 * --only browsing`). This process sends the UI's requests itself, because a browser would compete with the nodes for
 * CPU.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { HTTP_OFFSET } from '../../../src/config/ports.ts'
import { pairedContest } from './contest.ts'
import { loadKeys, runRedisBenchmark } from './load.ts'
import type { Report } from './report.ts'
import { primaryOf, startDefaultMesh } from './sides.ts'

const KEYS = 10_000_000
const REQUESTS = 120_000
/** These match the values that keys.js and main.js in src/http/page/assets use for a busy mesh. */
const SCAN_COUNT = 1000
const SCAN_PAUSE_MS = 200
const TOP_PAUSE_MS = 2000
/** How long the nodes keep scanning their keys after a request for the Top view (key-sizes.ts). */
const WALK_MS = 10_000

async function open(port: number, path: string, body?: unknown): Promise<IncomingMessage> {
  const method = body === undefined ? 'GET' : 'POST'
  const sent = request({
    host: '127.0.0.1',
    port: port + HTTP_OFFSET,
    method,
    path,
    headers: { authorization: 'Bearer' },
  })
  const [response] = await once(sent.end(JSON.stringify(body)), 'response')
  assert.equal(response.statusCode, 200, path)
  return response
}

/** Returns, for each view, a function that performs one polling step. */
function viewsAt(port: number): Record<string, () => Promise<void>> {
  let cursor = '0'
  return {
    'a search that finds nothing': async () => {
      const args = ['SCAN', cursor, 'MATCH', '*missing*', 'COUNT', SCAN_COUNT, 'WITHTYPE']
      cursor = JSON.parse(await text(await open(port, '/pipeline', [args])))[0].result[0]
      await sleep(SCAN_PAUSE_MS)
    },
    Top: async () => {
      await text(await open(port, '/cluster/top'))
      await sleep(TOP_PAUSE_MS)
    },
  }
}

export async function measureBrowsing(report: Report, rounds: number): Promise<void> {
  const side = await startDefaultMesh()
  try {
    const primary = await primaryOf(side)
    const replica = side.ports.find((port) => port !== primary)!
    await loadKeys(primary, KEYS, 3)
    const load = (count: number) => runRedisBenchmark(primary, count, { r: KEYS }, ['-t', 'get'])
    for (const [view, step] of Object.entries(viewsAt(replica))) {
      const browse = async (count: number) => {
        const overviews = (await open(replica, '/cluster/events')).resume()
        let isLoadRunning = true
        const steps = async (): Promise<void> => {
          while (isLoadRunning) await step()
        }
        const [stats] = await Promise.all([load(count).finally(() => (isLoadRunning = false)), steps()])
        overviews.destroy()
        if (view === 'Top') await sleep(WALK_MS)
        return stats
      }
      const contestants = [browse, load].map((run) => ({ side, run }))
      const [ours, theirs] = (await pairedContest(contestants, REQUESTS, rounds)).map(({ p99Ms }) => p99Ms!)
      const row = { unit: 'ms', isRate: false, against: 'no page', target: 1.2 }
      report.add({ ...row, what: `p99 of GET during ${view}`, ours: ours!, theirs: theirs! })
    }
  } finally {
    await side.kill()
  }
}
