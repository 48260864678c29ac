/*
 * Tests TLS clients against a three-node mesh with both TLS and plaintext ports. Each client connects to a non-primary
 * node.
 */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import https from 'node:https'
import test, { after, before, type TestContext } from 'node:test'
import tls from 'node:tls'
import { promisify } from 'node:util'
import { Cluster, Redis } from 'ioredis'
import { createClient as createNodeRedis } from 'redis'
import {
  createClient,
  type EmbeddedMesh,
  type EmbeddedNode,
  startMesh,
  startNode,
} from '../../../src/index.ts'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { freePorts } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { nodeCommand } from '../../support/our-node.ts'
import { hasRealRedis } from '../../support/real-redis.ts'
import { RespSocket } from '../../support/resp-socket.ts'
import { byRank } from '../embedding/ranks.ts'
import { hypercache, send, until } from '../management/operator.ts'
import { run } from '../process/redis-tool.ts'

const PYTHON = '/usr/bin/python3'
const authority = new Authority()
const credentials = { ca: authority.cert, ...authority.issue({ name: 'ada' }) }
const clientFiles = new CertificateFiles(authority, credentials)
const nodeFiles = new CertificateFiles(authority)
const lines: string[] = []
let mesh: EmbeddedMesh
let primary: EmbeddedNode
let entry: EmbeddedNode

function optionsOf({ ca, cert, key }: CertificateFiles) {
  return { tlsPort: 0, tlsCertFile: cert, tlsKeyFile: key, tlsCaCertFile: ca }
}

before(async () => {
  mesh = await startMesh({
    ...optionsOf(nodeFiles),
    placement: 'single-primary',
    log: (line) => lines.push(line),
  })
  ;[primary, entry] = await byRank(mesh.nodes)
})
after(() => mesh.close())

async function secure(t: TestContext, { tlsPort }: { tlsPort: number }): Promise<RespSocket> {
  const socket = tls.connect({ host: '127.0.0.1', port: tlsPort, ...credentials })
  await once(socket, 'secureConnect')
  t.after(() => socket.destroy())
  return new RespSocket(socket)
}

function get(url: string, options: https.RequestOptions = credentials): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = https.get(url, { ...options, agent: false }, async (response) => {
      resolve(`${response.statusCode} ${Buffer.concat(await response.toArray())}`)
    })
    request.on('error', reject)
  })
}

function flagsFor({ httpsUrl }: EmbeddedNode): string {
  return `--https-port ${new URL(httpsUrl).port} ${clientFiles.flags.join(' ')}`
}

test('ioredis works over TLS in standalone, cluster and Sentinel modes', async (t) => {
  const address = { host: '127.0.0.1', port: entry.tlsPort }
  const sentinel = { sentinels: [address], name: 'mymaster', enableTLSForSentinelMode: true }
  const clients = [
    new Redis(entry.tlsUrl, { tls: credentials }),
    new Cluster([address], { redisOptions: { tls: credentials } }),
    new Redis({ ...sentinel, tls: credentials, sentinelTLS: credentials }),
  ]
  t.after(() => clients.map((client) => client.disconnect()))
  for (const [i, client] of clients.entries()) assert.equal(await client.incr('ioredis'), i + 1)
})

test('node-redis works over TLS', async (t) => {
  const client = await createNodeRedis({ url: entry.tlsUrl, socket: { tls: true, ...credentials } }).connect()
  t.after(() => client.destroy())
  assert.equal(await client.incr('node-redis'), 1)
})

const hasRedisPy = spawnSync(PYTHON, ['-c', 'import redis']).status === 0

test('redis-py works over TLS', { skip: !hasRedisPy && 'redis-py is missing' }, async () => {
  const { ca, cert, key } = clientFiles
  const url = `${entry.tlsUrl}?ssl_ca_certs=${ca}&ssl_certfile=${cert}&ssl_keyfile=${key}`
  const program = `import redis; print(redis.from_url('${url}').incr('redis-py'))`
  assert.equal((await promisify(execFile)(PYTHON, ['-c', program])).stdout, '1\n')
})

