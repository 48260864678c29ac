/*
 * Calls the Next.js cache handlers as Next.js does, to control the order of renderings and invalidations. nextjs.test.ts runs them in
 * the real framework.
 */
import assert from 'node:assert/strict'
import test, { after, type TestContext } from 'node:test'
import { createClient } from '../../../src/client/index.ts'
import { FunctionResults } from '../../../src/client/next/function-results.ts'
import {
  createCacheHandler,
  createUseCacheHandler,
  type UseCacheEntry,
} from '../../../src/client/next/index.ts'
import { nowMs } from '../../../src/client/next/tagged-entries.ts'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { MeshProcesses } from '../../support/mesh-processes.ts'
import { clientOf } from '../client/clients.ts'

const mesh = await MeshProcesses.start(3)
const [, replica] = await mesh.primaryAndReplicas()
after(() => mesh.kill())

const PAGE = { kind: 'APP_PAGE' }
let testCount = 0

async function createServer(t: TestContext) {
  const tag = `tag${++testCount}`
  const cache = await clientOf(t, replica, { namespace: `${tag}:` })
  const options = { connect: () => cache, timeoutMs: 30_000, onError: assert.ifError }
  const Handler = createCacheHandler(options)
  const request = (buildId = 'first') =>
    new Handler({ serverDistDir: '', fs: { readFileSync: () => buildId } })
  const page = (html: string) => ({ ...PAGE, html, headers: { 'x-next-cache-tags': `_N_T_/,${tag}` } })
  const render = async (html: string): Promise<void> => {
    const handler = request()
    await handler.get('/', PAGE)
    await handler.set('/', page(html), {})
  }
  const result = async (timestamp: number): Promise<UseCacheEntry> => {
    const value = new Response('result').body as ReadableStream<Uint8Array>
    return { value, tags: [tag], timestamp, stale: 1, revalidate: 3600, expire: 3600 }
  }
  return { cache, functions: createUseCacheHandler(options), options, page, render, request, result, tag }
}

test('a page keeps its buffers and maps, and belongs to its build, whereas data is shared', async (t) => {
  const { options, page, request } = await createServer(t)
  const value = { ...page('html'), rscData: Buffer.of(255), segmentData: new Map([['/', Buffer.of(0)]]) }
  const [handler, data] = [request(), { kind: 'FETCH', revalidate: 60 }]
  await handler.get('/', PAGE)
  await handler.set('/', value, {})
  await handler.get('data', data)
  await handler.set('data', data, {})
  assert.deepEqual((await request().get('/', PAGE))?.value, value)
  const otherBuild = new (createCacheHandler(options))({ fs: { readFileSync: () => 'second' } })
  assert.deepEqual(
    [await otherBuild.get('/', PAGE), (await otherBuild.get('data', data))?.value],
    [null, data],
  )
})

test('a page whose rendering overlaps an invalidation is not valid, even if another request has a newer stamp', async (t) => {
  const { cache, page, render, request, tag } = await createServer(t)
  const slow = request()
  await slow.get('/', PAGE)
  await cache.invalidateTags(tag)
  await render('new')
  assert.notEqual(await request().get('/', PAGE), null)
  await slow.set('/', page('old'), {})
  assert.equal(await request().get('/', PAGE), null)
})

for (const [tag, header] of [
  ['thé 茶', 'th%C3%A9 %E8%8C%B6'],
  ['lone \ud800', 'lone %EF%BF%BD'],
  ['red,green', 'red,green'],
] as const)
  test(`a client invalidates a page whose tag Next.js passes on as ${header}`, async (t) => {
    const { cache, page, request } = await createServer(t)
    const handler = request()
    await handler.get('/', PAGE)
    await handler.set('/', { ...page('old'), headers: { 'x-next-cache-tags': header } }, {})
    assert.notEqual(await request().get('/', PAGE), null)
    await cache.invalidateTags(tag)
    assert.equal(await request().get('/', PAGE), null)
  })

test('a page that may have joined an older call of a cached function is not valid', async (t) => {
  const { cache, functions, page, request, result, tag } = await createServer(t)
  await functions.get('price', [])
  const startedMs = nowMs()
  await cache.invalidateTags(tag)
  const joining = request()
  await joining.get('/', PAGE)
  await functions.set('price', result(startedMs))
  await joining.set('/', page('old'), {})
  assert.deepEqual([await functions.get('price', []), await request().get('/', PAGE)], [undefined, null])
})

test('a stale function result is due at once, even if it comes from a server whose clock is ahead', async (t) => {
  const { functions, result, tag } = await createServer(t)
  await functions.get('price', [])
  await functions.set('price', result(nowMs() + 60_000))
  await functions.updateTags([tag], { expire: 3600 })
  const { revalidate, timestamp } = (await functions.get('price', []))!
  assert.ok(timestamp + revalidate * 1000 < nowMs())
})

test('a stale page expires at the deadline of its tag, even if a failed rendering has stored it again', async (t) => {
  const { render, request, tag } = await createServer(t)
  await render('old')
  await request().revalidateTag(tag, { expire: 3600 })
  const failing = request()
  const stale = (await failing.get('/', PAGE))!
  assert.ok(stale.lastModified + Number(stale.cacheControl!.revalidate) * 1000 < nowMs())
  await failing.set('/', stale.value, {})
  const { now } = Date
  t.mock.method(Date, 'now', () => now() + 3_700_000)
  assert.equal(await request().get('/', PAGE), null)
})

test('pages share the result of a function, until the path of one is revalidated', async (t) => {
  const { functions, result } = await createServer(t)
  await functions.get('layout', ['_N_T_/a'])
  await functions.set('layout', result(nowMs()))
  assert.equal(await new Response((await functions.get('layout', ['_N_T_/b']))!.value).text(), 'result')
  await functions.updateTags(['_N_T_/b'])
  assert.equal(await functions.get('layout', ['_N_T_/b']), undefined)
  assert.notEqual(await functions.get('layout', ['_N_T_/a']), undefined)
})

test('without the mesh, reads miss and invalidations fail, until connect succeeds', async (t) => {
  const errors: unknown[] = []
  let port = await freePort()
  const connect = () =>
    port === replica.port ? clientOf(t, replica) : createClient({ seeds: [`127.0.0.1:${port}`] })
  const handler = new (createCacheHandler({ connect, onError: (error) => errors.push(error) }))({})
  assert.deepEqual([await handler.get('/', PAGE), errors.length], [null, 1])
  await assert.rejects(handler.revalidateTag('tag'), { code: 'UNREACHABLE' })
  port = replica.port
  await eventually('it connects', () =>
    handler.revalidateTag('tag').then(
      () => true,
      () => false,
    ),
  )
})

test('the record of function results errs on the early side when it overflows', () => {
  const results = new FunctionResults()
  results.add(['slow'], 1000, 5000)
  assert.deepEqual(
    [4000, 6000].map((startedMs) => results.earliestStart(['slow'], startedMs)),
    [1000, 6000],
  )
  assert.equal(results.earliestStart(['unrelated'], 4000), 4000)
  for (let at = 0; at < 10_000; at++) results.add(['slow'], 6000 + 100 * at, 6001 + 100 * at)
  assert.equal(results.earliestStart(['slow'], 4000), 1000)
  for (let at = 0; at < 10_000; at++) results.add([`tag${at}`], 2e6, 2e6)
  assert.deepEqual(
    [4000, 3e6].map((startedMs) => results.earliestStart(['slow'], startedMs)),
    [1000, 3e6],
  )
})
