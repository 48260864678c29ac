/*
 * A client certificate is an ambient credential: a browser presents it for any URL that it is made to open.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import { text } from 'node:stream/consumers'
import test from 'node:test'
import { startNode } from '../../../src/index.ts'
import { Authority, CertificateFiles } from '../../support/certificates.ts'

test('with a client certificate alone, GET requests and browser requests are read-only', async () => {
  const authority = new Authority()
  const files = new CertificateFiles(authority)
  await using node = await startNode({
    mesh: false,
    tlsPort: 0,
    tlsCertFile: files.cert,
    tlsKeyFile: files.key,
    tlsCaCertFile: files.ca,
    tlsAuthClientsUser: 'CN',
    requirepass: 'the password of the default user',
    user: 'ada on +@all ~*',
  })
  const client = { ...authority.issue({ name: 'ada' }), ca: authority.cert, agent: false }
  const send = async (method: string, path: string, headers: Record<string, string> = {}) => {
    const [response] = await once(
      request(node.httpsUrl + path, { ...client, method, headers }).end(),
      'response',
    )
    return text(response)
  }
  const linkInMail = { 'sec-fetch-site': 'none' }
  assert.match(await send('POST', '/set/k/v'), /OK/)
  assert.match(await send('GET', '/flushall'), /NOPERM.*Authorization/)
  assert.match(await send('GET', '/flushall', linkInMail), /NOPERM/)
  assert.match(await send('GET', '/flushall', { ...linkInMail, authorization: 'Basic eDp5' }), /NOPERM/)
  assert.match(await send('POST', '/flushall', { 'sec-fetch-site': 'same-origin' }), /NOPERM/)
  assert.match(await send('POST', '/flushall', { 'user-agent': 'Mozilla/5.0' }), /FORBIDDEN/)
  assert.match(await send('GET', '/get/k', linkInMail), /"v"/)
  const ownPage = { 'sec-fetch-site': 'same-origin', authorization: 'Bearer' }
  assert.match(await send('POST', '/flushall', ownPage), /OK/)
})
