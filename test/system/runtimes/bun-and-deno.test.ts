/*
 * Bun and Deno run the packed package, and refuse the security features that they lack.
 */
import assert from 'node:assert/strict'
import { describe, type TestContext, test } from 'node:test'
import { type ConnectionOptions, connect } from 'node:tls'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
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
      const tlsFlags = [...flags, '--tls-port', `${await freePort()}`]
      await assertRefused(name === 'Bun' ? 'tls-port: Bun cannot' : 'tls-auth-clients: Deno cannot', tlsFlags)
      if (name === 'Bun') await assertRefused('Bun cannot hide secrets', ['--requirepass', secret])
    })

    test('exec does not mistake a flag of its command for a password', async (t) => {
      const run = new Launched(['exec', '--', 'ls', '-al'], {}, installation.cli)
      t.after(() => run.kill())
      assert.equal(await run.exited, 0, run.stderr)
    })

    test('exec forwards every signal, and reports the exit code that follows', async (t) => {
      // Each trap sends the next signal to `hypercache exec`.
      const traps = `trap 'kill -TERM $PPID' HUP; trap 'exit 7' TERM`
      const script = `${traps}; kill -HUP $PPID; while :; do sleep 0.05; done`
      const run = new Launched(['exec', '--', 'sh', '-c', script], {}, installation.cli)
      t.after(() => run.kill())
      await eventually('the command has received both signals', () => run.hasExited)
      assert.equal(await run.exited, 7, run.stderr)
    })

    if (name === 'Bun')
      test('the command line refuses to connect with TLS', async () => {
        const port = `${await freePort()}`
        for (const command of ['ping', 'status']) {
          const run = new Launched([command, '--tls-port', port], {}, installation.cli)
          assert.notEqual(await run.exited, 0)
          assert.match(run.stderr, /Bun cannot verify/)
        }
      })

    if (name === 'Deno')
      test('serves TLS, and refuses settings that it cannot enforce', (t) => servesTls(t, installation.cli))
  })
}

async function servesTls(t: TestContext, cli: readonly string[]): Promise<void> {
  const authority = new Authority()
  const files = new CertificateFiles(authority)
  const port = await freePort()
  const node = await startOurNode([...files.flags, '--tls-port', `${port}`, '--tls-auth-clients', 'no'], cli)
  t.after(() => node.kill())
  await eventually('the node is ready', () => node.output.includes('ready to accept'))
  const isServed = (options: ConnectionOptions) =>
    new Promise<boolean>((resolve) => {
      let replies = ''
      connect({ host: '127.0.0.1', port, ca: authority.cert, ...options })
        .on('data', (chunk) => (replies += chunk))
        .on('error', () => {})
        .on('close', () => resolve(replies.includes('+PONG')))
        .write('PING\r\nQUIT\r\n')
    })
  const client = await node.connect()
  const configure = async (name: string, value: string) =>
    String((await client.call('CONFIG', 'SET', name, value)).value)
  assert.equal(await isServed({ maxVersion: 'TLSv1.2' }), true)
  assert.match(await configure('tls-ciphers', 'HIGH'), /Deno cannot/)
  assert.match(await configure('tls-auth-clients', 'optional'), /Deno cannot/)
  assert.match(await configure('tls-key-file-pass', 'secret'), /Deno cannot/)
  assert.equal(await configure('tls-protocols', 'TLSv1.3'), 'OK')
  assert.equal(await isServed({ maxVersion: 'TLSv1.2' }), false)
  const ping = (...flags: string[]) =>
    new Launched(['ping', '--tls-port', `${port}`, ...flags], {}, cli).exited
  assert.equal(await ping('--tls-ca-cert-file', files.ca), 0)
  assert.notEqual(await ping(), 0)
}
