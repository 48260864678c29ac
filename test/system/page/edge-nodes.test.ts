// Tests the web UI's tables of edge nodes, reply caches and their misses in Chromium. UPDATE_DOCS=1 regenerates the screenshot.
import assert from 'node:assert/strict'
import test from 'node:test'
import { startMesh } from '../../../src/index.ts'
import { browserFor, openPage } from '../../support/browser.ts'
import { ROOT } from '../../support/repository.ts'
import { get, send } from '../management/operator.ts'
import { assertAccessible, DESKTOP, PHONE, shows } from './checks.ts'

test('the overview lists edge nodes while they are connected', { timeout: 120_000 }, async (context) => {
  const browser = await browserFor(context)
  if (browser === undefined) return
  await using mesh = await startMesh({ nodes: 1 })
  const [home] = mesh.nodes
  const caching = await mesh.add({ id: 'storefront', edge: true, maxStaleness: 60_000 })
  const plain = await mesh.add({ id: 'worker', edge: true })
  const reads = Array.from({ length: 500 }, (_, i) => ['GET', `product:${i}`])
  for (let round = 0; round < 20; round++) await send(caching, ...reads)
  // This also validates the edge nodes' reports against the OpenAPI document.
  assert.equal((await get(home, '/cluster/overview')).edgeNodes.length, 2)

  const page = await openPage(browser, home.httpUrl, { viewport: DESKTOP })
  await shows(page, '#caches tr', /storefront.*fresh\s+[\d.,]+\s+\d\d %of 10,000 reads.*KB.*limit 60,000 ms/s)
  await shows(page, '#caches tr', /worker.*off/s)
  await shows(page, '#misses tr', /product:\*\s+coldthe reply was not cached yet\s+500\s*$/)
  await assertAccessible(page)
  const card = page.locator('#caches-card')
  if (process.env.UPDATE_DOCS)
    await card.screenshot({ path: `${ROOT}docs/images/page-edge-nodes.png`, caret: 'initial' })
  await page.setViewportSize(PHONE)
  await assertAccessible(page)

  await Promise.all([caching.close(), plain.close()])
  await card.waitFor({ state: 'hidden' })
  await page.locator('#misses-card').waitFor({ state: 'hidden' })
})