test('-MOVED gives the TLS or plaintext port to match the client, and redis-cli -c follows it', {
  skip: !hasRealRedis(),
}, async (t) => {
  await send(entry, ['CONFIG', 'SET', 'redirect', 'moved'])
  t.after(() => send(entry, ['CONFIG', 'SET', 'redirect', 'never']))
  const files = ['--tls', '--cacert', clientFiles.ca, '--cert', clientFiles.cert, '--key', clientFiles.key]
  const cli = async (port: number, ...args: string[]) =>
    (await run('redis-cli', port, [...args, 'INCR', 'cli'])).out
  assert.match(await cli(entry.tlsPort, ...files), new RegExp(`MOVED \\d+ 127.0.0.1:${primary.tlsPort}\\b`))
  assert.match(await cli(entry.port), new RegExp(`MOVED \\d+ 127.0.0.1:${primary.port}\\b`))
  assert.equal(await cli(entry.tlsPort, '-c', ...files), '1\n')
})

test('cluster and Sentinel replies give TLS or plaintext ports to match the client', async (t) => {
  const [withTls, plain] = [await secure(t, entry), await RespSocket.connect(entry.port)]
  t.after(() => plain.destroy())
  const portsIn = async (client: RespSocket, request: string): Promise<boolean[]> => {
    const text = JSON.stringify(await client.call(...request.split(' ')))
    return [primary.port, primary.tlsPort].map((port) => new RegExp(`\\b${port}\\b`).test(text))
  }
  const ofSentinel = ['get-master-addr-by-name', 'master', 'sentinels'].map((word) => `SENTINEL ${word} m`)
  for (const request of ['CLUSTER SLOTS', 'CLUSTER NODES', 'MESH MEMBERS', ...ofSentinel]) {
    assert.deepEqual(await portsIn(withTls, request), [false, true], request)
    assert.deepEqual(await portsIn(plain, request), [true, false], request)
  }
  assert.deepEqual(await portsIn(withTls, 'CLUSTER SHARDS'), [true, true])
})

test('MOVING and +switch-master give TLS or plaintext ports to match the client', async (t) => {
  const own = await startMesh({
    ...optionsOf(nodeFiles),
    placement: 'single-primary',
    sentinelMasterNames: ['m'],
    clientHandoff: true,
  })
  t.after(() => own.close())
  const [leaving, ...staying] = await byRank(own.nodes)
  const moving = await secure(t, leaving)
  await moving.call('HELLO', '3')
  await moving.call('CLIENT', 'MAINT_NOTIFICATIONS', 'ON')
  const subscribers = {
    tlsPort: await secure(t, staying[0]),
    port: await RespSocket.connect(staying[0].port),
  }
  for (const client of Object.values(subscribers)) await client.call('SUBSCRIBE', '+switch-master')
  // A node announces a switch only if it saw the previous primary on an earlier tick.
  await until(
    () => hypercache(staying[0], 'doctor'),
    ({ code }) => code === 0,
  )
  const closed = leaving.close()
  await eventually('the notice', () => moving.pushes.length > 0)
  assert.match(
    JSON.stringify(moving.pushes),
    new RegExp(`:(${staying.map((one) => one.tlsPort).join('|')})"`),
  )
  moving.destroy()
  await closed
  for (const kind of ['tlsPort', 'port'] as const) {
    const wanted = `"m 127.0.0.1 ${leaving[kind]} 127.0.0.1 (${staying.map((one) => one[kind]).join('|')})"`
    assert.match(JSON.stringify(await subscribers[kind].take(1)), new RegExp(wanted))
  }
})

