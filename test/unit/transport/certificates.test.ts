/*
 * Tests how a node's certificates are loaded, rotated and validated, and the handshakes on a port that uses them.
 */
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import test, { type TestContext } from 'node:test'
import tls from 'node:tls'
import { loadConfig } from '../../../src/config/index.ts'
import { freePorts } from '../../../src/process/embedding/free-ports.ts'
import { Log } from '../../../src/runtime/log/log.ts'
import { tlsRefusals } from '../../../src/runtime/log/tls-refusals.ts'
import { TimerGroup } from '../../../src/runtime/scheduling/timers.ts'
import { certificateProblems, DAY_MS } from '../../../src/transport/certificate-problems.ts'
import { Certificates } from '../../../src/transport/certificates.ts'
import { TlsListener } from '../../../src/transport/tls-listener.ts'
import { Authority, CertificateFiles, type Identity, selfSigned } from '../../support/certificates.ts'
import { eventually } from '../../support/eventually.ts'

const authority = new Authority()

function createHarness(files = new CertificateFiles(authority), more: Record<string, string> = {}) {
  const argv = Object.entries({ ...files.directives, ...more }).map(([name, value]) => `--${name}=${value}`)
  const { config, errors } = loadConfig({ argv, environment: {}, readFile: () => '' })
  assert.deepEqual(errors, [])
  const warnings: string[] = []
  const log = new Log({
    sink: (line) => warnings.push(JSON.parse(line).msg),
    nowMs: Date.now,
    level: 'warning',
  })
  const certificates = new Certificates(config, log, tls)
  const look = (times = 1): void => {
    for (let i = 0; i < times; i++) certificates.poll(Date.now())
  }
  const uses = ({ cert }: Identity): boolean =>
    certificates.current.certificate.raw.equals(new X509Certificate(cert).raw)
  return { certificates, config, files, log, look, uses, warnings }
}

test('a key and its certificate that are replaced one after the other are used, without a warning', () => {
  const { certificates, files, look, uses, warnings } = createHarness()
  let reloads = 0
  certificates.onReload(() => reloads++)
  const next = authority.issue()
  writeFileSync(files.key, next.key)
  look()
  assert.ok(!uses(next))
  writeFileSync(files.cert, next.cert)
  look(3)
  assert.deepEqual([uses(next), reloads, warnings], [true, 1, []])
})

test('the symbolic link that Kubernetes swaps is followed', () => {
  const next = authority.issue()
  const [old, fresh] = [new CertificateFiles(authority), new CertificateFiles(authority, next)]
  const data = `${old.directory}/..data`
  symlinkSync(old.directory, data)
  const { look, uses } = createHarness(old, {
    'tls-cert-file': `${data}/tls.crt`,
    'tls-key-file': `${data}/tls.key`,
  })
  symlinkSync(fresh.directory, `${data}_tmp`)
  renameSync(`${data}_tmp`, data)
  look()
  assert.ok(uses(next))
})

test('a broken new certificate keeps the old one in use, with one warning', () => {
  const good = authority.issue()
  const { certificates, files, look, uses, warnings } = createHarness(new CertificateFiles(authority, good))
  const faults: [() => void, RegExp][] = [
    [() => writeFileSync(files.cert, good.cert.slice(0, 200)), /tls-cert-file: .*corrupt/],
    [() => writeFileSync(files.key, authority.issue().key), /tls-key-file: this key does not match/],
    [() => writeFileSync(files.ca, 'nothing'), /tls-ca-cert-file: it contains no certificate/],
    [() => rmSync(files.key), /tls-key-file: ENOENT/],
    [() => files.write(authority.issue({ days: -1 })), /has expired/],
    [() => files.write(authority.issue({ fromDays: 1 })), /not valid before/],
  ]
  for (const [harm, reason] of faults) {
    harm()
    look(4)
    assert.ok(uses(good))
    assert.match(certificates.problem, reason)
    assert.equal(warnings.splice(0).length, 1)
    files.write(good)
    files.trust(authority)
    look()
    assert.equal(certificates.problem, '')
  }
})

