/*
 * Tests real nodes on an untrusted network: packet capture, tampering, and secret rotation. RELAY_S=600 makes the relay
 * tamper with traffic for ten minutes, as --thorough does.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash, randomBytes, randomInt } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type TestContext } from 'node:test'
import { hexIdOf } from '../../../src/redis/session/hex-id.ts'
import { BusRelay, type Interceptor } from '../../support/bus-relay.ts'
import { Authority, CertificateFiles } from '../../support/certificates.ts'
import { eventually } from '../../support/eventually.ts'
import { type MeshMember, MeshProcesses } from '../../support/mesh-processes.ts'
import { nodeCommand } from '../../support/our-node.ts'
import type { RespSocket } from '../../support/resp-socket.ts'
import { SteadyLoad } from '../../support/steady-load.ts'
import { sized } from '../../support/thorough.ts'

const [OLD, NEW] = ['the old secret of this test', 'the new secret of this test']

async function relayed(context: TestContext, flags: readonly string[], newMeddler: () => Interceptor) {
  const relay = await BusRelay.open(3, newMeddler)
  context.after(() => relay.close())
  const mesh = await MeshProcesses.start(3, flags, [], {}, relay.locationOf)
  context.after(() => mesh.kill())
  return mesh
}

/** Returns the doctor findings for one check, one per line. */
async function doctor({ port }: MeshMember, check: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port + 2000}/cluster/doctor`, {
    headers: { authorization: 'Bearer local' },
  })
  const { findings } = (await response.json()) as {
    findings: { check: string; level: string; text: string }[]
  }
  return findings.flatMap((one) => (one.check === check ? `${one.level} ${one.text}` : [])).join('\n')
}

const WORDS = ['telltale-key', 'telltale-value', 'telltale-mesh', 'node-1', hexIdOf('node-1'), 'probe from']

/** Returns the marker strings found in a capture of writes, reads, a pub/sub message, probes and busy notices. */
async function wordsCaptured(context: TestContext, flags: readonly string[]): Promise<string[]> {
  const paths: Buffer[][] = []
  const kinds = new Set<string>()
  const more = ['--mesh-name', 'telltale-mesh', '--enable-debug-command', 'yes']
  const mesh = await relayed(context, [...flags, ...more], () => {
    const path: Buffer[] = []
    paths.push(path)
    return (bytes, kind) => {
      path.push(bytes)
      kinds.add(kind)
      return [bytes]
    }
  })
  const client = await mesh.at(0).connect()
  for (let at = 0; at < 20; at++) {
    await client.call('SET', `telltale-key:${at}`, 'telltale-value')
    assert.equal(String((await client.call('GET', `telltale-key:${at}`)).value), 'telltale-value')
  }
  assert.match(await doctor(mesh.at(1), 'udp'), /^ok /)
  await client.call('DEBUG', 'SLEEP', '0.8')
  client.destroy()
  assert.equal(kinds.size, 2)
  return WORDS.filter((word) => paths.some((path) => Buffer.concat(path).includes(word)))
}

test('without a secret, captured bus traffic exposes keys, values and names', async (context) => {
  assert.deepEqual(await wordsCaptured(context, []), WORDS)
})

test('with a secret, captured bus traffic exposes no keys, values or names', async (context) => {
  assert.deepEqual(await wordsCaptured(context, ['--mesh-secret', OLD]), [])
})

test('with tls-cluster, captured bus traffic exposes no keys, values or names', async (context) => {
  const files = new CertificateFiles(new Authority())
  assert.deepEqual(await wordsCaptured(context, ['--tls-cluster', 'yes', ...files.flags]), [])
})

/** Flips a bit, drops or repeats some bytes, or holds the chunk back until the next one has passed. */
function meddler(isDue: (kind: 'tcp' | 'udp') => boolean): Interceptor {
  let held: Buffer[] = []
  return (bytes, kind) => {
    const late = held
    held = []
    if (!isDue(kind)) return [bytes, ...late]
    const at = randomInt(bytes.length)
    const flipped = Buffer.from(bytes)
    flipped[at]! ^= 1 << randomInt(8)
    const [head, tail] = [bytes.subarray(0, at), bytes.subarray(at)]
    const ways = [
      [flipped],
      [],
      [head],
      [bytes, bytes],
      [Buffer.concat([bytes, tail])],
      [Buffer.concat([tail, head])],
    ]
    const way = ways[randomInt(ways.length + 1)]
    if (way === undefined) held = [bytes]
    return [...(way ?? []), ...late]
  }
}

/** Builds a self-verifying value, so that corruption or a value under the wrong key is detected. */
function signed(key: string, text: string): string {
  return (
    createHash('sha1')
      .update(key + text)
      .digest('hex') + text
  )
}

test('a relay that flips, drops, repeats and swaps bytes corrupts no value and crashes no node, and links recover', async (context) => {
  let isMeddling = false
  const counts = { tcp: 0, udp: 0, reads: 0 }
  const isDue = (kind: 'tcp' | 'udp') =>
    isMeddling && Math.random() < (kind === 'tcp' ? 0.01 : 0.3) && ++counts[kind] > 0
  const mesh = await relayed(context, ['--mesh-secret', OLD], () => meddler(isDue))
  const keys = Array.from({ length: 50 }, (_, at) => `key:${at}`)
  const wrong: string[] = []
  /** True if no request got an error. */
  const writeAndRead = async (client: RespSocket, key: string): Promise<boolean> => {
    const read = await client.call('GET', key)
    if (read.type === 'closed') return false
    const value = String(read.value)
    if (
      read.type !== 'error' &&
      read.type !== 'nil' &&
      ++counts.reads &&
      value !== signed(key, value.slice(40))
    )
      wrong.push(value)
    const written = await client.call('SET', key, signed(key, randomBytes(randomInt(2000)).toString('hex')))
    return read.type !== 'error' && written.value === 'OK'
  }
  const endMs = Date.now() + 1000 * Number(process.env.RELAY_S ?? sized(4, 600))
  const work = async (member: MeshMember): Promise<void> => {
    while (Date.now() < endMs || counts.udp === 0) {
      const client = await member.connect()
      // A write whose outcome is unknown closes its connection.
      for (let at = 0; at < 20; at++)
        if (!(await writeAndRead(client, keys[randomInt(keys.length)]!).catch(() => false))) break
      client.destroy()
    }
  }
  isMeddling = true
  await Promise.all([...mesh.members, ...mesh.members].map(work))
  isMeddling = false
  await mesh.formed(3, 60_000)
  for (const member of mesh.members) {
    await eventually(`${member.name} serves all keys again`, async () => {
      const client = await member.connect()
      let isWhole = true
      for (const key of keys) isWhole &&= await writeAndRead(client, key).catch(() => false)
      client.destroy()
      return isWhole
    })
  }
  context.diagnostic(
    `changed: ${counts.tcp} chunks of TCP, ${counts.udp} datagrams; checked: ${counts.reads} values`,
  )
  assert.deepEqual([wrong, mesh.running.length], [[], 3])
  assert.match(mesh.members.map(({ server }) => server.output).join(), /TLS integrity check failed/)
})

test('rotating the mesh secret and an edge key at 5,000 operations per second fails no operation', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'hypercache-secret-'))
  context.after(() => rmSync(directory, { recursive: true }))
  const files = [0, 1, 2, 3].map((at) => join(directory, `secret-${at}`))
  for (const file of files) writeFileSync(file, `${OLD}\n`)
  const edgeKey = () =>
    execFileSync(process.execPath, [
      ...nodeCommand(),
      'secret',
      '--edge',
      'default',
      '--mesh-secret-file',
      files[0]!,
    ])
  writeFileSync(files[3]!, edgeKey())
  const flags = files.map((file, at) => [
    '--mesh-secret-file',
    file,
    ...(at === 3 ? ['--virtual-nodes', '0'] : []),
  ])
  const mesh = await MeshProcesses.start(3, [], flags)
  context.after(() => mesh.kill())
  const edge = await mesh.add(flags[3])
  const atEdge = await edge.connect()
  await eventually('the edge node serves', async () => (await atEdge.call('SET', 'k', 'v')).type !== 'error')
  const clients = [...(await Promise.all([0, 1, 2].map((at) => mesh.at(at).connect()))), atEdge]
  const load = new SteadyLoad(clients)
  context.after(() => load.stop())
  const give = async (at: number, text: string | Buffer, line = /was reloaded/g): Promise<void> => {
    const { server } = mesh.at(at)
    const count = () => server.output.match(line)?.length ?? 0
    const before = count()
    writeFileSync(files[at]!, text)
    // The last data node has to notice the change by itself.
    if (at !== 2) server.signal('SIGHUP')
    await eventually(`node ${at} reads its file`, () => count() > before)
  }
  const giveAll = (...lines: string[]) => Promise.all([0, 1, 2].map((at) => give(at, lines.join('\n'))))
  await give(0, `${OLD}\nshort`, /old keys stay in use: each line must have at least 16/g)
  await giveAll(OLD, NEW)
  await give(0, `${NEW}\n${OLD}`)
  assert.match(
    await doctor(mesh.at(1), 'secrets'),
    /^warning The rotation of the mesh-secret is not finished/,
  )
  await Promise.all([1, 2].map((at) => give(at, `${NEW}\n${OLD}`)))
  await give(3, edgeKey())
  await giveAll(NEW)
  // Longer than a link with a removed key may last.
  const { doneCount } = load
  await eventually('the load goes on', () => load.doneCount > doneCount + 17_500 || load.failures.length > 0)
  const result = await load.stop()
  for (const client of clients) client.destroy()
  context.diagnostic(
    `${result.doneCount} operations, ${result.perSecond} per second, ${result.failures.length} failed`,
  )
  assert.deepEqual(result.failures.slice(0, 5), [])
  assert.match(await doctor(mesh.at(1), 'secrets'), /^ok .* key [0-9a-f]{8}/)
  assert.doesNotMatch(
    mesh.members.map(({ server }) => server.output).join(),
    /was removed|secret of this test/,
  )
})