test('the SDK reaches the primary over TLS, and refuses a node that it cannot verify', async (t) => {
  const errors: unknown[] = []
  const cache = createClient(entry.tlsUrl, {
    tls: credentials,
    onError: (one) => errors.push(one),
  })
  t.after(() => cache.close())
  assert.equal(await cache.redis.incr('sdk'), 1)
  assert.match(await cache.redis.call<string>(['EVAL', 'return KEYS[1]', 1, 'sdk']), /sdk/)
  assert.deepEqual(errors, [])
  assert.equal(cache.nodes().find(({ slots }) => slots > 0)!.address, `127.0.0.1:${primary.tlsPort}`)
  const attempt = async (tls?: object) => {
    await using client = createClient(entry.tlsUrl, { tls })
    await client.connect()
  }
  await assert.rejects(attempt(), /UNREACHABLE .*(SELF_SIGNED|UNABLE_TO)/)
  await assert.rejects(attempt({ ...credentials, servername: 'other.example' }), /ALTNAME_INVALID/)
  await assert.rejects(attempt({ ca: authority.cert }), /needs a client certificate/)
  await assert.rejects(attempt({ cert: 'x', key: 'y' }), /INVALID the option tls/)
  assert.throws(() => createClient([entry.tlsUrl, entry.url]), /INVALID either all URLs/)
})

test('long replies and pipelines arrive intact and in order, even just before the connection closes', async (t) => {
  const client = await secure(t, entry)
  const values = [10, 100_000, 5_000_000].map((length) => randomBytes(length).toString('hex'))
  for (const [i, value] of values.entries()) await client.call('SET', `long:${i}`, value)
  const order = [0, 1, 2, 0, 1, 1, 0, 2, 0]
  for (const i of order) client.command('GET', `long:${i}`)
  client.command('QUIT')
  const replies = await client.take(order.length)
  assert.deepEqual(
    replies.map(({ value }) => values.indexOf(value as string)),
    order,
  )
  assert.ok(await client.closed())
})

test('HTTPS serves REST and the web UI to clients with a certificate, and only health checks to others', async () => {
  assert.match(await get(`${entry.httpsUrl}/strlen/none`), /^200 {"result":0}/)
  assert.match(await get(`${entry.httpsUrl}/`), /^200 <!doctype html>/i)
  assert.match(await get(`${entry.httpsUrl}/metrics`), /certificate_days_left{certificate="node"} 36[45]/)
  const anonymous = { ca: authority.cert }
  assert.match(await get(`${entry.httpsUrl}/readyz`, anonymous), /^200/)
  for (const path of ['/strlen/none', '/', '/metrics', '/readyz/../metrics'])
    assert.match(await get(entry.httpsUrl + path, anonymous), /^403 .*needs a client certificate/)
  assert.match(
    await get(`${entry.httpsUrl}/readyz`, { ...anonymous, ...new Authority().issue() }),
    /^403 .*not valid/,
  )
})

test('plaintext on a TLS port and TLS on a plaintext port each get a response and one log line', async () => {
  lines.length = 0
  for (let i = 0; i < 3; i++) {
    const client = await RespSocket.connect(entry.tlsPort)
    assert.equal((await client.call('PING')).value, 'ERR this port needs TLS')
    client.destroy()
    assert.match(await (await fetch(entry.httpsUrl.replace('https', 'http'))).text(), /this port needs TLS/)
    for (const port of [entry.port, Number(new URL(entry.httpUrl).port)])
      await assert.rejects(once(tls.connect({ host: '127.0.0.1', port }), 'secureConnect'))
  }
  const ports = lines.flatMap((line) => /was refused on ([\w-]+)/.exec(line)?.[1] ?? [])
  assert.deepEqual(ports, ['tls-port', 'https-port', 'port', 'http-port'])
})

test('the CLI works over HTTPS, and sends nothing to a node signed by another CA', async () => {
  assert.match((await hypercache(undefined, `members ${flagsFor(entry)}`)).out, /node-3/)
  const { out } = await hypercache(undefined, `doctor ${flagsFor(entry)}`)
  assert.match(out, /can reach the client and HTTP ports of each node/)
  assert.match(out, /^ok +certificates +The certificates of 3 nodes are valid/m)
  const foreign = new CertificateFiles(new Authority())
  const { code, err } = await hypercache(
    undefined,
    `status --url ${entry.httpsUrl} --tls-ca-cert-file ${foreign.ca}`,
  )
  assert.equal(code, 3)
  assert.match(err, /is not trusted .* --tls-ca-cert-file/)
})

