/*
 * Tests clients that inspect the server topology, through a replica of a mesh with default settings. A GUI sees a
 * standalone Redis, and cluster clients see a cluster. Finally the password is changed and a node restarts from its
 * rewritten config file.
 */
import assert from 'node:assert/strict'
import { execFile, spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import test, { type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { Cluster, Redis } from 'ioredis'
import { freePort } from '../../support/child-server.ts'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { hasRealRedis } from '../../support/real-redis.ts'
import { run } from '../process/redis-tool.ts'

/** Debian's Python packages require the system interpreter. */
const PYTHON = '/usr/bin/python3'
const REDIS_PY = `
import sys, redis
port = int(sys.argv[1])
cluster = redis.RedisCluster(host='127.0.0.1', port=port)
cluster.set('python', 'yes')
print(len(cluster.get_primaries()), len(cluster.get_replicas()))
print(redis.Sentinel([('127.0.0.1', port)]).master_for('mymaster').get('python').decode())
`

function without(command: string, ...argv: string[]): { skip: string | false } {
  return { skip: spawnSync(command, argv).status !== 0 && `${[command, ...argv].join(' ')} fails` }
}

async function seesOneRedis(t: TestContext, { host, port }: MeshMember, directory: string): Promise<void> {
  const client = new Redis({ host, port, db: 1 })
  t.after(() => client.disconnect())
  await client.mset('k:1', 1, 'k:2', 2, 'k:3', 3)
  const webPort = await freePort()
  const flags = `--redis-host ${host} --redis-port ${port} --redis-db 1 --address ${host} --port ${webPort} --nosave`
  const child = spawn('redis-commander', flags.split(' '), { cwd: directory })
  t.after(() => child.kill('SIGKILL'))
  let output = ''
  child.stdout.on('data', (chunk) => (output += chunk))
  const get = async (route: string) => (await fetch(`http://${host}:${webPort}${route}`)).json()
  // By then it has sent INFO, so it has chosen its mode before the keys arrive on that connection.
  await eventually(
    'it has looked at the server',
    () => /using Redis DB/i.test(output) && /listening on/.test(output),
  )
  const { connections } = (await get('/connections')) as { connections: { conId: string }[] }
  const { data } = (await get(`/apiv2/keystree/${encodeURIComponent(connections[0]!.conId)}`)) as {
    data: { text: string }[]
  }
  assert.deepEqual(
    data.map(({ text }) => text),
    ['k:* (3)'],
  )
  assert.match(JSON.stringify(await get('/connections')), /"type":"Standalone"/)
}

test('plain clients and cluster clients work with one default mesh', { timeout: 180_000 }, async (t) => {
  const directory = mkdtempSync(path.join(tmpdir(), 'onlookers-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const httpPorts = [await freePort(), await freePort(), await freePort()]
  const ownFlags = httpPorts.map((httpPort) => {
    const file = path.join(directory, `${httpPort}.conf`)
    writeFileSync(file, '')
    return ['--config', file, '--http-port', String(httpPort)]
  })
  const mesh = await MeshProcesses.start(3, [], ownFlags)
  t.after(() => mesh.kill())
  const probe = () =>
    Promise.all(httpPorts.map(async (port) => (await fetch(`http://127.0.0.1:${port}/primaryz`)).status))
  const statuses = await probe()
  const [primary, replica] = [mesh.at(statuses.indexOf(200)), mesh.at(statuses.indexOf(503))]
  const { host, port } = replica

  await t.test('/primaryz returns 200 only on the primary, which ioredis sees as the master', async (t) => {
    assert.deepEqual(statuses.toSorted(), [200, 503, 503])
    const cluster = new Cluster([{ host, port }])
    t.after(() => cluster.disconnect())
    assert.equal(await cluster.set('a', 'one'), 'OK')
    assert.deepEqual(
      cluster.nodes('master').map(({ options }) => options.port),
      [primary.port],
    )
  })
  await t.test('redis-cli -c and --cluster check', { skip: !hasRealRedis() && 'no redis-cli' }, async () => {
    assert.equal((await run('redis-cli', port, ['-c', 'incr', 'n'])).out, '1\n')
    const { code, out } = await run('redis-cli', port, ['--cluster', 'check', `${host}:${port}`])
    assert.equal(code, 0, out)
    assert.match(out, /All nodes agree about slots configuration.*All 16384 slots covered/s)
  })
  await t.test('redis-py RedisCluster and Sentinel', without(PYTHON, '-c', 'import redis'), async () => {
    assert.equal((await promisify(execFile)(PYTHON, ['-c', REDIS_PY, String(port)])).stdout, '1 2\nyes\n')
  })
  await t.test(
    'redis-commander lists each key once, in the chosen database',
    without('which', 'redis-commander'),
    (t) => seesOneRedis(t, replica, directory),
  )
  await t.test('/primaryz returns 200 on every node in sharded mode', async () => {
    const admin = await replica.connect()
    assert.equal((await admin.call('MESH', 'PLACEMENT', 'SHARDED')).value, 'OK')
    admin.destroy()
    await eventually('all are primaries', async () => (await probe()).every((status) => status === 200))
  })
  await t.test('a node rejoins after its config file is rewritten with the new password', async (t) => {
    const admin = await replica.connect()
    t.after(() => admin.destroy())
    await eventually('it writes', async () => (await admin.call('SET', 'kept', 'yes')).value === 'OK')
    for (const args of ['CONFIG SET requirepass new-password', 'CONFIG REWRITE'])
      assert.equal((await admin.call(...args.split(' '))).value, 'OK')
    await replica.kill()
    await replica.start([primary.bus])
    const client = await replica.connect()
    t.after(() => client.destroy())
    assert.equal((await client.call('AUTH', 'new-password')).value, 'OK')
    await eventually('it serves', async () => (await client.call('GET', 'kept')).value === 'yes')
  })
})
