// Tests the size of the web UI's static files and access control for them.

import assert from 'node:assert/strict'
import { basename } from 'node:path'
import test from 'node:test'
import { startNode } from '../../../src/index.ts'
import { filesBelow, readText } from '../../support/repository.ts'

const FROM_ELSEWHERE = { headers: { 'x-forwarded-for': '192.0.2.1' } }

test('web UI files are served unmodified and total less than 150 KB', async (context) => {
  await using node = await startNode()
  let bytes = 0
  for (const file of filesBelow('src/http/page/assets')) {
    const text = await (await fetch(`${node.httpUrl}/page/${basename(file)}`)).text()
    assert.equal(text, readText(file))
    bytes += Buffer.byteLength(text)
  }
  context.diagnostic(`${bytes} bytes`)
  assert.ok(bytes > 0 && bytes < 150_000)
  for (const name of ['..%2Fpage-routes.ts', '%2Fetc%2Fpasswd', 'constructor'])
    assert.equal((await fetch(`${node.httpUrl}/page/${name}`)).status, 404)
})

test('remote clients get the web UI only if tokens are configured, and get no data without a token', async () => {
  await using open = await startNode()
  await using guarded = await startNode({ httpReadToken: 'a-token-that-only-reads' })
  assert.equal((await fetch(open.httpUrl, FROM_ELSEWHERE)).status, 403)
  assert.equal((await fetch(guarded.httpUrl, FROM_ELSEWHERE)).status, 200)
  assert.equal((await fetch(`${guarded.httpUrl}/cluster/events`, FROM_ELSEWHERE)).status, 401)
})