test('the CLI reports which flags a TLS port requires', async () => {
  const { err } = await hypercache(undefined, `status --url ${entry.httpsUrl.replace('https', 'http')}`)
  assert.match(err, /this port needs TLS: .*--config.*--tls-port/)
})

test('the doctor finds the expired, expiring, misnamed and mismatched certificates of other nodes', async (t) => {
  const wanted = [{ days: -1 }, { days: 3, hosts: ['other.example'] }, {}]
  const files = wanted.map((one) => new CertificateFiles(authority, authority.issue(one)))
  const own = await startMesh({ nodes: 1, id: 'plain' })
  t.after(() => own.close())
  for (const [i, one] of files.entries()) await own.add({ ...optionsOf(one), id: `n${i}` })
  writeFileSync(files[2]!.key, authority.issue().key)
  const { out } = await until(
    () => hypercache(own.nodes[0], 'doctor --json'),
    (one) => one.out.includes('n2: its new'),
  )
  assert.match(out, /"problem","text":"n0: the certificate in tls-cert-file has expired/)
  assert.match(out, /"warning","text":"n1: the certificate in tls-cert-file expires in 3.0 days/)
  assert.match(out, /n1: its certificate is not valid for 127.0.0.1/)
  assert.match(out, /n2: its new files cannot be used \(tls-key-file: this key does not match/)
  assert.match(out, /Clients with TLS cannot reach plain-1/)
  const early = await hypercache(undefined, `doctor --before-start --tls-port 1 ${files[2]!.flags.join(' ')}`)
  assert.match(early.out, /this key does not match/)
  await assert.rejects(startNode(optionsOf(files[2]!)), /tls-key-file: this key does not match/)
})

test('with port 0, hypercache mesh and hypercache ping use only TLS', async (t) => {
  const tlsPort = await freePorts(2)
  // The file holds the client CA. The CLI verifies the node against the node's own certificate.
  const files = new CertificateFiles(authority, new Authority().issue({ hosts: ['cache.example'] }))
  const flags = [
    '--port',
    '0',
    '--tls-port',
    `${tlsPort}`,
    '--bind',
    '127.0.0.1',
    '--tls-auth-clients',
    'no',
    ...files.flags,
  ]
  const child = execFile(process.execPath, [
    ...nodeCommand(),
    'mesh',
    '--nodes',
    '2',
    '--loglevel',
    'notice',
    ...flags,
  ])
  t.after(() => child.kill() && once(child, 'exit'))
  let output = ''
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (text) => (output += text))
  await eventually(
    () => output,
    () => output.includes('Ctrl-C stops all nodes'),
    60_000,
  )
  assert.match(output, new RegExp(`redis-cli --tls -p ${tlsPort}[^]*https://127.0.0.1:${tlsPort + 2000}/`))
  assert.doesNotMatch(output, /http:|"port":[1-9]/)
  for (const command of ['ping', 'members']) {
    const line = `${command} -u rediss://127.0.0.1:${tlsPort} ${files.flags.join(' ')}`
    const { code, err } = await hypercache(undefined, line)
    assert.equal(code, 0, err)
  }
  assert.equal(
    (await promisify(execFile)(process.execPath, [...nodeCommand(), 'ping', ...flags])).stdout,
    'PONG\n',
  )
  assert.match(
    (await hypercache(undefined, `members ${flags.join(' ')}`)).out,
    new RegExp(`:${tlsPort + 1} +${tlsPort + 10_001} +${tlsPort + 2001}`),
  )
})

test('an embedded node with port 0 and a tlsPort has only TLS', async (t) => {
  const node = await startNode({ ...optionsOf(nodeFiles), port: 0 })
  t.after(() => node.kill())
  assert.deepEqual(
    [node.port, node.url, node.httpUrl],
    [0, `rediss://127.0.0.1:${node.tlsPort}`, node.httpsUrl],
  )
  assert.match(await get(`${node.httpUrl}/readyz`), /^200/)
})
