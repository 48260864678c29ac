/*
 * Bun and Deno run the packed package, and refuse the security features that they lack.
 */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { type ConnectionOptions, connect } from 'node:tls'
import { Authority, CertificateFiles, selfSigned } from '../../support/certificates.ts'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { startOurNode } from '../../support/our-node.ts'
import { Launched } from '../process/launched.ts'
import { OTHER_RUNTIMES } from './installations.ts'
import { portableScenarios } from './scenarios.ts'

for (const { install, name, skip } of OTHER_RUNTIMES) {
  describe(name, { skip }, () => {
    const installation = install()
    portableScenarios(installation)

    test('refuses to start with less security than was configured', async (t) => {
      const assertRefused = async (error: string, flags: string[], environment = {}): Promise<void> => {
        const argv = ['start', '--port', `${await freePort()}`, '--mesh', 'yes', ...flags]
        const node = new Launched(argv, environment, installation.cli)
        t.after(() => node.kill())
        await eventually(`the node exits with "${error}"`, () => node.hasExited)
        assert.ok(node.stderr.includes(error), node.stderr)
        assert.equal(await node.exited, 1)
      }
      const { flags } = new CertificateFiles(new Authority())
      const secret = 'a-secret-that-is-long-enough-for-a-mesh'
      await assertRefused(`mesh-secret: ${name} cannot`, [], { HYPERCACHE_MESH_SECRET: secret })
      await assertRefused(`requirepass: ${name} cannot`, [], { HYPERCACHE_REQUIREPASS: secret })
      await assertRefused(`tls-cluster: ${name} cannot`, [...flags, '--tls-cluster', 'yes'])
      const tlsFlags = [
        ...flags,
        '--tls-port',
        `${await freePort()}`,
        '--tls-ciphersuites',
        'TLS_AES_256_GCM_SHA384',
      ]
      await assertRefused(name === 'Bun' ? 'tls-port: Bun cannot' : 'tls-ciphersuites: Deno cannot', tlsFlags)
      if (name === 'Bun') await assertRefused('Bun cannot hide secrets', ['--requirepass', secret])
    })

    if (name === 'Deno') test('verifies client certificates', (t) => clientCertificates(t, installation.cli))
  })
}

async function clientCertificates(t: TestContext, cli: readonly string[]): Promise<void> {
  const authority = new Authority()
  const files = new CertificateFiles(authority)
  const port = await freePort()
  const node = await startOurNode([...files.flags, '--tls-port', `${port}`], cli)
  t.after(() => node.kill())
  await eventually('the node is ready', () => node.output.includes('ready to accept'))
  let session: Buffer | undefined
  const isServed = (options: ConnectionOptions) =>
    new Promise<boolean>((resolve) => {
      let replies = ''
      connect({ host: '127.0.0.1', port, ca: authority.cert, ...options })
        .on('session', (ticket) => (session = ticket))
        .on('data', (chunk) => (replies += chunk))
        .on('error', () => {})
        .on('close', () => resolve(replies.includes('+PONG')))
        .write('PING\r\nQUIT\r\n')
    })
  const untrusted = {
    missing: {},
    expired: authority.issue({ days: -1 }),
    foreign: new Authority().issue(),
    'self-signed': selfSigned(),
  }
  for (const [kind, identity] of Object.entries(untrusted)) {
    for (const maxVersion of ['TLSv1.3', 'TLSv1.2'] as const) {
      assert.equal(await isServed({ ...identity, maxVersion }), false, `${kind}, ${maxVersion}`)
      assert.equal(await isServed({ session, maxVersion }), false, `${kind}, ${maxVersion}, resumed`)
    }
  }
  const trusted = authority.issue()
  assert.equal(await isServed({ ...trusted, maxVersion: 'TLSv1.2' }), true)
  assert.equal(await isServed(trusted), true)
  const client = await node.connect()
  assert.match(String((await client.call('CONFIG', 'SET', 'tls-ciphers', 'HIGH')).value), /Deno cannot/)
  await client.call('CONFIG', 'SET', 'tls-protocols', 'TLSv1.3')
  assert.equal(await isServed({ ...trusted, maxVersion: 'TLSv1.2' }), false)
  files.trust(new Authority())
  await client.call('CONFIG', 'SET', 'tls-ca-cert-file', files.ca)
  assert.equal(await isServed({ ...trusted, session }), false, 'after its CA was removed')
}