test('CONFIG SET applies new files immediately, and changes nothing if they are invalid', () => {
  const { config, files, uses } = createHarness()
  const next = authority.issue()
  const other = new CertificateFiles(authority, next)
  assert.match(config.set('tls-cert-file', other.cert)!, /does not match the certificate/)
  assert.equal(config.text('tls-cert-file'), files.cert)
  assert.match(config.set('tls-ciphers', 'NO-SUCH-CIPHER')!, /tls-ciphers/)
  assert.match(config.set('tls-protocols', 'TLSv1.1')!, /not safe/)
  assert.equal(config.setMany(['tls-cert-file', other.cert, 'tls-key-file', other.key]), undefined)
  assert.ok(uses(next))
})

test('a key may have a passphrase, CAs may be in a directory, and client certificates need a CA', () => {
  const { cert, key } = authority.issue()
  const secrecy = { type: 'pkcs8', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'sesame' } as const
  const files = new CertificateFiles(authority, {
    cert,
    key: createPrivateKey(key).export(secrecy) as string,
  })
  assert.throws(() => createHarness(files), /tls-key-file-pass is not the passphrase/)
  const withoutCa = { 'tls-key-file-pass': 'sesame', 'tls-ca-cert-file': '' }
  assert.throws(() => createHarness(files, withoutCa), /set tls-ca-cert-file; or set tls-auth-clients no/)
  const { certificates } = createHarness(files, { ...withoutCa, 'tls-ca-cert-dir': files.directory })
  assert.ok((certificates.current.options.ca as string[]).includes(authority.cert))
})

test('a certificate near expiry gets one warning a day, but a newly issued two-day certificate gets none', () => {
  const { certificates, look, warnings } = createHarness(
    new CertificateFiles(authority, authority.issue({ days: 5 })),
  )
  look(3)
  certificates.poll(Date.now() + 6 * DAY_MS)
  assert.match(warnings.join('\n'), /^[^\n]*expires in 5\.0 days[^\n]*\n[^\n]*has expired[^\n]*$/)
  const brief = createHarness(new CertificateFiles(authority, authority.issue({ fromDays: 0, days: 2 })))
  assert.deepEqual(certificateProblems(brief.certificates.current, '', ['localhost'], Date.now()), [])
})

/** Opens a port that sends each client the name in its certificate, or the reason it was refused. */
async function portOf(t: TestContext, more: Record<string, string> = {}, handshakeMs = 60_000) {
  const harness = createHarness(undefined, more)
  const timers = new TimerGroup()
  const listener = new TlsListener({
    ...harness,
    timers,
    limits: { countMax: 4, perHostMax: 4, knownCountMax: 0, handshakeMs },
    errorOf: (reason) => reason,
    onClient: ({ certificateName, socket }) =>
      socket
        .on('error', () => {})
        .end(`name: ${certificateName}`)
        .resume(),
    onRefused: tlsRefusals(harness.log, 'tls-port', Date.now),
    onError: (error) => assert.fail(String(error)),
  })
  const port = (await freePorts(1))[0]!
  await listener.listen(['127.0.0.1'], port)
  t.after(() => [listener.close(), timers.close()])
  const connect = (options: tls.ConnectionOptions = {}) =>
    tls.connect({ host: '127.0.0.1', port, ca: authority.cert, ...options })
  return { ...harness, port, connect }
}

async function textOf(socket: net.Socket): Promise<string> {
  let text = ''
  socket.on('data', (chunk) => (text += chunk)).on('error', (error) => (text ||= error.message))
  await new Promise((resolve) => socket.once('close', resolve))
  return text
}

