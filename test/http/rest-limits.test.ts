/* What one client of the HTTP port may cost the node and the other clients. */
import assert from 'node:assert/strict'
import test from 'node:test'
import { withStage } from './http-stage.ts'

test('a request without a token may have no body, so it takes no room from the bodies of clients', () =>
  withStage({ 'http-token': 'w'.repeat(16) }, { bodyMs: 1 }, async (stage) => {
    for (const path of ['/healthz', '/readyz', '/', '/openapi.json']) {
      const head = `GET ${path} HTTP/1.1\r\nhost: localhost\r\n`
      for (const framing of ['content-length: 100', 'transfer-encoding: chunked'])
        assert.match(await stage.raw(`${head}${framing}\r\n\r\n`), /^HTTP\/1\.1 400 .*takes no body/s, path)
      assert.match(
        await stage.raw(`${head}content-length: 0\r\nconnection: close\r\n\r\n`),
        /^HTTP\/1\.1 200 /,
      )
    }
  }))