test('expired, foreign, self-signed and missing client certificates get an error and one log line', async (t) => {
  const { connect, warnings } = await portOf(t, { 'tls-auth-clients-user': 'cn' })
  const bad: [Partial<Identity>, RegExp][] = [
    [authority.issue({ days: -1 }), /CERT_HAS_EXPIRED/],
    [new Authority().issue(), /UNABLE_TO_VERIFY/],
    [selfSigned(), /SELF_SIGNED/],
    [{}, /needs a client certificate/],
  ]
  for (const [identity, reason] of bad) {
    for (const maxVersion of ['TLSv1.3', 'TLSv1.2'] as const) {
      let session: Buffer | undefined
      const first = connect({ ...identity, maxVersion }).on('session', (ticket) => (session = ticket))
      assert.match(await textOf(first), reason)
      assert.match(await textOf(connect({ maxVersion, session })), reason, 'with the ticket of that attempt')
    }
    assert.match(warnings.splice(0).join('\n'), /^a client at 127.0.0.1 was refused on tls-port: [^\n]+$/)
  }
  assert.equal(await textOf(connect(authority.issue({ name: 'ada' }))), 'name: ada')
})

test('tls-auth-clients, tls-auth-clients-user and tls-protocols apply to the next handshake', async (t) => {
  const { config, connect } = await portOf(t, { 'tls-auth-clients': 'optional' })
  assert.equal(await textOf(connect()), 'name: undefined')
  assert.equal(await textOf(connect(authority.issue({ name: 'ada' }))), 'name: ')
  assert.match(await textOf(connect(selfSigned())), /SELF_SIGNED/)
  config.setMany(['tls-auth-clients', 'no', 'tls-auth-clients-user', 'CN', 'tls-protocols', 'TLSv1.3'])
  assert.equal(await textOf(connect(selfSigned({ name: 'admin' }))), 'name: undefined')
  assert.match(await textOf(connect({ maxVersion: 'TLSv1.2' })), /protocol version/)
})

test('a session ticket does not outlive the CA of its client', async (t) => {
  const { connect, files, look } = await portOf(t, { 'tls-auth-clients-user': 'CN' })
  let session: Buffer | undefined
  await textOf(connect(authority.issue({ name: 'ada' })).on('session', (ticket) => (session = ticket)))
  assert.equal(await textOf(connect({ session })), 'name: ada')
  files.trust(new Authority(), new Authority())
  look()
  assert.match(await textOf(connect({ session })), /needs a client certificate/)
})

test('plain text on a TLS port gets an error, and a probe that sends nothing gets no log line', async (t) => {
  const { port, warnings } = await portOf(t)
  await textOf(net.connect(port, '127.0.0.1').end())
  for (let i = 0; i < 3; i++)
    assert.equal(await textOf(net.connect(port, '127.0.0.1').end('PING\r\n')), 'this port needs TLS')
  assert.deepEqual(warnings, ['a client at 127.0.0.1 was refused on tls-port: this port needs TLS'])
})

test('stalled handshakes are closed at their deadline', async (t) => {
  const { port, warnings } = await portOf(t, {}, 20)
  const [silent, begun] = [net.connect(port, '127.0.0.1'), net.connect(port, '127.0.0.1')]
  begun.write(Buffer.from([0x16, 3, 1, 2, 0, 1]))
  await Promise.all([silent, begun].map(textOf))
  assert.match(warnings.join('\n'), /^[^\n]*took longer than 20 ms$/)
})

test('stalled handshakes are limited in number and lock no client out', async (t) => {
  const { connect, port, warnings } = await portOf(t)
  let openCount = 0
  for (let i = 0; i < 10; i++) {
    const socket = net.connect(port, '127.0.0.1')
    void textOf(socket).then(() => openCount--)
    await once(socket, 'connect')
    socket.write(Buffer.from([0x16, 3, 1]))
    openCount++
  }
  await eventually('only four are left', () => openCount === 4)
  assert.equal(await textOf(connect(authority.issue())), 'name: ')
  assert.match(warnings.join('\n'), /^[^\n]*too many handshakes[^\n]*$/)
})

test('a failed handshake is logged with the client address and the OpenSSL error', async (t) => {
  const { connect, warnings } = await portOf(t, { 'tls-protocols': 'TLSv1.3' })
  await textOf(connect({ maxVersion: 'TLSv1.2' }))
  assert.match(warnings.join('\n'), /127\.0\.0\.1.*ERR_SSL_UNSUPPORTED_PROTOCOL/)
})
